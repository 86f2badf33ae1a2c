//! The rules of the baseline level. They forbid what is known to let a pod take over its node.

use super::words::{Violation, containers, named, quoted, setters, values, violation, who};
use super::{Level, PodView, Rule};
use crate::pod::view::{
    CommonSecurityContext, Container, ContainerPort, Named, SecurityContext, Volume,
};
use std::collections::BTreeSet;

pub(super) const RULES: &[Rule] = &[
    rule(app_armor),
    covered(capabilities),
    rule(host_namespaces),
    covered(host_paths),
    rule(host_ports),
    rule(hosts_of_probes),
    rule(privileged),
    rule(proc_mount),
    Rule { of_processes: true, ..rule(process) },
    rule(se_linux),
    covered(seccomp),
    rule(sysctls),
    rule(windows_host_process),
];

const fn rule(broken_by: fn(&PodView<'_>) -> Option<Violation>) -> Rule {
    Rule { level: Level::Baseline, covered: false, of_processes: false, broken_by }
}

const fn covered(broken_by: fn(&PodView<'_>) -> Option<Violation>) -> Rule {
    Rule { covered: true, ..rule(broken_by) }
}

/// The prefix of the annotations with a container's AppArmor profile, from before there was a field for it.
const APP_ARMOR: &str = "container.apparmor.security.beta.kubernetes.io/";

/// The capabilities that container engines grant by default, except `NET_RAW`.
const CAPABILITIES: &[&str] = &[
    "AUDIT_WRITE",
    "CHOWN",
    "DAC_OVERRIDE",
    "FOWNER",
    "FSETID",
    "KILL",
    "MKNOD",
    "NET_BIND_SERVICE",
    "SETFCAP",
    "SETGID",
    "SETPCAP",
    "SETUID",
    "SYS_CHROOT",
];

/// The sysctls that affect only the pod. The baseline level allows them, and so does every node.
pub const SAFE_SYSCTLS: &[&str] = &[
    "kernel.shm_rmid_forced",
    "net.ipv4.ip_local_port_range",
    "net.ipv4.ip_local_reserved_ports",
    "net.ipv4.ip_unprivileged_port_start",
    "net.ipv4.ping_group_range",
    "net.ipv4.tcp_fin_timeout",
    "net.ipv4.tcp_keepalive_intvl",
    "net.ipv4.tcp_keepalive_probes",
    "net.ipv4.tcp_keepalive_time",
    "net.ipv4.tcp_rmem",
    "net.ipv4.tcp_syncookies",
    "net.ipv4.tcp_wmem",
];

const SE_LINUX_TYPES: &[&str] =
    &["", "container_engine_t", "container_init_t", "container_kvm_t", "container_t"];

fn app_armor(pod: &PodView<'_>) -> Option<Violation> {
    let by = setters(pod, |context| app_armor_type(context).is_some_and(is_unconfined));
    let annotations = pod.annotations(APP_ARMOR).into_iter().filter(|(_, value)| {
        !value.is_empty() && *value != "runtime/default" && !value.starts_with("localhost/")
    });
    let annotations: Vec<String> =
        annotations.map(|(name, value)| format!("{name}={value:?}")).collect();
    let noted = match annotations.len() {
        0 => None,
        1 => Some("annotation".to_owned()),
        _ => Some("annotations".to_owned()),
    };
    let by: Vec<String> = by.into_iter().chain(noted).collect();
    if by.is_empty() {
        return None;
    }
    let fields = values(pod, app_armor_type).into_iter().filter(|kind| is_unconfined(kind));
    let bad: Vec<&str> = fields.chain(annotations.iter().map(String::as_str)).collect();
    let reason = match bad.len() {
        1 => "forbidden AppArmor profile",
        _ => "forbidden AppArmor profiles",
    };
    let (by, bad) = (by.join(" and "), quoted(bad));
    violation(reason, format!("{by} must not set AppArmor profile type to {bad}"))
}

fn app_armor_type(context: CommonSecurityContext<'_>) -> Option<&str> {
    context.app_armor_profile().type_()
}

fn capabilities(pod: &PodView<'_>) -> Option<Violation> {
    let who = who(pod, |container| !foreign_capabilities(container.context).is_empty())?;
    let added = pod.containers.iter().flat_map(|container| foreign_capabilities(container.context));
    let added = quoted(added.collect::<BTreeSet<_>>());
    let detail = format!("{who} must not include {added} in securityContext.capabilities.add");
    violation("non-default capabilities", detail)
}

fn foreign_capabilities(context: SecurityContext<'_>) -> BTreeSet<&str> {
    let added = context.capabilities().add().flatten();
    added.filter(|name| !CAPABILITIES.contains(name)).collect()
}

fn host_namespaces(pod: &PodView<'_>) -> Option<Violation> {
    let namespaces = [
        ("hostNetwork", pod.spec.host_network()),
        ("hostPID", pod.spec.host_pid()),
        ("hostIPC", pod.spec.host_ipc()),
    ];
    let shared = namespaces.into_iter().filter(|(_, is_shared)| *is_shared == Some(true));
    let shared: Vec<String> = shared.map(|(name, _)| format!("{name}=true")).collect();
    if shared.is_empty() { None } else { violation("host namespaces", shared.join(", ")) }
}

fn host_paths(pod: &PodView<'_>) -> Option<Violation> {
    let volumes = pod.spec.volumes().filter(|volume| volume.host_path().is_set());
    let names: Vec<&str> = volumes.filter_map(Volume::name).collect();
    if names.is_empty() { None } else { violation("hostPath volumes", named("volume", &names)) }
}

fn host_ports(pod: &PodView<'_>) -> Option<Violation> {
    let names = containers(pod, |container| !taken_ports(container.fields).is_empty());
    if names.is_empty() {
        return None;
    }
    let ports = pod.containers.iter().flat_map(|container| taken_ports(container.fields));
    // Kubernetes sorts them as texts.
    let ports: BTreeSet<String> = ports.map(|port| port.to_string()).collect();
    let ports: Vec<String> = ports.into_iter().collect();
    let uses = if names.len() == 1 { "uses" } else { "use" };
    let noun = if ports.len() == 1 { "hostPort" } else { "hostPorts" };
    let who = named("container", &names);
    violation("hostPort", format!("{who} {uses} {noun} {}", ports.join(", ")))
}

fn taken_ports(container: Container<'_>) -> BTreeSet<i64> {
    container.ports().filter_map(ContainerPort::host_port).filter(|port| *port > 0).collect()
}

/// A probe with a host makes the node connect to any address that the pod's author chooses, its own
/// loopback included.
fn hosts_of_probes(pod: &PodView<'_>) -> Option<Violation> {
    const REASON: &str = "probe or lifecycle host";
    let mut names = containers(pod, |container| !named_hosts(container.fields).is_empty());
    names.sort_unstable();
    if names.is_empty() {
        return None;
    }
    let hosts = pod.containers.iter().flat_map(|container| named_hosts(container.fields));
    let hosts: BTreeSet<&str> = hosts.collect();
    let uses = if names.len() == 1 { "uses" } else { "use" };
    let (who, hosts) = (named("container", &names), named(REASON, &Vec::from_iter(hosts)));
    violation(REASON, format!("{who} {uses} {hosts}"))
}

fn named_hosts(container: Container<'_>) -> BTreeSet<&str> {
    let lifecycle = container.lifecycle();
    let handlers = [
        container.liveness_probe(),
        container.readiness_probe(),
        container.startup_probe(),
        lifecycle.post_start(),
        lifecycle.pre_stop(),
    ];
    let hosts = handlers.into_iter().flat_map(|it| [it.http_get().host(), it.tcp_socket().host()]);
    hosts.flatten().filter(|host| !host.is_empty()).collect()
}

fn privileged(pod: &PodView<'_>) -> Option<Violation> {
    let who = who(pod, |container| container.context.privileged() == Some(true))?;
    violation("privileged", format!("{who} must not set securityContext.privileged=true"))
}

fn proc_mount(pod: &PodView<'_>) -> Option<Violation> {
    let who = who(pod, |container| unmasked(container.context).is_some())?;
    let mounts = pod.containers.iter().filter_map(|container| unmasked(container.context));
    let mounts = quoted(mounts.collect::<BTreeSet<_>>());
    violation("procMount", format!("{who} must not set securityContext.procMount to {mounts}"))
}

fn unmasked(context: SecurityContext<'_>) -> Option<&str> {
    context.proc_mount().filter(|mount| *mount != "Default")
}

/// A pod without a runtime class runs as a process on nodes with that executor.
fn is_process(pod: &PodView<'_>) -> bool {
    matches!(pod.runtime_class(), None | Some("" | "process"))
}

fn process(pod: &PodView<'_>) -> Option<Violation> {
    if !is_process(pod) {
        return None;
    }
    let detail = "it sees the files and processes of its node; set runtimeClassName to \"docker\" or \"wasm\"";
    violation("pod runs as a process", detail.to_owned())
}

/// Local users and groups of a machine have smaller numbers. Some of these groups, such as that of
/// the container engine, are as good as root, and some of these users have an administrator's files.
const FIRST_FOREIGN_ID: i64 = 100_000;

fn is_foreign(id: Option<i64>) -> bool {
    id.is_some_and(|id| id >= FIRST_FOREIGN_ID)
}

/// Replaces the rule about processes in namespaces that accept unprivileged ones: these must have
/// neither the rights of the agent nor those of anybody else on the machine, and cannot gain any.
pub(super) fn process_with_rights(pod: &PodView<'_>) -> Option<Violation> {
    let of_volumes = pod.context.fs_group().map(Some);
    let is_in_others = !pod.context.supplemental_groups().chain(of_volumes).all(is_foreign);
    let default = pod.context.common();
    let names = containers(pod, |container| {
        let own = container.context.common();
        is_in_others
            || !is_foreign(own.run_as_user().or_else(|| default.run_as_user()))
            || !is_foreign(own.run_as_group().or_else(|| default.run_as_group()))
            || container.context.allow_privilege_escalation() != Some(false)
    });
    if names.is_empty() || !is_process(pod) {
        return None;
    }
    let who = named("container", &names);
    let detail = format!(
        "{who} must set securityContext.runAsUser and runAsGroup, and all other groups, to numbers from {FIRST_FOREIGN_ID} on, and allowPrivilegeEscalation=false"
    );
    violation("pod runs as a process with rights on its node", detail)
}

fn se_linux(pod: &PodView<'_>) -> Option<Violation> {
    let by = setters(pod, |context| {
        se_linux_type(context).is_some_and(is_foreign_type)
            || names_user(context)
            || names_role(context)
    })?;
    let types = values(pod, se_linux_type).into_iter().filter(|kind| is_foreign_type(kind));
    let types: Vec<&str> = types.collect();
    let types = (!types.is_empty()).then(|| named("type", &types));
    let user = setters(pod, names_user).map(|_| "user may not be set".to_owned());
    let role = setters(pod, names_role).map(|_| "role may not be set".to_owned());
    let what: Vec<String> = types.into_iter().chain(user).chain(role).collect();
    let what = what.join("; ");
    violation(
        "seLinuxOptions",
        format!("{by} set forbidden securityContext.seLinuxOptions: {what}"),
    )
}

fn se_linux_type(context: CommonSecurityContext<'_>) -> Option<&str> {
    context.se_linux_options().type_()
}

fn is_foreign_type(kind: &str) -> bool {
    !SE_LINUX_TYPES.contains(&kind)
}

fn names_user(context: CommonSecurityContext<'_>) -> bool {
    context.se_linux_options().user().is_some_and(|user| !user.is_empty())
}

fn names_role(context: CommonSecurityContext<'_>) -> bool {
    context.se_linux_options().role().is_some_and(|role| !role.is_empty())
}

pub(super) fn seccomp(pod: &PodView<'_>) -> Option<Violation> {
    let by = setters(pod, |context| seccomp_type(context).is_some_and(is_unconfined))?;
    let types = quoted(values(pod, seccomp_type).into_iter().filter(|kind| is_unconfined(kind)));
    let detail = format!("{by} must not set securityContext.seccompProfile.type to {types}");
    violation("seccompProfile", detail)
}

pub(super) fn seccomp_type(context: CommonSecurityContext<'_>) -> Option<&str> {
    context.seccomp_profile().type_()
}

fn is_unconfined(kind: &str) -> bool {
    !matches!(kind, "RuntimeDefault" | "Localhost")
}

fn sysctls(pod: &PodView<'_>) -> Option<Violation> {
    let names = pod.context.sysctls().filter_map(Named::name);
    let names: Vec<&str> = names.filter(|name| !SAFE_SYSCTLS.contains(name)).collect();
    if names.is_empty() { None } else { violation("forbidden sysctls", names.join(", ")) }
}

fn windows_host_process(pod: &PodView<'_>) -> Option<Violation> {
    let by = setters(pod, |context| context.windows_options().host_process() == Some(true))?;
    let detail = format!("{by} must not set securityContext.windowsOptions.hostProcess=true");
    violation("hostProcess", detail)
}
