use super::*;
use quorate_types::Uid;
use serde_json::{Value, json};
use std::os::unix::fs::PermissionsExt;

/// The files for a container of a pod with access to the API and a DNS server.
fn own(dir: &Path, container: Value) -> ManagedFiles {
    let nameserver = Some(IpAddr::from([127, 10, 0, 1]));
    with_run(dir, container, nameserver, |run| run.managed_files().unwrap())
}

/// Calls a function with a run of a container.
fn with_run<T>(
    dir: &Path,
    mut container: Value,
    nameserver: Option<IpAddr>,
    act: impl FnOnce(&Run<'_>) -> T,
) -> T {
    let pod_dir = dir.join("pods/u");
    write(&pod_dir.join("volumes/kube-api-access/token"), "t", 0o600).unwrap();
    container["name"] = "main".into();
    let pod = json!({"metadata": {"namespace": "shop"}, "spec": {"containers": [container]}});
    let pod: Pod = serde_json::from_value(pod).unwrap();
    let run = Run {
        pod_dir: &pod_dir,
        task: &TaskId { pod: Uid::from_stored("u"), name: "main".into(), attempt: 2 },
        pod: &pod,
        container: &pod.spec.as_ref().unwrap().containers[0],
        host: Some((IpAddr::from([127, 10, 0, 5]), "web-0")),
        nameserver,
        has_own_network: false,
    };
    act(&run)
}

#[test]
fn each_run_gets_its_managed_files_mounted() {
    let dir = tempfile::tempdir().unwrap();
    let usual = own(dir.path(), json!({}));
    let paths: Vec<&Path> = usual.mounts.iter().map(|mount| &*mount.task_path).collect();
    assert_eq!(paths, [TERMINATION_LOG, HOSTS, RESOLV_CONF, API_ACCESS].map(Path::new));
    assert_eq!(usual.termination_log.as_deref(), Some(Path::new(TERMINATION_LOG)));
    let log = usual.mounts[0].unchecked_path();
    assert!(log.ends_with("termination/main-2"), "{log:?}");
    assert_eq!(log.metadata().unwrap().permissions().mode() & 0o777, 0o666);
    let text = |at: usize| fs::read_to_string(usual.mounts[at].unchecked_path()).unwrap();
    assert!(text(1).ends_with("127.10.0.5\tweb-0\n"), "{}", text(1));
    assert!(text(2).starts_with("nameserver 127.10.0.1\nsearch shop.svc"), "{}", text(2));
    assert!(usual.mounts[3].read_only && usual.mounts[3].unchecked_path().join("token").exists());
}

#[test]
fn names_that_an_executor_looks_up_follow_the_node() {
    let dir = tempfile::tempdir().unwrap();
    let names = |nameserver| {
        with_run(dir.path(), json!({}), nameserver, |run| run.name_files().unwrap());
        let text = |name: &str| fs::read_to_string(dir.path().join("pods/u").join(name)).ok();
        [TaskConfig::HOSTS, TaskConfig::RESOLV_CONF].map(text)
    };
    let [hosts, settings] = names(Some(IpAddr::from([127, 10, 0, 1])));
    assert!(hosts.unwrap().ends_with("127.10.0.5\tweb-0\n"));
    assert!(settings.unwrap().starts_with("nameserver 127.10.0.1\nsearch shop.svc"));
    let [hosts, settings] = names(None);
    assert!(hosts.is_some() && settings.is_none(), "the machine's resolvers are asked");
}

#[test]
fn a_containers_own_mounts_override_managed_files() {
    let dir = tempfile::tempdir().unwrap();
    let named = own(dir.path(), json!({"terminationMessagePath": "/srv/last"}));
    assert_eq!(named.mounts[0].task_path, Path::new("/srv/last"));
    let paths = ["/srv/last", HOSTS, RESOLV_CONF, API_ACCESS];
    let mounted = paths.map(|path| json!({"name": "v", "mountPath": path}));
    let container = json!({"terminationMessagePath": "/srv/last", "volumeMounts": mounted});
    assert_eq!(own(dir.path(), container), ManagedFiles::default());
}

#[test]
fn what_a_container_writes_to_its_hosts_file_counts_and_is_never_read_whole() {
    let dir = tempfile::tempdir().unwrap();
    let hosts = own(dir.path(), json!({})).mounts.remove(1).unchecked_path().to_owned();
    let text = fs::read(&hosts).unwrap();
    fs::write(&hosts, vec![1; 1 << 20]).unwrap();
    assert!(quorate_executor::disk_usage(&dir.path().join("pods/u")).unwrap() >= 1 << 20);
    fs::File::options().write(true).open(&hosts).unwrap().set_len(1 << 40).unwrap();
    own(dir.path(), json!({}));
    assert_eq!(fs::read(&hosts).unwrap(), text);
}

#[test]
fn managed_files_are_not_written_through_links() {
    for name in [TaskConfig::HOSTS, "termination/main-2"] {
        let dir = tempfile::tempdir().unwrap();
        let (file, outside) = (dir.path().join("pods/u").join(name), dir.path().join("outside"));
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::os::unix::fs::symlink(&outside, file).unwrap();
        assert!(with_run(dir.path(), json!({}), None, |run| run.managed_files().is_err()));
        assert!(!outside.exists());
    }
}
