//! A guest can access what its task specifies, and nothing else.

use crate::support::{Bench, args};
use quorate_conformance::Wasi;
use quorate_executor::{Error, Executor, Security, TaskMount};
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

fn mount(host: &Path, task: &str, read_only: bool) -> TaskMount {
    TaskMount::new(host, task).with_read_only(read_only)
}

#[tokio::test(flavor = "multi_thread")]
async fn no_path_leads_out_of_a_mount() {
    for form in [Wasi::P1, Wasi::P2] {
        let bench = Bench::new();
        let (volume, secret) = (bench.path("volume"), bench.path("secret"));
        std::fs::create_dir(&volume).unwrap();
        std::fs::write(&secret, "secret").unwrap();
        std::os::unix::fs::symlink(&secret, volume.join("absolute")).unwrap();
        std::os::unix::fs::symlink("../secret", volume.join("relative")).unwrap();
        std::os::unix::fs::symlink(bench.dir.path(), volume.join("up")).unwrap();
        let secret_path = secret.display().to_string();
        for path in [
            "/volume/../secret",
            "/volume/absolute",
            "/volume/relative",
            "/volume/up/secret",
            "/volume/./.././secret",
            &secret_path,
            "/etc/passwd",
            "/proc/self/environ",
        ] {
            let refused = format!("refused={path}");
            let Some(mut spec) = bench.probing(form, &[&refused]) else { return };
            spec.mounts = vec![mount(&volume, "/volume", false)];
            assert_eq!(bench.output(&spec).await, ["refused"], "{path}");
            spec.id.attempt += 1;
            spec.args = args(&[&format!("read={path}")]);
            assert!(!bench.run_out(&spec).await.succeeded(), "{path} was read");
        }
        assert_eq!(std::fs::read_to_string(&secret).unwrap(), "secret");
        let names: Vec<_> = std::fs::read_dir(&volume).unwrap().collect();
        assert_eq!(names.len(), 3, "nothing was made beside");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_read_only_mount_rejects_writes() {
    for form in [Wasi::P1, Wasi::P2] {
        let bench = Bench::new();
        let volume = bench.path("volume");
        std::fs::create_dir(&volume).unwrap();
        std::fs::write(volume.join("old"), "kept").unwrap();
        let Some(mut spec) = bench.probing(form, &["refused=/volume/new", "refused=/volume/old"])
        else {
            return;
        };
        spec.mounts = vec![mount(&volume, "/volume", true)];
        assert_eq!(bench.output(&spec).await, ["refused"; 2]);
        assert_eq!(std::fs::read_to_string(volume.join("old")).unwrap(), "kept");
        assert!(!volume.join("new").exists());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn privileges_are_rejected_and_restrictions_have_no_effect() {
    let bench = Bench::new();
    let mut more = bench.task(&bench.wat("ok.wasm", r#"(module (func (export "_start")))"#));
    let raw = vec!["NET_RAW".to_owned()];
    for security in [
        Security { privileged: true, ..Security::default() },
        Security { add_capabilities: raw, ..Security::default() },
    ] {
        more.security = security;
        let refused = bench.executor.create_task(&more).await.unwrap_err();
        assert!(matches!(refused, Error::Unsupported { .. }), "{refused}");
    }
    let volume = bench.path("volume");
    std::fs::create_dir(&volume).unwrap();
    let Some(mut less) = bench.probing(Wasi::P1, &["write=/volume/made:text"]) else { return };
    less.mounts = vec![mount(&volume, "/volume", false)];
    less.security.user = Some(4321);
    less.security.read_only_root = true;
    less.security.no_new_privileges = true;
    assert!(bench.run_out(&less).await.succeeded());
    let made = volume.join("made").metadata().unwrap();
    assert_eq!(made.uid(), volume.metadata().unwrap().uid(), "a guest is no user");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mount_that_cannot_be_given_is_refused() {
    let bench = Bench::new();
    let image = bench.wat("ok.wasm", r#"(module (func (export "_start")))"#);
    let file = bench.path("file");
    std::fs::write(&file, "").unwrap();
    let refused = async |mounts: Vec<TaskMount>| {
        let mut spec = bench.task(&image);
        spec.mounts = mounts;
        bench.executor.create_task(&spec).await.unwrap_err()
    };
    let dir = bench.dir.path();
    let beside = refused(vec![mount(&file, "/etc/a", true), mount(dir, "/etc", true)]).await;
    assert!(matches!(beside, Error::Unsupported { .. }), "{beside}");
    let twice = refused(vec![mount(dir, "/a", true), mount(dir, "/a", false)]).await;
    assert!(matches!(twice, Error::Invalid { field: "mounts", .. }), "{twice}");
    let dots = refused(vec![mount(dir, "/a/../b", true)]).await;
    assert!(matches!(dots, Error::Invalid { field: "mounts", .. }), "{dots}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_guest_connects_where_it_is_allowed_to() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let address = listener.local_addr().unwrap();
    let connect = format!("connect={address}");
    for (outbound, said) in [
        (None, "not connected"),
        (Some(format!("127.0.0.1:{}", address.port())), "connected"),
        (Some(format!("localhost:{}", address.port())), "connected"),
        (Some("127.0.0.1:1".to_owned()), "not connected"),
        (Some(format!("127.0.0.2:{}", address.port())), "not connected"),
    ] {
        let endpoints = outbound.iter().map(|end| end.parse().unwrap());
        let bench = Bench::with(|options| options.network.outbound.extend(endpoints));
        let Some(spec) = bench.probing(Wasi::P2, &[&connect, "exit=0"]) else { return };
        assert_eq!(bench.output(&spec).await, [said], "{outbound:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_guest_listens_only_where_it_is_allowed_to() {
    let bench = Bench::new();
    let Some(spec) = bench.probing(Wasi::P2, &["listen=0"]) else { return };
    assert!(!bench.run_out(&spec).await.succeeded());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_core_module_has_no_working_directory() {
    let bench = Bench::new();
    let mut spec = bench.task(&bench.wat("ok.wasm", r#"(module (func (export "_start")))"#));
    spec.working_dir = Some("/volume".into());
    let refused = bench.executor.create_task(&spec).await.unwrap_err();
    assert!(matches!(refused, Error::Unsupported { .. }), "{refused}");
    spec.working_dir = Some("/".into());
    assert!(bench.run_out(&spec).await.succeeded());
}
