//! An image for containers that only wait. It is generated here so that no registry is needed. Pure.

/// The image's name on the engine.
pub(crate) const IMAGE: &str = "quorate-pause:2";
/// The path of the program in the image.
pub(crate) const PROGRAM: &str = "/pause";

/// The root file system as a tar archive.
pub(crate) fn rootfs() -> std::io::Result<Vec<u8>> {
    let program = quorate_executor::pause::program();
    quorate_executor::tar::of_program(PROGRAM.trim_start_matches('/'), &program)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_test_support::{process::Process, until};
    use std::os::unix::fs::PermissionsExt;
    use std::process::Command;

    #[test]
    fn the_archive_holds_a_program_that_reaps_children_and_waits() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("rootfs.tar"), rootfs().unwrap()).unwrap();
        let unpacked = Command::new("tar").args(["-xf", "rootfs.tar"]).current_dir(&dir).status();
        assert!(unpacked.unwrap().success());
        let program = dir.path().join("pause");
        assert_eq!(std::fs::metadata(&program).unwrap().permissions().mode() & 0o777, 0o755);
        let mut waiting = Process::spawn(&mut Command::new(&program));
        let call = format!("/proc/{}/syscall", waiting.0.id());
        let waits =
            || std::fs::read_to_string(&call).is_ok_and(|call| !call.starts_with("running"));
        let status = format!("/proc/{}/status", waiting.0.id());
        let reaps = || {
            let status = std::fs::read_to_string(&status).unwrap();
            let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:")).unwrap();
            // The bit of SIGCHLD.
            u64::from_str_radix(ignored.trim(), 16).unwrap() & (1 << 16) != 0
        };
        until("it reaps and waits", || {
            assert_eq!(waiting.status(), None);
            reaps() && waits()
        });
    }
}
