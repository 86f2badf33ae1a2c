//! The log file contains every byte of the output.

use crate::support::{Node, lines, log, pod};
use quorate_test_support::{Need, eventually, require};
use rustix::mount::{MountFlags, UnmountFlags, mount, unmount};
use std::fs::{self, File};
use std::io::Write;
use std::path::PathBuf;

#[tokio::test]
async fn both_streams_are_logged_with_time_stamps_and_partial_lines() {
    let node = Node::new();
    let script = "echo one; echo two >&2; printf three; printf ' more' >&2";
    let spec = node.shell(&pod(), "main", script);
    assert!(node.run_out(&spec).await.succeeded());
    let of = |stream: &str| -> Vec<String> {
        lines(&spec).into_iter().filter(|line| line.starts_with(stream)).collect()
    };
    assert_eq!(of("stdout"), ["stdout F one", "stdout P three"]);
    assert_eq!(of("stderr"), ["stderr F two", "stderr P  more"]);
    for line in log(&spec).lines() {
        let stamp = line.split(' ').next().unwrap();
        assert!(stamp.len() == 30 && stamp.starts_with("20") && stamp.ends_with('Z'), "{stamp}");
    }
}

#[tokio::test]
async fn no_byte_of_much_output_is_lost() {
    let node = Node::new();
    let script = "i=0; while [ $i -lt 20000 ]; do echo \"line $i of many that fill the pipe again and \
                  again\"; i=$((i+1)); done; head -c 300000 /dev/zero | tr '\\0' x";
    let spec = node.shell(&pod(), "main", script);
    let lines = node.output(&spec).await;
    for (i, line) in lines.iter().take(20_000).enumerate() {
        assert_eq!(*line, format!("stdout F line {i} of many that fill the pipe again and again"));
    }
    let rest = &lines[20_000..];
    assert!(rest.iter().all(|line| line.starts_with("stdout P xxx")));
    let bytes: usize = rest.iter().map(|line| line.len() - "stdout P ".len()).sum();
    assert_eq!(bytes, 300_000);
}

#[tokio::test]
async fn a_later_attempt_appends_to_the_log() {
    let node = Node::new();
    let mut spec = node.shell(&pod(), "main", "echo again");
    for attempt in 0..2 {
        spec.id.attempt = attempt;
        assert!(node.run_out(&spec).await.succeeded());
    }
    assert_eq!(lines(&spec), ["stdout F again"; 2]);
}

#[tokio::test]
async fn a_log_file_that_cannot_be_opened_fails_the_start() {
    let node = Node::new();
    let mut spec = node.shell(&pod(), "main", "echo again");
    spec.log_path = "/proc/none/log".into();
    let error = node.start_error(&spec).await;
    assert!(error.to_string().contains("log file /proc/none/log"), "{error}");
}

/// A file system with sixteen pages, mounted as long as this value exists.
struct SmallDisk(PathBuf);

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = unmount(&self.0, UnmountFlags::DETACH);
    }
}

#[tokio::test]
async fn a_full_disk_costs_whole_lines() {
    let node = Node::new();
    let disk = SmallDisk(node.dir.path().join("disk"));
    fs::create_dir(&disk.0).unwrap();
    let mounted = mount("it", &disk.0, "tmpfs", MountFlags::empty(), c"size=64k");
    let Some(()) = require(Need::Privilege("CAP_SYS_ADMIN"), mounted) else { return };
    let others = disk.0.join("others");
    fs::write(&others, vec![0; 60 << 10]).unwrap();
    let go = node.fifo();
    let script = "i=0; while [ $i -lt 200 ]; do echo \"line $i\"; i=$((i+1)); done; read go < \"$0\"; \
                  echo after";
    let pod = pod();
    let mut spec = node.marked(&pod, "main", script, go.to_str().unwrap());
    spec.log_path = disk.0.join("log");
    node.run(&spec).await;
    let said = node.runtime().join(pod.as_str()).join("shim.log");
    let is_full = || fs::read_to_string(&said).is_ok_and(|said| said.contains("is being lost"));
    eventually("the disk is full", async || is_full()).await;
    let mut go = File::options().write(true).open(&go).unwrap();
    fs::remove_file(others).unwrap();
    go.write_all(b"go\n").unwrap();
    assert!(node.exit(&spec.id).await.succeeded());
    let lines = lines(&spec);
    let is_whole = |line: &String| {
        let number = line.strip_prefix("stdout F line ");
        number.is_some_and(|number| number.parse::<u32>().is_ok()) || line == "stdout F after"
    };
    assert!(lines.iter().all(is_whole), "{lines:#?}");
    assert_eq!(lines.last().unwrap(), "stdout F after");
}
