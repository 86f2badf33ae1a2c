//! Converts a container's requests and limits between the API's form and the journal's.

use quorate_kinds::k8s_openapi::api::core::v1::ResourceRequirements;
use quorate_kinds::k8s_openapi::apimachinery::pkg::api::resource::Quantity as Text;
use quorate_supervisor::machine::Requirements;
use std::collections::BTreeMap;

pub(crate) fn from_api(resources: Option<&ResourceRequirements>) -> Requirements {
    let list = |list: Option<&BTreeMap<String, Text>>| {
        list.into_iter().flatten().map(|(name, text)| (name.clone(), text.0.clone())).collect()
    };
    Requirements {
        requests: list(resources.and_then(|it| it.requests.as_ref())),
        limits: list(resources.and_then(|it| it.limits.as_ref())),
    }
}

pub(crate) fn to_api(requirements: &Requirements) -> ResourceRequirements {
    let list = |list: &BTreeMap<String, String>| {
        let texts = list.iter().map(|(name, text)| (name.clone(), Text(text.clone())));
        (!list.is_empty()).then(|| texts.collect())
    };
    ResourceRequirements {
        requests: list(&requirements.requests),
        limits: list(&requirements.limits),
        claims: None,
    }
}
