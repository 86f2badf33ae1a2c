//! A program of a few instructions that only waits, to hold the namespaces of a pod. Pure.

/// The program's address in memory, and the length of the ELF headers before its instructions.
const BASE: u64 = 0x40_0000;
const HEADERS: u16 = 64 + 56;

/// The ELF machine type, and instructions that wait for signals in a loop. They ignore SIGCHLD
/// first, so that the kernel reaps the orphans of a pod that shares its PID namespace.
#[cfg(target_arch = "aarch64")]
const WAIT: (u16, &[u8]) = (
    183,
    &[
        // x0 = SIG_IGN; push 0, 0, 0, x0; x0 = SIGCHLD; x1 = sp; x2 = 0; x3 = 8; x8 = rt_sigaction; svc 0
        0x20, 0x00, 0x80, 0xd2, 0xff, 0x7f, 0xbf, 0xa9, 0xe0, 0x7f, 0xbf, 0xa9, 0x20, 0x02, 0x80,
        0xd2, 0xe1, 0x03, 0x00, 0x91, 0x02, 0x00, 0x80, 0xd2, 0x03, 0x01, 0x80, 0xd2, 0xc8, 0x10,
        0x80, 0xd2, 0x01, 0x00, 0x00, 0xd4, // x0 to x4 = 0; x8 = ppoll; svc 0; repeat
        0x00, 0x00, 0x80, 0xd2, 0x01, 0x00, 0x80, 0xd2, 0x02, 0x00, 0x80, 0xd2, 0x03, 0x00, 0x80,
        0xd2, 0x04, 0x00, 0x80, 0xd2, 0x28, 0x09, 0x80, 0xd2, 0x01, 0x00, 0x00, 0xd4, 0xf9, 0xff,
        0xff, 0x17,
    ],
);
#[cfg(not(target_arch = "aarch64"))]
const WAIT: (u16, &[u8]) = (
    62,
    &[
        // push 0, 0, 0, SIG_IGN; rsi = rsp; edi = SIGCHLD; edx = 0; r10d = 8; eax = rt_sigaction; syscall
        0x6a, 0x00, 0x6a, 0x00, 0x6a, 0x00, 0x6a, 0x01, 0x48, 0x89, 0xe6, 0xbf, 0x11, 0x00, 0x00,
        0x00, 0x31, 0xd2, 0x41, 0xba, 0x08, 0x00, 0x00, 0x00, 0xb8, 0x0d, 0x00, 0x00, 0x00, 0x0f,
        0x05, // eax = pause; syscall; repeat
        0xb8, 0x22, 0x00, 0x00, 0x00, 0x0f, 0x05, 0xeb, 0xf7,
    ],
);

/// A 64-bit ELF executable with a single segment.
#[must_use]
pub fn program() -> Vec<u8> {
    let (machine, code) = WAIT;
    let length = u64::from(HEADERS) + code.len() as u64;
    let half = |value: u16| value.to_le_bytes().to_vec();
    let word = |value: u32| value.to_le_bytes().to_vec();
    let long = |value: u64| value.to_le_bytes().to_vec();
    let file = [
        b"\x7fELF\x02\x01\x01\0\0\0\0\0\0\0\0\0".to_vec(),
        [half(2), half(machine), word(1), long(BASE + u64::from(HEADERS)), long(64), long(0)]
            .concat(),
        [word(0), half(64), half(56), half(1), half(0), half(0), half(0)].concat(),
    ];
    let (readable_and_executable, alignment) = (5, 0x1_0000);
    let segment = [word(1), word(readable_and_executable), long(0), long(BASE), long(BASE)];
    [file.concat(), segment.concat(), [length, length, alignment].map(long).concat(), code.to_vec()]
        .concat()
}
