//! What a container asks of AppArmor and SELinux. It gets that or is refused, with one exception. Pure.

use quorate_executor::{AppArmor, Capabilities, SeLinux};
use quorate_kinds::k8s_openapi::api::core::v1::{Container, PodSpec, SELinuxOptions};
use quorate_types::ContextError;

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct SecurityModules {
    pub(super) app_armor: Option<AppArmor>,
    pub(super) se_linux: Option<SeLinux>,
    /// The exception: it names only a level, on a node without SELinux. Pods name one in order to share volumes, and
    /// Kubernetes' conformance tests require that they run on any node.
    pub(super) lacks_level: bool,
}

impl SecurityModules {
    /// The container's fields take precedence over the pod's. `has_se_linux` is asked only if that matters.
    pub(super) fn of(
        spec: &PodSpec,
        container: &Container,
        capabilities: Capabilities,
        has_se_linux: fn() -> bool,
    ) -> Result<Self, ContextError> {
        let refused = |field: &str, reason: &str| {
            Err(format!("container {:?}: securityContext.{field}: {reason}", container.name).into())
        };
        let unable =
            "the executor cannot enforce it; leave it out, or use the runtime class oci or docker";
        let mut modules = Self { app_armor: app_armor(spec, container), ..Self::default() };
        if !matches!(modules.app_armor, None | Some(AppArmor::Unconfined))
            && !capabilities.security_modules
        {
            return refused("appArmorProfile", unable);
        }
        let Some(label) = se_linux(spec, container) else { return Ok(modules) };
        let is_only_level = label.user.is_none() && label.role.is_none() && label.type_.is_none();
        match (has_se_linux(), capabilities.security_modules) {
            (true, true) => modules.se_linux = Some(label),
            _ if label.is_unconfined() => {}
            (true, false) => return refused("seLinuxOptions", unable),
            (false, _) if is_only_level => modules.lacks_level = true,
            (false, _) => return refused("seLinuxOptions", "SELinux is not enabled on this node"),
        }
        Ok(modules)
    }
}

fn app_armor(spec: &PodSpec, container: &Container) -> Option<AppArmor> {
    let own = container.security_context.as_ref().and_then(|it| it.app_armor_profile.as_ref());
    let profile = own.or_else(|| spec.security_context.as_ref()?.app_armor_profile.as_ref())?;
    Some(match profile.type_.as_str() {
        "Unconfined" => AppArmor::Unconfined,
        "Localhost" => AppArmor::Localhost(profile.localhost_profile.clone().unwrap_or_default()),
        _ => AppArmor::RuntimeDefault,
    })
}

fn se_linux(spec: &PodSpec, container: &Container) -> Option<SeLinux> {
    let own = container.security_context.as_ref().and_then(|it| it.se_linux_options.as_ref());
    let options = own.or_else(|| spec.security_context.as_ref()?.se_linux_options.as_ref())?;
    let SELinuxOptions { user, role, type_, level } = options.clone();
    let mut label = SeLinux::default();
    label.user = user.filter(|it| !it.is_empty());
    label.role = role.filter(|it| !it.is_empty());
    label.type_ = type_.filter(|it| !it.is_empty());
    label.level = level.filter(|it| !it.is_empty());
    if label == SeLinux::default() { None } else { Some(label) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn read(
        context: Value,
        is_able: bool,
        has_se_linux: fn() -> bool,
    ) -> Result<SecurityModules, ContextError> {
        let spec = json!({"securityContext": context, "containers": [{"name": "a"}]});
        let spec: PodSpec = serde_json::from_value(spec).unwrap();
        let mut capabilities = Capabilities::default();
        capabilities.security_modules = is_able;
        SecurityModules::of(&spec, &spec.containers[0], capabilities, has_se_linux)
    }

    #[test]
    fn a_profile_reaches_the_executor_or_is_refused() {
        let profile = |kind| json!({"appArmorProfile": {"type": kind, "localhostProfile": "web"}});
        let passed = read(profile("Localhost"), true, || false).unwrap().app_armor;
        assert_eq!(passed, Some(AppArmor::Localhost("web".to_owned())));
        read(profile("RuntimeDefault"), false, || false).unwrap_err();
        read(profile("Unconfined"), false, || false).unwrap();
    }

    #[test]
    fn a_label_reaches_the_executor_or_is_refused_unless_it_confines_nothing() {
        let label = |options: Value| json!({"seLinuxOptions": options});
        let confined = || label(json!({"type": "web_t"}));
        assert_eq!(
            read(confined(), true, || true).unwrap().se_linux.unwrap().type_.unwrap(),
            "web_t"
        );
        read(confined(), true, || false).unwrap_err();
        read(confined(), false, || true).unwrap_err();
        for harmless in [json!({}), json!({"type": "spc_t", "level": "s0"})] {
            assert_eq!(read(label(harmless), false, || false), Ok(SecurityModules::default()));
        }
        assert!(read(label(json!({"level": "s0:c0,c1"})), true, || false).unwrap().lacks_level);
    }
}
