//! The kernel parameters that pods may set on this node. Pure.

use super::{Rejection, spec};
use quorate_executor::{Sysctl, SysctlNamespace};
use quorate_kinds::k8s_openapi::api::core::v1::PodSpec;
use quorate_resources::Object;
use quorate_resources::pod::security::SAFE_SYSCTLS;
use quorate_types::ContextError;
use serde::Deserialize;

/// The safe parameters, and the names and patterns that the node allows besides.
#[derive(Clone, Debug, Default)]
pub(crate) struct AllowedSysctls(Vec<String>);

impl AllowedSysctls {
    /// Allows parameters by their name or, with `*` at the end, by its beginning.
    pub(crate) fn new(patterns: &[String]) -> Self {
        Self(patterns.iter().map(|pattern| Sysctl::new(pattern, "").name).collect())
    }

    pub(crate) fn patterns(&self) -> &[String] {
        &self.0
    }

    /// Rejects patterns that include parameters of the whole machine.
    pub(crate) fn check(&self) -> Result<(), ContextError> {
        match self.0.iter().find(|pattern| Sysctl::new(pattern, "").namespace().is_none()) {
            Some(pattern) => Err(format!(
                "{pattern:?} is not known to be namespaced: pods can set only net.*, kernel.shm*, \
                 kernel.msg*, kernel.sem and fs.mqueue.*"
            )
            .into()),
            None => Ok(()),
        }
    }

    /// The parameters that a pod sets.
    ///
    /// # Errors
    /// One of them is not allowed, or belongs to a namespace that the pod shares with its node.
    pub(crate) fn of(&self, spec: &PodSpec) -> Result<Vec<Sysctl>, ContextError> {
        let asked = spec.security_context.iter().flat_map(|it| it.sysctls.iter().flatten());
        let allowed = asked.map(|asked| {
            let sysctl = Sysctl::new(&asked.name, &asked.value);
            let mut patterns =
                SAFE_SYSCTLS.iter().copied().chain(self.0.iter().map(String::as_str));
            let is_listed = patterns.any(|pattern| sysctl.matches(pattern));
            let reason = match sysctl.namespace().filter(|_| is_listed) {
                None => "not allowlisted",
                Some(SysctlNamespace::Network) if spec.host_network == Some(true) => {
                    "not allowed with host Net enabled"
                }
                Some(SysctlNamespace::Ipc) if spec.host_ipc == Some(true) => {
                    "not allowed with host IPC enabled"
                }
                Some(_) => return Ok(sysctl),
            };
            Err(format!("forbidden sysctl: {:?} {reason}", sysctl.name).into())
        });
        allowed.collect()
    }

    pub(super) fn admit(&self, pod: &Object) -> Result<(), Rejection> {
        // Few pods have any, and decoding takes time. The pod's worker reports an invalid spec.
        let spec = Some(spec(pod)).filter(|spec| spec["securityContext"]["sysctls"].is_array());
        let Some(spec) = spec.and_then(|spec| PodSpec::deserialize(spec).ok()) else {
            return Ok(());
        };
        self.of(&spec)
            .map(drop)
            .map_err(|error| Rejection::new("SysctlForbidden", error.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_listed_sysctls_of_the_pods_own_namespaces_are_allowed() {
        let allowed = AllowedSysctls::new(&["net.core.*", "kernel/msgmax"].map(str::to_owned));
        assert_eq!(allowed.check(), Ok(()));
        for (name, on_host, refusal) in [
            ("kernel.shm_rmid_forced", false, None),
            ("net/core/somaxconn", false, None),
            ("kernel.msgmax", false, None),
            ("kernel.msgmnb", false, Some("not allowlisted")),
            ("net.core.//.//.vm.swappiness", false, Some("not allowlisted")),
            ("net.ipv4.tcp_syncookies", true, Some("not allowed with host Net enabled")),
            ("kernel.msgmax", true, Some("not allowed with host IPC enabled")),
        ] {
            let context = json!({ "sysctls": [{ "name": name, "value": "1" }] });
            let spec = json!({
                "containers": [], "securityContext": context, "hostNetwork": on_host, "hostIPC": on_host,
            });
            let expected =
                refusal.map(|reason| format!("forbidden sysctl: {name:?} {reason}").into());
            assert_eq!(allowed.of(&serde_json::from_value(spec).unwrap()).err(), expected);
        }
        for pattern in ["*", "net*", "kernel.*", "vm.max_map_count"] {
            assert!(AllowedSysctls(vec![pattern.to_owned()]).check().is_err(), "{pattern}");
        }
    }
}
