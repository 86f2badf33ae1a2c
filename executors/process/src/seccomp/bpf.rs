//! Compiles a profile into a BPF program: for each ABI, ascending ranges of numbers with their actions.

use super::{Abi, Action, Argument, Syscall};
use libc::{BPF_JA, BPF_JEQ, BPF_JGE, BPF_JSET, sock_filter};

/// Offsets of the number, the architecture and the low half of the first argument in the filter's input.
const NR_OFFSET: u32 = 0;
const ARCH_OFFSET: u32 = 4;
const ARG0_OFFSET: u32 = if cfg!(target_endian = "little") { 16 } else { 20 };

const ALLOW: u32 = libc::SECCOMP_RET_ALLOW;
const EPERM: u32 = libc::SECCOMP_RET_ERRNO | libc::EPERM.cast_unsigned();
const ENOSYS: u32 = libc::SECCOMP_RET_ERRNO | libc::ENOSYS.cast_unsigned();

pub(super) fn compile(calls: &[Syscall], abis: &[Abi]) -> Vec<sock_filter> {
    let mut program = vec![load(ARCH_OFFSET)];
    for abi in abis {
        let mut block = vec![load(NR_OFFSET)];
        for (end, action) in ranges(calls, abi) {
            let body = decide(action);
            block.push(jump(BPF_JGE, end, u8::try_from(body.len()).unwrap_or(u8::MAX), 0));
            block.extend(body);
        }
        block.push(answer(ENOSYS));
        let length = u32::try_from(block.len()).unwrap_or(u32::MAX);
        program.extend([jump(BPF_JEQ, abi.audit, 1, 0), jump(BPF_JA, length, 0, 0)]);
        program.extend(block);
    }
    program.push(answer(libc::SECCOMP_RET_KILL_PROCESS));
    program
}

/// Ranges without gaps from zero on, each by the first number after it.
fn ranges(calls: &[Syscall], abi: &Abi) -> Vec<(u32, Action)> {
    let mut calls: Vec<_> =
        calls.iter().filter_map(|it| Some((it.numbers[abi.column]?, it.action))).collect();
    calls.sort_unstable_by_key(|(number, _)| *number);
    let mut ranges: Vec<(u32, Action)> = Vec::new();
    for (number, action) in calls {
        if number > ranges.last().map_or(0, |(end, _)| *end) {
            ranges.push((number, Action::Unknown));
        }
        ranges.pop_if(|(_, last)| *last == action);
        ranges.push((number + 1, action));
    }
    ranges
}

/// Instructions that always end with an answer.
fn decide(action: Action) -> Vec<sock_filter> {
    let conditions = match action {
        Action::Allow => return vec![answer(ALLOW)],
        Action::Unknown => return vec![answer(ENOSYS)],
        Action::AllowIf(conditions) => conditions,
    };
    let each = conditions.iter().flat_map(|condition| {
        let test = match *condition {
            Argument::Is(value) => jump(BPF_JEQ, value, 0, 1),
            Argument::Below(value) => jump(BPF_JGE, value, 1, 0),
            Argument::Without(bits) => jump(BPF_JSET, bits, 1, 0),
        };
        [load(ARG0_OFFSET), test, answer(ALLOW)]
    });
    each.chain([answer(EPERM)]).collect()
}

fn load(offset: u32) -> sock_filter {
    statement(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, offset)
}

fn answer(action: u32) -> sock_filter {
    statement(libc::BPF_RET | libc::BPF_K, action)
}

/// Skips `jt` instructions if the comparison holds, and otherwise `jf`.
fn jump(comparison: u32, k: u32, jt: u8, jf: u8) -> sock_filter {
    sock_filter { jt, jf, ..statement(libc::BPF_JMP | comparison | libc::BPF_K, k) }
}

fn statement(code: u32, k: u32) -> sock_filter {
    sock_filter { code: u16::try_from(code).unwrap_or(u16::MAX), jt: 0, jf: 0, k }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::seccomp::{AARCH64, ARM, RISCV64, SeccompProfile, X86, X86_64};
    use rustix::thread::CapabilitySet;

    const ABIS: [Abi; 5] = [X86_64, X86, AARCH64, ARM, RISCV64];

    /// Evaluates a program, also for the ABIs that this machine lacks.
    fn run(program: &[sock_filter], audit: u32, number: u32, first: u32) -> u32 {
        let (mut at, mut value) = (0, 0);
        loop {
            let sock_filter { code, jt, jf, k } = program[at];
            let branch = |holds| usize::from(if holds { jt } else { jf });
            let (code, index) = (u32::from(code), usize::try_from(k).unwrap());
            at += 1;
            match (code & 7, code & 0xf0) {
                (libc::BPF_RET, _) => return k,
                (libc::BPF_LD, _) => value = [number, audit, 0, 0, first, first][index / 4],
                (_, BPF_JA) => at += index,
                (_, BPF_JEQ) => at += branch(value == k),
                (_, BPF_JGE) => at += branch(value >= k),
                (_, BPF_JSET) => at += branch(value & k != 0),
                other => panic!("unknown instruction {other:?}"),
            }
        }
    }

    #[test]
    fn every_number_of_every_abi_gets_the_action_of_its_call() {
        for capabilities in [CapabilitySet::empty(), CapabilitySet::all()] {
            let calls = SeccompProfile::new(capabilities).0;
            let program = compile(&calls, &ABIS);
            for abi in &ABIS {
                // Also ARM's private calls, and x32.
                for number in (0..600).chain(0xf_0000..0xf_0010).chain([0x4000_0000, u32::MAX]) {
                    let call = calls.iter().find(|it| it.numbers[abi.column] == Some(number));
                    let expected = match call.map(|it| it.action) {
                        None | Some(Action::Unknown) => ENOSYS,
                        Some(Action::AllowIf([])) => EPERM,
                        Some(_) => ALLOW,
                    };
                    assert_eq!(run(&program, abi.audit, number, 0), expected, "{number} {call:?}");
                }
            }
            assert_eq!(run(&program, 7, 0, 0), libc::SECCOMP_RET_KILL_PROCESS);
        }
    }

    #[test]
    fn each_abi_refuses_socket_families_by_its_own_number() {
        let program = compile(&SeccompProfile::new(CapabilitySet::all()).0, &ABIS);
        for (abi, socket) in ABIS.iter().zip([41, 359, 198, 281, 198]) {
            let refused = (0..48).filter(|it| run(&program, abi.audit, socket, *it) != ALLOW);
            assert_eq!(refused.collect::<Vec<_>>(), [38, 40, 46, 47], "{}", abi.name);
        }
    }

    #[test]
    fn the_table_names_only_capabilities_that_exist() {
        for line in include_str!("syscalls.txt").lines().filter(|it| !it.starts_with('#')) {
            let words: Vec<_> = line.split_whitespace().collect();
            let exists =
                |it| matches!(it, "all" | "none") || CapabilitySet::from_name(it).is_some();
            assert!(words.len() == 7 && words[1].split(',').all(exists), "{line}");
        }
    }
}
