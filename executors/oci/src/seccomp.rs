//! Seccomp profiles. The default one refuses the calls that affect or observe the whole machine, unless
//! the container has the capability that they belong to.

use quorate_types::{ContextError, ErrorContext};
use rustix::io::Errno;
use rustix::thread::{CapabilitySet, UnshareFlags};
use serde_json::{Value, json};
use std::path::Path;

const ALWAYS: &str = "add_key io_uring_enter io_uring_register io_uring_setup kexec_file_load \
                      kexec_load keyctl pivot_root request_key swapoff swapon userfaultfd";

const WITHOUT: [(CapabilitySet, &str); 9] = [
    (
        CapabilitySet::SYS_ADMIN,
        "bpf fanotify_init fsconfig fsmount fsopen fspick lookup_dcookie mount mount_setattr \
         move_mount open_tree perf_event_open quotactl setdomainname sethostname setns syslog \
         umount umount2 unshare",
    ),
    (CapabilitySet::DAC_READ_SEARCH, "open_by_handle_at"),
    (CapabilitySet::SYS_BOOT, "reboot"),
    (CapabilitySet::SYS_MODULE, "delete_module finit_module init_module"),
    (CapabilitySet::SYS_PACCT, "acct"),
    (CapabilitySet::SYS_PTRACE, "kcmp pidfd_getfd"),
    (CapabilitySet::SYS_RAWIO, "ioperm iopl"),
    (CapabilitySet::SYS_TIME, "clock_settime clock_settime64 settimeofday stime"),
    (CapabilitySet::SYS_TTY_CONFIG, "vhangup"),
];

/// Sockets of this family reach the hypervisor from any network namespace.
const AF_VSOCK: u32 = 40;

/// Reads a profile of the node, in the format of the OCI runtime specification.
pub(crate) fn read(path: &Path) -> Result<Value, ContextError> {
    let text = std::fs::read_to_string(path).map_err(ContextError::wrap);
    text.and_then(|text| parse(&text))
        .with_context(|| format!("seccomp profile {}", path.display()))
}

fn parse(text: &str) -> Result<Value, ContextError> {
    let profile: Value =
        serde_json::from_str(text.trim_start_matches('\u{feff}')).map_err(ContextError::wrap)?;
    // runc takes an empty profile for none.
    if profile["defaultAction"].as_str().is_none_or(str::is_empty) {
        return Err("it has no defaultAction".into());
    }
    // A runtime would ignore the conditions, and allow more than was meant.
    let rules = profile["syscalls"].as_array().into_iter().flatten();
    let conditions = rules.flat_map(|rule| [&rule["includes"], &rule["excludes"]]);
    if conditions.filter_map(Value::as_object).any(|it| !it.is_empty()) {
        return Err(
            "only Docker knows `includes` and `excludes`; remove those rules or their conditions"
                .into(),
        );
    }
    Ok(profile)
}

pub(crate) fn default_profile(capabilities: CapabilitySet) -> Value {
    let refuse = |names: &str, errno: Errno| {
        let names: Vec<_> = names.split(' ').collect();
        json!({ "names": names, "action": "SCMP_ACT_ERRNO", "errnoRet": errno.raw_os_error() })
    };
    let refuse_if = |name: &str, mask: u32, value: u32| {
        let mut rule = refuse(name, Errno::PERM);
        rule["args"] =
            json!([{ "index": 0, "op": "SCMP_CMP_MASKED_EQ", "value": mask, "valueTwo": value }]);
        rule
    };
    let mut rules = vec![refuse(ALWAYS, Errno::PERM), refuse_if("socket", u32::MAX, AF_VSOCK)];
    let lacking = WITHOUT.iter().filter(|(needed, _)| !capabilities.contains(*needed));
    rules.extend(lacking.map(|(_, names)| refuse(names, Errno::PERM)));
    if !capabilities.contains(CapabilitySet::SYS_ADMIN) {
        // The kernel itself refuses the other namespaces. No filter can read the flags of `clone3`.
        let users = UnshareFlags::NEWUSER.bits();
        rules.extend([refuse_if("clone", users, users), refuse("clone3", Errno::NOSYS)]);
    }
    let architectures: &[&str] = match std::env::consts::ARCH {
        "x86_64" => &["SCMP_ARCH_X86_64", "SCMP_ARCH_X86"],
        "aarch64" => &["SCMP_ARCH_AARCH64", "SCMP_ARCH_ARM"],
        _ => &[],
    };
    json!({ "defaultAction": "SCMP_ACT_ALLOW", "architectures": architectures, "syscalls": rules })
}
