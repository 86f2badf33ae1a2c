//! Validates security contexts, the namespaces that a pod shares with its node, and what depends on
//! its operating system.

use super::rule::Check::{Between, Each, Fields, Forbidden, Items, OneOf, Text, With};
use super::rule::{Check, Rules, SUBDOMAIN, follow, if_set, optional, required};
use super::volume::RELATIVE;
use super::{Faults, container, dns, unique_names};
use crate::app_armor;
use crate::json::At;
use serde_json::Value;

const ID: Check = Between(0, i32::MAX as i64);
/// The fields that the contexts of pods and containers share.
const COMMON: Rules = &[
    if_set("runAsUser", ID),
    if_set("runAsGroup", ID),
    if_set("seccompProfile", With(seccomp)),
    if_set("appArmorProfile", With(|at, faults| profile(at, APP_ARMOR_NAME, faults))),
    if_set("windowsOptions", Fields(WINDOWS_OPTIONS)),
];
const OF_POD: Rules = &[
    if_set("fsGroup", ID),
    optional("supplementalGroups", Items(&ID)),
    if_set("fsGroupChangePolicy", OneOf(&["Always", "OnRootMismatch"])),
    if_set("supplementalGroupsPolicy", OneOf(&["Merge", "Strict"])),
    if_set("seLinuxChangePolicy", OneOf(&["Recursive"])),
    optional("sysctls", Each(&[required("name", SYSCTL)])),
];
const PROFILE_TYPES: &[&str] = &["Localhost", "RuntimeDefault", "Unconfined"];
const ONLY_LOCALHOST: &str = "can only be set when type is Localhost";
const APP_ARMOR_NAME: Check =
    Text(app_armor::is_profile_name, "must have 1 to 4095 characters and no padding");
const SYSCTL: Check = Text(
    |name| name.len() <= 253 && name.split(['.', '/']).all(dns::is_word),
    "must be at most 253 characters of lower case words, separated by '.' or '/'",
);
/// The parameters of the IPC namespace, besides those of message queues.
const IPC_SYSCTLS: &[&str] = &[
    "msg",
    "msgmax",
    "msgmnb",
    "msgmni",
    "sem",
    "shm",
    "shm_rmid_forced",
    "shmall",
    "shmmax",
    "shmmni",
];
const WINDOWS_OPTIONS: Rules = &[
    if_set("gmsaCredentialSpecName", SUBDOMAIN),
    if_set(
        "gmsaCredentialSpec",
        Text(|it| (1..=65_536).contains(&it.len()), "must be 1 to 64 KiB"),
    ),
    if_set("runAsUserName", Text(is_windows_user, "must be a Windows user, as in DOMAIN\\user")),
];

const NO_WINDOWS: Check = Forbidden("cannot be set for a windows pod");
const LINUX_ONLY: Rules = &[
    if_set("hostUsers", NO_WINDOWS),
    optional("hostPID", NO_WINDOWS),
    optional("hostIPC", NO_WINDOWS),
    if_set("shareProcessNamespace", NO_WINDOWS),
];
/// For the contexts of pods and of containers.
const LINUX_ONLY_CONTEXT: Rules = &[
    if_set("allowPrivilegeEscalation", NO_WINDOWS),
    if_set("appArmorProfile", NO_WINDOWS),
    if_set("capabilities", NO_WINDOWS),
    if_set("fsGroup", NO_WINDOWS),
    if_set("fsGroupChangePolicy", NO_WINDOWS),
    if_set("privileged", NO_WINDOWS),
    if_set("procMount", NO_WINDOWS),
    if_set("readOnlyRootFilesystem", NO_WINDOWS),
    if_set("runAsGroup", NO_WINDOWS),
    if_set("runAsUser", NO_WINDOWS),
    if_set("seLinuxChangePolicy", NO_WINDOWS),
    if_set("seLinuxOptions", NO_WINDOWS),
    if_set("seccompProfile", NO_WINDOWS),
    optional("supplementalGroups", NO_WINDOWS),
    if_set("supplementalGroupsPolicy", NO_WINDOWS),
    optional("sysctls", NO_WINDOWS),
];
const WINDOWS_ONLY_CONTEXT: Rules =
    &[if_set("windowsOptions", Forbidden("windows options cannot be set for a linux pod"))];

const OWN_USERS: Check = Forbidden("when `hostUsers` is false");

/// Validates these fields in the spec of a pod.
pub(super) fn of_pod(spec: &At<'_>, faults: &mut Faults) {
    let context = spec.field("securityContext");
    if !context.is_empty() {
        follow(&context, COMMON, faults);
        follow(&context, OF_POD, faults);
        sysctls(&context.field("sysctls"), spec.value, faults);
    }
    let has = |name: &str| spec.value[name] == true;
    if has("shareProcessNamespace") && has("hostPID") {
        let rule = "ShareProcessNamespace and HostPID cannot both be enabled";
        faults.push(context.field("shareProcessNamespace").invalid(rule));
    }
    if spec.value["hostUsers"] == false {
        let paths =
            [("hostNetwork", "hostNetwork"), ("hostPID", "HostPID"), ("hostIPC", "HostIPC")];
        for (_, path) in paths.into_iter().filter(|(name, _)| has(name)) {
            OWN_USERS.apply(&spec.field(path), faults);
        }
        for at in container::all(spec) {
            follow(&at, const { &[optional("volumeDevices", OWN_USERS)] }, faults);
        }
    }
    host_processes(spec, faults);
    operating_system(spec, faults);
}

/// Validates the security context of a container in the pod with this spec.
pub(super) fn of_container(container: &At<'_>, pod: &Value, faults: &mut Faults) {
    let at = container.field("securityContext");
    if at.is_empty() {
        return;
    }
    follow(&at, COMMON, faults);
    follow(&at, const { &[if_set("procMount", OneOf(&["Default", "Unmasked"]))] }, faults);
    if at.value["procMount"] == "Unmasked" && pod["hostUsers"] != false {
        faults.push(at.field("procMount").invalid("`hostUsers` must be false to use `Unmasked`"));
    }
    if at.value["allowPrivilegeEscalation"] == false {
        let mut added = at.field("capabilities").field("add").items();
        for (is_given, what) in [
            (at.value["privileged"] == true, "`privileged` to true"),
            (added.any(|it| it.text() == "CAP_SYS_ADMIN"), "`capabilities.Add` CAP_SYS_ADMIN"),
        ] {
            let rule = "cannot set `allowPrivilegeEscalation` to false and";
            faults.extend(is_given.then(|| at.invalid(format!("{rule} {what}"))));
        }
    }
}

fn seccomp(at: &At<'_>, faults: &mut Faults) {
    profile(at, RELATIVE, faults);
    let name = at.field("localhostProfile");
    if name.is_set() && !PROFILE_TYPES.contains(&at.field("type").text()) {
        faults.push(name.invalid(ONLY_LOCALHOST));
    }
}

/// Checks a seccomp or AppArmor profile. Only one on the node has a name.
fn profile(at: &At<'_>, name_check: Check, faults: &mut Faults) {
    follow(at, const { &[required("type", OneOf(PROFILE_TYPES))] }, faults);
    let name = at.field("localhostProfile");
    match (at.field("type").text(), name.is_set()) {
        ("Localhost", true) => name_check.apply(&name, faults),
        ("Localhost", false) => faults.push(name.required("must be set when type is Localhost")),
        ("RuntimeDefault" | "Unconfined", true) => faults.push(name.invalid(ONLY_LOCALHOST)),
        _ => {}
    }
}

/// Parameters of a namespace that the pod shares would change the node.
fn sysctls(list: &At<'_>, pod: &Value, faults: &mut Faults) {
    unique_names(list, faults);
    for name in list.items().map(|sysctl| sysctl.field("name")) {
        let mut words = name.text().split(['.', '/']);
        let namespace = match (words.next(), words.next(), words.next()) {
            (Some("net"), Some(_), _) => "hostNetwork",
            (Some("fs"), Some("mqueue"), Some(_)) => "hostIPC",
            (Some("kernel"), Some(word), None) if IPC_SYSCTLS.contains(&word) => "hostIPC",
            _ => continue,
        };
        if pod[namespace] == true {
            let rule = format!("may not be specified when '{namespace}' is true");
            faults.push(name.invalid(format!("{:?}: {rule}", name.text())));
        }
    }
}

fn operating_system(spec: &At<'_>, faults: &mut Faults) {
    let os = spec.field("os");
    let contexts = match os.field("name").text() {
        _ if !os.is_set() => return,
        "" => return faults.push(os.field("name").required("must be linux or windows")),
        "linux" => WINDOWS_ONLY_CONTEXT,
        "windows" => {
            follow(spec, LINUX_ONLY, faults);
            LINUX_ONLY_CONTEXT
        }
        _ => return OneOf(&["linux", "windows"]).apply(&os.holding(&os.value["name"]), faults),
    };
    for holder in [spec.clone()].into_iter().chain(container::all(spec)) {
        follow(&holder.field("securityContext"), contexts, faults);
    }
}

/// On Windows, either all containers of a pod are host processes or none is.
fn host_processes(spec: &At<'_>, faults: &mut Faults) {
    fn flag<'v>(holder: &At<'v>) -> At<'v> {
        holder.field("securityContext").field("windowsOptions").field("hostProcess")
    }
    let of_pod = flag(spec);
    let (mut some, mut all) = (false, true);
    for own in container::all(spec).map(|container| flag(&container)) {
        if own.is_set() && of_pod.is_set() && own.value != of_pod.value {
            faults.push(own.invalid("must be the same as the pod's hostProcess"));
        }
        let is_one = if own.is_set() { own.is_true() } else { of_pod.is_true() };
        (some, all) = (some || is_one, all && is_one);
    }
    if some && !all {
        faults.push(spec.invalid("if one container is a hostProcess, all must be"));
    }
    if some && !spec.field("hostNetwork").is_true() {
        let rule = "must be true if the pod contains any hostProcess containers";
        faults.push(spec.field("hostNetwork").invalid(rule));
    }
}

/// `user`, or `domain\user` with a NetBIOS or DNS name.
fn is_windows_user(name: &str) -> bool {
    let (domain, user) = name.split_once('\\').map_or((None, name), |(a, b)| (Some(a), b));
    let is_domain = |domain: &str| {
        let is_netbios = (1..=15).contains(&domain.chars().count())
            && !domain.starts_with('.')
            && !domain.contains(|c| "/:*?\"<>|".contains(c));
        let is_label = |it: &str| quorate_types::name::check_dns_label(&it.to_lowercase()).is_ok();
        is_netbios || domain.len() < 256 && domain.split('.').all(is_label)
    };
    !name.contains(|c: char| c.is_ascii_control())
        && domain.is_none_or(is_domain)
        && user.len() <= 104
        && user.contains(|c| c != '.' && c != ' ')
        && !user.contains(|c| "\"/\\:;|=,+*?<>@[]".contains(c))
}
