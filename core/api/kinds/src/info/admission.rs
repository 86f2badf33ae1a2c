//! Webhooks and policies for admission, certificate signing requests, and the registration of other
//! APIs.

use super::short;
use crate::types::{
    APIService, CertificateSigningRequest, MutatingWebhookConfiguration, ValidatingAdmissionPolicy,
    ValidatingAdmissionPolicyBinding, ValidatingWebhookConfiguration,
};
use crate::{column, default, merge, validate};
use quorate_resources::KindInfo;

pub(super) fn kinds() -> Vec<KindInfo> {
    vec![mutating(), validating(), policy(), binding(), signing_request(), api_service()]
}

fn mutating() -> KindInfo {
    KindInfo {
        status: false,
        default: default::mutating_webhooks,
        validate: validate::webhooks,
        merge_keys: merge::WEBHOOKS,
        categories: short(&["api-extensions"]),
        columns: column::WEBHOOKS,
        ..KindInfo::of::<MutatingWebhookConfiguration>()
    }
}

fn validating() -> KindInfo {
    KindInfo {
        status: false,
        default: default::validating_webhooks,
        validate: validate::webhooks,
        merge_keys: merge::WEBHOOKS,
        categories: short(&["api-extensions"]),
        columns: column::WEBHOOKS,
        ..KindInfo::of::<ValidatingWebhookConfiguration>()
    }
}

fn policy() -> KindInfo {
    KindInfo {
        default: default::admission_policy,
        validate: validate::admission_policy,
        categories: short(&["api-extensions"]),
        columns: column::ADMISSION_POLICIES,
        ..KindInfo::of::<ValidatingAdmissionPolicy>()
    }
}

fn binding() -> KindInfo {
    KindInfo {
        status: false,
        default: default::admission_policy_binding,
        validate: validate::admission_policy_binding,
        categories: short(&["api-extensions"]),
        columns: column::ADMISSION_POLICY_BINDINGS,
        ..KindInfo::of::<ValidatingAdmissionPolicyBinding>()
    }
}

fn signing_request() -> KindInfo {
    KindInfo {
        short_names: short(&["csr"]),
        default: default::unreported,
        validate: validate::signing_request,
        columns: column::SIGNING_REQUESTS,
        selectable: &["spec.signerName"],
        ..KindInfo::of::<CertificateSigningRequest>()
    }
}

fn api_service() -> KindInfo {
    KindInfo {
        default: default::api_service,
        validate: validate::api_service,
        categories: short(&["api-extensions"]),
        columns: column::API_SERVICES,
        ..KindInfo::of::<APIService>()
    }
}
