//! The system call filter for `RuntimeDefault`. It rejects the calls that Docker's default profile
//! forbids because they affect or observe the whole machine. As in that profile, a capability that
//! a task requests permits the system calls that belong to it.
//!
//! Invariant: the filter covers all system call ABIs of this machine's kernel. A 64-bit program can
//! also use the 32-bit ABI, which has different numbers.

use super::syscalls::{ABIS, Abi};
use libc::{c_long, sock_filter};
use quorate_types::ContextError;
use rustix::thread::CapabilitySet;

/// A BPF program.
pub(super) type Filter = Vec<sock_filter>;

/// Flags of `clone` that create namespaces.
const NAMESPACES: i32 = libc::CLONE_NEWNS
    | libc::CLONE_NEWUTS
    | libc::CLONE_NEWIPC
    | libc::CLONE_NEWUSER
    | libc::CLONE_NEWPID
    | libc::CLONE_NEWNET
    | libc::CLONE_NEWCGROUP;

/// Numbers from here on belong to the x32 ABI on x86-64, which hardly any kernel supports.
const X32_SYSCALL_BIT: u32 = 0x4000_0000;

/// Offsets of the number, the architecture and the first argument of a call in the filter's input.
const NR_OFFSET: u32 = 0;
const ARCH_OFFSET: u32 = 4;
const ARG0_OFFSET: u32 = 16;

/// The filters for a task with these additional capabilities. The kernel evaluates all of them for
/// each call.
pub(super) fn filters(added: CapabilitySet) -> Result<Vec<Filter>, ContextError> {
    if ABIS.is_empty() {
        let architecture = std::env::consts::ARCH;
        return Err(format!(
            "seccompProfile: there is no RuntimeDefault for {architecture}; use Unconfined"
        )
        .into());
    }
    let mut known = vec![load(ARCH_OFFSET)];
    for form in ABIS {
        known.extend([jump(libc::BPF_JEQ, form.audit, 0, 1), answer(libc::SECCOMP_RET_ALLOW)]);
    }
    known.push(answer(libc::SECCOMP_RET_KILL_PROCESS));
    Ok(std::iter::once(known).chain(ABIS.iter().map(|form| form.filter(added))).collect())
}

impl Abi {
    fn filter(&self, added: CapabilitySet) -> Filter {
        let mut program = vec![
            load(ARCH_OFFSET),
            jump(libc::BPF_JEQ, self.audit, 1, 0),
            answer(libc::SECCOMP_RET_ALLOW),
            load(NR_OFFSET),
            jump(libc::BPF_JGE, X32_SYSCALL_BIT, 0, 1),
            refuse(libc::ENOSYS),
        ];
        let brought = |needed: CapabilitySet| !needed.is_empty() && added.contains(needed);
        for (_, calls) in self.refused.iter().filter(|(needed, _)| !brought(*needed)) {
            for call in *calls {
                program.extend([jump(libc::BPF_JEQ, word(*call), 0, 1), refuse(libc::EPERM)]);
            }
        }
        if !brought(CapabilitySet::SYS_ADMIN) {
            program.extend([jump(libc::BPF_JEQ, word(self.clone3), 0, 1), refuse(libc::ENOSYS)]);
            program.extend([
                jump(libc::BPF_JEQ, word(self.clone), 0, 3),
                load(ARG0_OFFSET),
                jump(libc::BPF_JSET, NAMESPACES.cast_unsigned(), 0, 1),
                refuse(libc::EPERM),
            ]);
        }
        program.push(answer(libc::SECCOMP_RET_ALLOW));
        program
    }
}

fn load(offset: u32) -> sock_filter {
    statement(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, offset)
}

fn answer(action: u32) -> sock_filter {
    statement(libc::BPF_RET | libc::BPF_K, action)
}

fn refuse(errno: i32) -> sock_filter {
    answer(libc::SECCOMP_RET_ERRNO | errno.cast_unsigned())
}

fn statement(code: u32, k: u32) -> sock_filter {
    sock_filter { code: short(code), jt: 0, jf: 0, k }
}

/// A jump: skips `jt` instructions if the comparison holds, and otherwise `jf`.
fn jump(comparison: u32, k: u32, jt: u8, jf: u8) -> sock_filter {
    sock_filter { code: short(libc::BPF_JMP | comparison | libc::BPF_K), jt, jf, k }
}

/// Instruction codes fit into eight bits.
fn short(code: u32) -> u16 {
    u16::try_from(code).unwrap_or(u16::MAX)
}

/// System call numbers are small.
fn word(call: c_long) -> u32 {
    u32::try_from(call).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shim::syscalls::{ALWAYS_DENIED, ARM, X86};

    const NATIVE: &Abi = &ABIS[0];

    /// Evaluates a filter for a call.
    fn run(program: &Filter, data: [u32; 5]) -> u32 {
        let (mut at, mut value) = (0, 0);
        loop {
            let sock_filter { code, jt, jf, k } = program[at];
            at += 1;
            let code = u32::from(code);
            let holds = match code & 0xf0 {
                _ if code & 7 == libc::BPF_RET => return k,
                _ if code & 7 == libc::BPF_LD => {
                    value = data[usize::try_from(k / 4).unwrap()];
                    continue;
                }
                libc::BPF_JEQ => value == k,
                libc::BPF_JGE => value >= k,
                libc::BPF_JSET => value & k != 0,
                other => panic!("unknown comparison {other}"),
            };
            at += usize::from(if holds { jt } else { jf });
        }
    }

    /// The strictest result of all filters, which the kernel applies. A lower value is stricter.
    fn asked(added: CapabilitySet, form: u32, call: c_long, first: i32) -> u32 {
        let data = [word(call), form, 0, 0, first.cast_unsigned()];
        let answers =
            filters(added).unwrap().iter().map(|program| run(program, data)).collect::<Vec<_>>();
        answers.into_iter().min_by_key(|answer| answer.cast_signed()).unwrap()
    }

    const ALLOWED: u32 = libc::SECCOMP_RET_ALLOW;
    const REFUSED: u32 = libc::SECCOMP_RET_ERRNO | 1;

    #[test]
    fn the_filter_denies_the_same_syscalls_as_container_engines() {
        let native = |call, first| asked(ALWAYS_DENIED, NATIVE.audit, call, first);
        assert_eq!(native(libc::SYS_mount, 0), REFUSED);
        for allowed in [libc::SYS_read, libc::SYS_clock_adjtime, libc::SYS_process_vm_readv] {
            assert_eq!(native(allowed, 0), ALLOWED, "{allowed}");
        }
        assert_eq!(native(libc::SYS_clone, libc::SIGCHLD), ALLOWED);
        assert_eq!(native(libc::SYS_clone, libc::CLONE_NEWUSER), REFUSED);
        let administers = CapabilitySet::SYS_ADMIN;
        assert_eq!(asked(administers, NATIVE.audit, libc::SYS_mount, 0), ALLOWED);
        assert_eq!(asked(administers, NATIVE.audit, libc::SYS_reboot, 0), REFUSED);
        assert_eq!(asked(ALWAYS_DENIED, 7, libc::SYS_read, 0), libc::SECCOMP_RET_KILL_PROCESS);
    }

    #[test]
    fn the_filter_for_32_bit_arm_refuses_by_its_own_numbers() {
        let (filter, (read, mount, unshare)) = (ARM.filter(ALWAYS_DENIED), (3, 21, 337));
        let answers = [read, mount, unshare].map(|call| run(&filter, [call, ARM.audit, 0, 0, 0]));
        assert_eq!(answers, [ALLOWED, REFUSED, REFUSED]);
        let count = |abi: &Abi| abi.refused.iter().map(|(_, calls)| calls.len()).sum::<usize>();
        // x86 also has `umount`, `stime`, `ioperm` and `iopl`, but no `kexec_file_load`.
        assert_eq!(count(&ARM) + 3, count(&X86));
    }

    #[test]
    #[cfg(target_arch = "x86_64")]
    fn a_32_bit_program_gets_the_same_filter() {
        let narrow = X86.audit;
        let (read, mount) = (3, 21);
        assert_eq!(asked(ALWAYS_DENIED, narrow, read, 0), ALLOWED);
        assert_eq!(asked(ALWAYS_DENIED, narrow, mount, 0), REFUSED);
        assert_eq!(
            asked(ALWAYS_DENIED, NATIVE.audit, c_long::from(X32_SYSCALL_BIT) + 165, 0),
            libc::SECCOMP_RET_ERRNO | 38
        );
    }
}
