//! The seccomp profile `RuntimeDefault` of processes and containers. It allows what Docker's default
//! profile allows with the same capabilities, and nothing else.
//!
//! `syscalls.txt` lists the calls. One that it does not list fails with `ENOSYS`, as on an older kernel,
//! so that libraries fall back to another.

mod bpf;

use rustix::thread::CapabilitySet;
use serde_json::{Value, json};

/// Flags of `clone` that create namespaces.
const NAMESPACES: i32 = libc::CLONE_NEWNS
    | libc::CLONE_NEWUTS
    | libc::CLONE_NEWIPC
    | libc::CLONE_NEWUSER
    | libc::CLONE_NEWPID
    | libc::CLONE_NEWNET
    | libc::CLONE_NEWCGROUP;
const CLONE_FLAGS: &[Argument] = &[Argument::Without(NAMESPACES.cast_unsigned())];

/// All known families but `AF_ALG` (38), the kernel's cryptography, and `AF_VSOCK` (40), which reaches
/// the hypervisor from any network namespace.
const SOCKET_FAMILIES: &[Argument] = {
    use Argument::{Below, Is};
    &[Below(38), Is(39), Is(41), Is(42), Is(43), Is(44), Is(45)]
};

/// `PER_LINUX` and `PER_LINUX32`, also with `UNAME26`, and the query.
const PERSONALITIES: &[Argument] = {
    use Argument::Is;
    &[Is(0), Is(8), Is(0x2_0000), Is(0x2_0008), Is(u32::MAX)]
};

/// A system call ABI.
struct Abi {
    /// Its name in libseccomp.
    name: &'static str,
    /// The kernel's `AUDIT_ARCH_*`.
    audit: u32,
    /// Which of the numbers in `syscalls.txt` are its own.
    column: usize,
}

const X86_64: Abi = Abi { name: "SCMP_ARCH_X86_64", audit: 0xc000_003e, column: 0 };
const X86: Abi = Abi { name: "SCMP_ARCH_X86", audit: 0x4000_0003, column: 1 };
const AARCH64: Abi = Abi { name: "SCMP_ARCH_AARCH64", audit: 0xc000_00b7, column: 2 };
const ARM: Abi = Abi { name: "SCMP_ARCH_ARM", audit: 0x4000_0028, column: 3 };
const RISCV64: Abi = Abi { name: "SCMP_ARCH_RISCV64", audit: 0xc000_00f3, column: 4 };

/// The ABIs of this machine, the native one first; none if they are unknown. A 64-bit program can also
/// use the 32-bit one.
fn abis() -> &'static [Abi] {
    match std::env::consts::ARCH {
        "x86_64" => &[X86_64, X86],
        "x86" => &[X86],
        "aarch64" => &[AARCH64, ARM],
        "arm" => &[ARM],
        "riscv64" => &[RISCV64],
        _ => &[],
    }
}

/// A condition on the first argument of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Argument {
    Is(u32),
    Below(u32),
    /// None of these bits is set.
    Without(u32),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Allow,
    /// Unless one of the conditions holds, the call fails with `EPERM`.
    AllowIf(&'static [Argument]),
    /// The call fails with `ENOSYS`.
    Unknown,
}

#[derive(Debug)]
struct Syscall {
    name: &'static str,
    action: Action,
    numbers: [Option<u32>; 5],
}

impl Syscall {
    fn parse(line: &'static str, capabilities: CapabilitySet) -> Option<Self> {
        let mut words = line.split_ascii_whitespace();
        let (name, who) = (words.next().filter(|it| *it != "#")?, words.next()?);
        let is_held = |it| CapabilitySet::from_name(it).is_some_and(|it| capabilities.contains(it));
        let action = match name {
            _ if who == "all" || who.split(',').any(is_held) => Action::Allow,
            "clone" => Action::AllowIf(CLONE_FLAGS),
            // Its flags are in memory, where no filter can read them.
            "clone3" => Action::Unknown,
            "personality" => Action::AllowIf(PERSONALITIES),
            "socket" => Action::AllowIf(SOCKET_FAMILIES),
            _ => Action::AllowIf(&[]),
        };
        Some(Self { name, action, numbers: std::array::from_fn(|_| words.next()?.parse().ok()) })
    }
}

/// The profile of one task. It is public for `quorate-oci`.
#[derive(Debug)]
pub struct SeccompProfile(Vec<Syscall>);

impl SeccompProfile {
    /// The profile for a task with these capabilities.
    #[must_use]
    pub fn new(capabilities: CapabilitySet) -> Self {
        let lines = include_str!("syscalls.txt").lines();
        Self(lines.filter_map(|line| Syscall::parse(line, capabilities)).collect())
    }

    /// As a BPF program; `None` if the numbers of this machine's calls are unknown.
    #[must_use]
    pub fn to_bpf(&self) -> Option<Vec<libc::sock_filter>> {
        (!abis().is_empty()).then(|| bpf::compile(&self.0, abis()))
    }

    /// As `linux.seccomp` of the OCI runtime specification. runc itself answers newer calls with `ENOSYS`.
    #[must_use]
    pub fn to_oci(&self) -> Value {
        let allowed = self.0.iter().filter(|call| call.action == Action::Allow);
        let allowed: Value = allowed.map(|call| call.name).collect();
        let mut rules = vec![json!({ "names": allowed, "action": "SCMP_ACT_ALLOW" })];
        for Syscall { name, action, .. } in &self.0 {
            match action {
                Action::Allow => {}
                Action::AllowIf(any) => rules.extend(any.iter().map(|it| oci_rule(name, *it))),
                Action::Unknown => rules.push(
                    json!({ "names": [name], "action": "SCMP_ACT_ERRNO", "errnoRet": libc::ENOSYS }),
                ),
            }
        }
        let abis: Value = abis().iter().map(|abi| abi.name).collect();
        json!({ "defaultAction": "SCMP_ACT_ERRNO", "architectures": abis, "syscalls": rules })
    }
}

fn oci_rule(name: &str, condition: Argument) -> Value {
    let (op, value) = match condition {
        Argument::Is(value) => ("SCMP_CMP_EQ", value),
        Argument::Below(value) => ("SCMP_CMP_LT", value),
        Argument::Without(bits) => ("SCMP_CMP_MASKED_EQ", bits),
    };
    // There the stack comes before the flags.
    let index = u8::from(cfg!(target_arch = "s390x") && name == "clone");
    let argument = json!({ "index": index, "op": op, "value": value });
    json!({ "names": [name], "action": "SCMP_ACT_ALLOW", "args": [argument] })
}
