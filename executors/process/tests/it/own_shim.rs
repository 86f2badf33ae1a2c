//! A program is its own shim without a call in `main`. This test program, whose `main` starts
//! threads, is such a one.

use crate::support::{Node, pod};
use quorate_process::{ProcessExecutor, ProcessOptions, ShimCommand};
use quorate_seams::Seams;
use quorate_test_support::{Need, require};
use rustix::fs::{StatVfsMountFlags, XattrFlags, setxattr, statvfs};
use std::env::{current_exe, var_os};
use std::fs;
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

const MARKER: &str = "quorate-shim";
const REFUSAL: &str = "cannot become a shim for /dev/null";
/// What the `main` of this program prints if its arguments select no test.
const MAIN_RAN: &str = "running 0 tests";
/// Set for a test that has started itself again, to what its error has to say.
const EXPECTED: &str = "EXPECTED_ERROR";
const USER: u32 = 4321;

/// Constructors that start a thread if a variable asks for it: an ordinary one, and one that comes
/// before the shim's, as that of a shared library does.
#[allow(unsafe_code, reason = "a constructor is an entry in a section of the program file")]
mod constructors {
    #[used]
    #[unsafe(link_section = ".init_array")]
    static ORDINARY: extern "C" fn() = ordinary;
    #[used]
    #[unsafe(link_section = ".init_array.00100")]
    static EARLY: extern "C" fn() = early;

    extern "C" fn ordinary() {
        start_thread_if("THREAD_IN_CONSTRUCTOR");
    }

    extern "C" fn early() {
        start_thread_if("THREAD_IN_EARLY_CONSTRUCTOR");
    }

    fn start_thread_if(variable: &str) {
        if std::env::var_os(variable).is_some() {
            std::thread::spawn(|| {
                loop {
                    std::thread::park();
                }
            });
        }
    }
}

/// The command with which an agent asks a program whether it becomes a shim.
fn as_shim(program: &Path) -> Command {
    let mut command = Command::new(program);
    command.arg0(MARKER).args([MARKER, "/dev/null"]);
    command
}

/// Standard output and standard error.
fn said(command: &mut Command) -> String {
    let output = command.output().unwrap();
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

/// A copy of this program for all users; `None` where it could not gain privileges.
fn copy(dir: &Path) -> Option<PathBuf> {
    require(Need::Privilege("root"), rustix::process::geteuid().is_root())?;
    let nosuid = statvfs(dir).unwrap().f_flag.contains(StatVfsMountFlags::NOSUID);
    let bound = rustix::thread::no_new_privs().unwrap();
    require(Need::Platform("programs that gain privileges"), !nosuid && !bound)?;
    let copy = dir.join("program");
    // Another process writes it, so that no child of this one inherits the open file.
    assert!(Command::new("cp").arg(current_exe().unwrap()).arg(&copy).status().unwrap().success());
    Some(copy)
}

/// In a test that has started itself again: checks that no executor is made, and returns `true`.
fn is_refused_as_expected() -> bool {
    let Some(expected) = var_os(EXPECTED) else { return false };
    let dir = tempfile::tempdir().unwrap();
    let options = ProcessOptions { shim: ShimCommand::SelfExec, ..ProcessOptions::new(dir.path()) };
    let made = ProcessExecutor::new(options, Seams::system()).unwrap_err();
    for error in [made, ShimCommand::SelfExec.check().unwrap_err()].map(|it| it.to_string()) {
        assert!(error.contains(expected.to_str().unwrap()), "{error}");
        assert!(error.contains("Install the program quorate-shim"), "{error}");
    }
    true
}

fn run_again(command: &mut Command, test: &str, expected: &str) {
    let said =
        said(command.args(["--exact", &format!("own_shim::{test}")]).env(EXPECTED, expected));
    assert!(said.contains("ok. 1 passed"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_test_with_threads_runs_tasks_without_another_program() {
    ShimCommand::SelfExec.check().unwrap();
    let (node, pod) = (Node::with(|options| options.shim = ShimCommand::SelfExec), pod());
    let spec = node.shell(&pod, "main", "grep SigIgn /proc/self/status");
    assert_eq!(node.output(&spec).await, ["stdout F SigIgn:\t0000000000000000"]);

    let shim = node.shim(&pod);
    assert_eq!(fs::read_link(format!("/proc/{shim}/exe")).unwrap(), current_exe().unwrap());
    let status = fs::read_to_string(format!("/proc/{shim}/status")).unwrap();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:\t")).unwrap();
    assert_ne!(u64::from_str_radix(ignored, 16).unwrap() & 1 << (libc::SIGPIPE - 1), 0);
}

#[test]
fn the_marker_alone_as_a_name_or_an_argument_makes_no_shim() {
    let program = current_exe().unwrap();
    assert!(said(&mut as_shim(&program)).starts_with(REFUSAL));
    assert!(said(Command::new(&program).args([MARKER, "/dev/null"])).contains(MAIN_RAN));
    assert!(said(Command::new(&program).arg0(MARKER).arg("/dev/null")).contains(MAIN_RAN));
    let longer = said(Command::new(&program).arg0(MARKER).args(["quorate-shims", "/dev/null"]));
    assert!(longer.contains(MAIN_RAN));
    // This `main` calls `maybe_shim`, and then exits silently.
    assert_eq!(said(Command::new(env!("CARGO_BIN_EXE_quorate-shim")).args([MARKER, "word"])), "");
}

#[test]
fn the_shim_begins_before_other_constructors_and_never_forks_among_threads() {
    let program = current_exe().unwrap();
    assert!(said(as_shim(&program).env("THREAD_IN_CONSTRUCTOR", "1")).starts_with(REFUSAL));
    let early = said(as_shim(&program).env("THREAD_IN_EARLY_CONSTRUCTOR", "1"));
    assert!(early.starts_with("it has threads") && !early.contains(MAIN_RAN), "{early}");
}

#[test]
fn a_host_that_has_loaded_this_crate_is_not_executed_again() {
    if is_refused_as_expected() {
        return;
    }
    // The dynamic loader, run as a program, loads this one as any host loads a shared library.
    let maps = fs::read_to_string("/proc/self/maps").unwrap();
    let loader = maps.split_whitespace().find(|word| word.contains("/ld-"));
    let Some(loader) = require(Need::Platform("a dynamic loader"), loader) else { return };
    run_again(
        Command::new(loader).arg(current_exe().unwrap()),
        "a_host_that_has_loaded_this_crate_is_not_executed_again",
        &format!("not part of its executable {loader}"),
    );
}

#[test]
fn a_set_user_id_program_is_no_shim() {
    let dir = tempfile::tempdir().unwrap();
    let Some(program) = copy(dir.path()) else { return };
    chown(&program, Some(USER), None).unwrap();
    fs::set_permissions(&program, PermissionsExt::from_mode(0o4755)).unwrap();
    let error = ShimCommand::Program(program).check().unwrap_err().to_string();
    assert!(error.contains("a set-user-ID or set-group-ID shim"), "{error}");
}

#[test]
fn a_program_with_file_capabilities_is_no_shim_unless_its_main_says_so() {
    if is_refused_as_expected() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let Some(program) = copy(dir.path()) else { return };
    // What `setcap cap_net_bind_service=ep` writes.
    let capabilities = [0x0200_0001, 1 << 10, 0, 0, 0].map(u32::to_le_bytes).concat();
    setxattr(&program, "security.capability", &capabilities, XattrFlags::empty()).unwrap();
    fs::set_permissions(dir.path(), PermissionsExt::from_mode(0o755)).unwrap();
    assert!(said(as_shim(&program).uid(USER)).contains(MAIN_RAN));
    run_again(
        &mut Command::new(&program),
        "a_program_with_file_capabilities_is_no_shim_unless_its_main_says_so",
        "has file capabilities",
    );
}
