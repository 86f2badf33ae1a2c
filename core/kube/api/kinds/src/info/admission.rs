//! Webhooks and policies for admission, certificate signing requests, and the registration of other
//! APIs.

use super::{built_in, short};
use crate::{column, default, merge, types, validate};
use quorate_resources::policy::expression_faults;
use quorate_resources::{KindInfo, Object};

pub(super) fn kinds() -> Vec<KindInfo> {
    vec![
        webhooks(built_in::<types::MutatingWebhookConfiguration>(), default::mutating_webhooks),
        webhooks(built_in::<types::ValidatingWebhookConfiguration>(), default::validating_webhooks),
        KindInfo {
            status: false,
            default: default::mutating_policy,
            validate: |it, old| {
                [validate::mutating_policy(it, old).into(), expression_faults(it)].concat()
            },
            categories: short(&["api-extensions"]),
            columns: column::admission::MUTATING_POLICIES,
            ..built_in::<types::MutatingAdmissionPolicy>()
        },
        KindInfo {
            status: false,
            default: default::admission_policy_binding,
            validate: |it, old| validate::mutating_policy_binding(it, old).into(),
            categories: short(&["api-extensions"]),
            columns: column::admission::BINDINGS,
            ..built_in::<types::MutatingAdmissionPolicyBinding>()
        },
        KindInfo {
            default: default::admission_policy,
            validate: |it, old| {
                [validate::admission_policy(it, old).into(), expression_faults(it)].concat()
            },
            categories: short(&["api-extensions"]),
            columns: column::admission::POLICIES,
            ..built_in::<types::ValidatingAdmissionPolicy>()
        },
        KindInfo {
            status: false,
            default: default::admission_policy_binding,
            validate: |it, old| validate::admission_policy_binding(it, old).into(),
            categories: short(&["api-extensions"]),
            columns: column::admission::BINDINGS,
            ..built_in::<types::ValidatingAdmissionPolicyBinding>()
        },
        KindInfo {
            short_names: short(&["csr"]),
            name_rule: validate::path_segment,
            default: default::unreported,
            validate: |it, old| validate::signing_request(it, old).into(),
            columns: column::admission::SIGNING_REQUESTS,
            selectable: &["spec.signerName"],
            ..built_in::<types::CertificateSigningRequest>()
        },
        KindInfo {
            name_rule: quorate_types::name::check_path_segment,
            default: default::api_service,
            validate: |it, old| validate::api_service(it, old).into(),
            categories: short(&["api-extensions"]),
            columns: column::admission::API_SERVICES,
            ..built_in::<types::APIService>()
        },
    ]
}

fn webhooks(kind: KindInfo, default: fn(&mut Object)) -> KindInfo {
    KindInfo {
        status: false,
        default,
        validate: |it, old| [validate::webhooks(it, old).into(), expression_faults(it)].concat(),
        merge_keys: merge::WEBHOOKS,
        categories: short(&["api-extensions"]),
        columns: column::admission::WEBHOOKS,
        ..kind
    }
}
