//! The system calls that the seccomp profile `RuntimeDefault` refuses, by their numbers in each ABI.

use libc::c_long;
use rustix::thread::CapabilitySet;

/// A system call ABI: its audit architecture, and the numbers of the relevant calls.
pub(super) struct Abi {
    pub(super) audit: u32,
    pub(super) clone: c_long,
    /// Its flags are in memory, where filters cannot read them. Libraries fall back to `clone` if
    /// it is unavailable.
    pub(super) clone3: c_long,
    pub(super) refused: &'static [(CapabilitySet, &'static [c_long])],
}

/// Calls that no capability permits: keys, access that bypasses other checks, and new interfaces
/// whose bugs have allowed programs to escape from containers.
pub(super) const ALWAYS_DENIED: CapabilitySet = CapabilitySet::empty();

/// The ABIs of this machine's kernel, the native one first; none if they are unknown.
pub(super) const ABIS: &[Abi] = &[
    #[cfg(any(target_arch = "x86_64", target_arch = "aarch64", target_arch = "riscv64"))]
    NATIVE_64,
    #[cfg(any(target_arch = "x86_64", target_arch = "x86"))]
    X86,
    #[cfg(any(target_arch = "aarch64", target_arch = "arm"))]
    ARM,
];

#[cfg(any(target_arch = "x86_64", target_arch = "aarch64", target_arch = "riscv64"))]
const NATIVE_64: Abi = Abi {
    #[cfg(target_arch = "x86_64")]
    audit: 0xc000_003e,
    #[cfg(target_arch = "aarch64")]
    audit: 0xc000_00b7,
    #[cfg(target_arch = "riscv64")]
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
                // `kexec_file_load`, which the crate `libc` lacks for some targets.
                if cfg!(target_arch = "x86_64") { 320 } else { 294 },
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

/// 32-bit x86, according to the kernel's `syscall_32.tbl`, in the order above.
#[cfg(any(test, target_arch = "x86_64", target_arch = "x86"))]
pub(super) const X86: Abi = Abi {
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
};

/// 32-bit ARM with the EABI, in the same order.
#[cfg(any(test, target_arch = "aarch64", target_arch = "arm"))]
pub(super) const ARM: Abi = Abi {
    audit: 0x4000_0028,
    clone: 120,
    clone3: 435,
    refused: &[
        (ALWAYS_DENIED, &[309, 426, 427, 425, 401, 347, 311, 218, 310, 115, 87, 388]),
        (
            CapabilitySet::SYS_ADMIN,
            &[
                386, 367, 431, 432, 430, 433, 249, 21, 442, 429, 428, 364, 131, 121, 74, 375, 103,
                52, 337,
            ],
        ),
        (CapabilitySet::DAC_READ_SEARCH, &[371]),
        (CapabilitySet::SYS_BOOT, &[88]),
        (CapabilitySet::SYS_MODULE, &[129, 379, 128]),
        (CapabilitySet::SYS_PACCT, &[51]),
        (CapabilitySet::SYS_PTRACE, &[378, 438]),
        // Includes the variant with 64-bit times.
        (CapabilitySet::SYS_TIME, &[262, 404, 79]),
        (CapabilitySet::SYS_TTY_CONFIG, &[111]),
    ],
};
