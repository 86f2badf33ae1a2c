//! The system call filter for `RuntimeDefault`. It rejects the calls that Docker's default profile
//! forbids because they affect or observe the whole machine. As in that profile, a capability that
//! a task requests permits the system calls that belong to it.
//!
//! Invariant: the filter covers all system call ABIs of this machine's kernel. A 64-bit program can
//! also use the 32-bit ABI, which has different numbers.

use rustix::thread::CapabilitySet;
use seccompiler::{BpfProgram, sock_filter};

/// A system call ABI: its audit architecture, and the numbers of the relevant calls.
struct Abi {
    audit: u32,
    clone: i64,
    /// Its flags are in memory, where filters cannot read them. Libraries fall back to `clone` if
    /// it is unavailable.
    clone3: i64,
    refused: &'static [(CapabilitySet, &'static [i64])],
}

/// Calls that no capability permits: keys, access that bypasses other checks, and new interfaces
/// whose bugs have allowed programs to escape from containers.
const ALWAYS_DENIED: CapabilitySet = CapabilitySet::empty();

const NATIVE: Abi = Abi {
    #[cfg(target_arch = "x86_64")]
    audit: 0xc000_003e,
    #[cfg(target_arch = "aarch64")]
    audit: 0xc000_00b7,
    #[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
    audit: 0xc000_00f3,
    clone: libc::SYS_clone,
    clone3: libc::SYS_clone3,
    refused: &[
        (
            ALWAYS_DENIED,
            &[
                libc::SYS_add_key,
                libc::SYS_io_uring_enter,
                libc::SYS_io_uring_register,
                libc::SYS_io_uring_setup,
                libc::SYS_kexec_file_load,
                libc::SYS_kexec_load,
                libc::SYS_keyctl,
                libc::SYS_pivot_root,
                libc::SYS_request_key,
                libc::SYS_swapoff,
                libc::SYS_swapon,
                libc::SYS_userfaultfd,
            ],
        ),
        (
            CapabilitySet::SYS_ADMIN,
            &[
                libc::SYS_bpf,
                libc::SYS_fanotify_init,
                libc::SYS_fsconfig,
                libc::SYS_fsmount,
                libc::SYS_fsopen,
                libc::SYS_fspick,
                libc::SYS_lookup_dcookie,
                libc::SYS_mount,
                libc::SYS_mount_setattr,
                libc::SYS_move_mount,
                libc::SYS_open_tree,
                libc::SYS_perf_event_open,
                libc::SYS_quotactl,
                libc::SYS_setdomainname,
                libc::SYS_sethostname,
                libc::SYS_setns,
                libc::SYS_syslog,
                libc::SYS_umount2,
                libc::SYS_unshare,
            ],
        ),
        (CapabilitySet::DAC_READ_SEARCH, &[libc::SYS_open_by_handle_at]),
        (CapabilitySet::SYS_BOOT, &[libc::SYS_reboot]),
        (
            CapabilitySet::SYS_MODULE,
            &[libc::SYS_delete_module, libc::SYS_finit_module, libc::SYS_init_module],
        ),
        (CapabilitySet::SYS_PACCT, &[libc::SYS_acct]),
        (CapabilitySet::SYS_PTRACE, &[libc::SYS_kcmp, libc::SYS_pidfd_getfd]),
        #[cfg(target_arch = "x86_64")]
        (CapabilitySet::SYS_RAWIO, &[libc::SYS_ioperm, libc::SYS_iopl]),
        (CapabilitySet::SYS_TIME, &[libc::SYS_clock_settime, libc::SYS_settimeofday]),
        (CapabilitySet::SYS_TTY_CONFIG, &[libc::SYS_vhangup]),
    ],
};

/// 32-bit programs on x86-64, according to the kernel's `syscall_32.tbl`, in the order above.
#[cfg(target_arch = "x86_64")]
const COMPATIBLE: &[Abi] = &[Abi {
    audit: 0x4000_0003,
    clone: 120,
    clone3: 435,
    refused: &[
        (ALWAYS_DENIED, &[286, 426, 427, 425, 283, 288, 217, 287, 115, 87, 374]),
        (
            CapabilitySet::SYS_ADMIN,
            &[
                357, 338, 431, 432, 430, 433, 253, 21, 442, 429, 428, 336, 131, 121, 74, 346, 103,
                22, 52, 310,
            ],
        ),
        (CapabilitySet::DAC_READ_SEARCH, &[342]),
        (CapabilitySet::SYS_BOOT, &[88]),
        (CapabilitySet::SYS_MODULE, &[129, 350, 128]),
        (CapabilitySet::SYS_PACCT, &[51]),
        (CapabilitySet::SYS_PTRACE, &[349, 438]),
        (CapabilitySet::SYS_RAWIO, &[101, 110]),
        // Includes `stime` and the variant with 64-bit times.
        (CapabilitySet::SYS_TIME, &[264, 404, 79, 25]),
        (CapabilitySet::SYS_TTY_CONFIG, &[111]),
    ],
}];
/// On other architectures, the filter only covers the native ABI.
#[cfg(not(target_arch = "x86_64"))]
const COMPATIBLE: &[Abi] = &[];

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
pub(super) fn filters(added: CapabilitySet) -> Vec<BpfProgram> {
    let forms = || std::iter::once(&NATIVE).chain(COMPATIBLE);
    let mut known = vec![load(ARCH_OFFSET)];
    for form in forms() {
        known.extend([jump(libc::BPF_JEQ, form.audit, 0, 1), answer(libc::SECCOMP_RET_ALLOW)]);
    }
    known.push(answer(libc::SECCOMP_RET_KILL_PROCESS));
    std::iter::once(known).chain(forms().map(|form| form.filter(added))).collect()
}

impl Abi {
    fn filter(&self, added: CapabilitySet) -> BpfProgram {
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
fn word(call: i64) -> u32 {
    u32::try_from(call).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Evaluates a filter for a call.
    fn run(program: &BpfProgram, data: [u32; 5]) -> u32 {
        let (mut at, mut value) = (0, 0);
        loop {
            let sock_filter { code, jt, jf, k } = program[at].clone();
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
    fn asked(added: CapabilitySet, form: u32, call: i64, first: i32) -> u32 {
        let data = [word(call), form, 0, 0, first.cast_unsigned()];
        let answers = filters(added).iter().map(|program| run(program, data)).collect::<Vec<_>>();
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
    #[cfg(target_arch = "x86_64")]
    fn a_32_bit_program_gets_the_same_filter() {
        let narrow = COMPATIBLE[0].audit;
        let (read, mount) = (3, 21);
        assert_eq!(asked(ALWAYS_DENIED, narrow, read, 0), ALLOWED);
        assert_eq!(asked(ALWAYS_DENIED, narrow, mount, 0), REFUSED);
        assert_eq!(
            asked(ALWAYS_DENIED, NATIVE.audit, i64::from(X32_SYSCALL_BIT) + 165, 0),
            libc::SECCOMP_RET_ERRNO | 38
        );
    }
}
