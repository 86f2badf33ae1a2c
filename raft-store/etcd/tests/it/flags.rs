//! No flag of etcd is ignored in silence, however it is given, and those of installers work.

use quorate_etcd::config::{Command, Config, ConfigError};
use std::time::Duration;

type Loaded = Result<Config, ConfigError>;

fn load(arguments: Vec<String>, variables: Vec<(String, String)>) -> Loaded {
    match Config::load(arguments.into_iter(), variables.into_iter())? {
        Command::Serve(config) => Ok(*config),
        other => panic!("{other:?}"),
    }
}

fn pairs(settings: &str) -> impl Iterator<Item = (&str, &str)> {
    settings.split_whitespace().map(|setting| setting.split_once('=').unwrap())
}

fn as_flags(settings: &str) -> Loaded {
    load(settings.split_whitespace().map(|setting| format!("--{setting}")).collect(), Vec::new())
}

fn as_variables(settings: &str) -> Loaded {
    let name = |flag: &str| format!("ETCD_{}", flag.to_uppercase().replace('-', "_"));
    load(Vec::new(), pairs(settings).map(|(flag, value)| (name(flag), value.to_owned())).collect())
}

fn as_file(settings: &str) -> Loaded {
    let lines: Vec<_> = pairs(settings).map(|(flag, value)| format!("{flag}: {value:?}")).collect();
    file(lines.join("\n"))
}

fn file(content: impl AsRef<[u8]>) -> Loaded {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), content).unwrap();
    load(vec![format!("--config-file={}", file.path().display())], Vec::new())
}

/// What a setting does, beside the settings that it needs.
fn outcome(give: fn(&str) -> Loaded, setting: &str, needs: &str) -> &'static str {
    let mut with = match give(&format!("{setting} {needs}")) {
        Ok(config) => config,
        // The reason ends with what to do instead.
        Err(error) if error.to_string().contains("is not supported: ") => {
            assert!(error.to_string().contains("; "), "{error}");
            return "refused";
        }
        Err(error) => panic!("{setting}: {error}"),
    };
    if with.notes.iter().any(|note| note.contains("has no effect here: ")) {
        return "inert";
    }
    let without = give(needs).unwrap();
    with.notes.clone_from(&without.notes);
    with.variables.clone_from(&without.variables);
    if with == without { "ignored" } else { "works" }
}

#[test]
fn every_flag_of_etcd_works_is_refused_or_is_logged_as_inert() {
    let lines = include_str!("flags.txt").lines();
    for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (wanted, settings) = line.split_once(' ').unwrap();
        let (setting, needs) = settings.split_once(' ').unwrap_or((settings, ""));
        assert_eq!(outcome(as_flags, setting, needs), wanted, "--{setting}");
        assert_eq!(outcome(as_file, setting, needs), wanted, "{setting} in a file");
        // See the test of Kubespray's variables.
        if setting != "enable-v2=true" {
            assert_eq!(outcome(as_variables, setting, needs), wanted, "{setting} as a variable");
        }
    }
}

#[test]
fn an_unknown_or_malformed_feature_gate_is_refused() {
    for (setting, cause) in [
        ("feature-gates=Nothing=true", "unrecognized feature gate: Nothing; there are Compact"),
        ("feature-gates=AllBeta=true,InitialCorruptCheck", "missing bool value for InitialCorrupt"),
        ("feature-gates=InitialCorruptCheck=maybe", "invalid value of InitialCorruptCheck=maybe"),
    ] {
        for loaded in [as_flags(setting), as_variables(setting), as_file(setting)] {
            let error = loaded.unwrap_err().to_string();
            assert!(error.contains("-feature-gates: ") && error.contains(cause), "{error}");
        }
    }
}

#[test]
fn feature_gates_set_switches() {
    let told = |settings| as_flags(settings).unwrap().notes.concat();
    assert!(told("feature-gates=AllAlpha=true").contains("localaddr has no effect"));
    let both = "experimental-initial-corrupt-check=true feature-gates=InitialCorruptCheck=true";
    assert!(told(both).contains("InitialCorruptCheck is ignored"));
    let config = as_flags("feature-gates=AllAlpha=true feature-gates=SetMemberLocalAddr=false");
    let config = config.unwrap();
    assert!(config.initial_corrupt_check);
    assert_eq!(config.compact_hash_check, Some(Duration::from_secs(60)));
}

#[test]
fn zero_and_other_spellings_mean_what_they_do_in_etcd() {
    let config = as_flags(
        "unsafe-no-fsync=0 pre-vote=True grpc-keepalive-timeout=0 watch-progress-notify-interval=0",
    );
    let config = config.unwrap();
    assert_eq!((config.keep_alive_interval, config.progress_interval.as_secs()), (None, 600));
    let notes = as_flags("max-txn-ops=10000").unwrap().notes;
    assert_eq!(notes, ["--max-txn-ops is 10000, but more than 4096 are refused"]);
    let shared = as_flags("listen-client-http-urls=https://localhost:2379").unwrap_err();
    assert!(shared.to_string().contains("cannot bind both"), "{shared}");
}

#[test]
fn a_file_may_be_utf16_with_a_mark_but_not_malformed() {
    let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
    assert_eq!(file(utf16("\u{feff}name: a\r\n")).unwrap().name, "a");
    let error = file(b"name: \xff").unwrap_err().to_string();
    assert!(error.contains("save it as UTF-8"), "{error}");
    // Without a mark, every other byte is zero. Such a file must not count as empty.
    for unmarked in [utf16("# A comment.\nname: a"), b"\0n\0a\0m\0e\0:\0 \0a".to_vec()] {
        assert!(matches!(file(unmarked), Err(ConfigError::File { .. })));
    }
}

#[test]
fn names_that_only_files_have_are_understood() {
    let config = file("\u{feff}experimental-snapshot-catch-up-entries: 7\r\nname: a\r\n").unwrap();
    assert_eq!((config.catchup_entries, &*config.name), (7, "a"));
    let config = file("peer-transport-security: {skip-client-san-verification: false}").unwrap();
    assert!(config.notes.concat().contains("allowed-hostname"));
    for (text, told) in [
        ("{discovery-srv: a, initial-cluster: 'a=http://a:1'}", "multiple discovery"),
        ("discovery-config: {token: t}", "--initial-cluster"),
        ("discovery-config: {client: {endpoints: [a]}}", "--initial-cluster"),
    ] {
        let error = file(text).unwrap_err().to_string();
        assert!(error.contains(told), "{error}");
    }
}

#[test]
fn the_flags_of_kubeadm_work() {
    let common = "name=n data-dir=/d advertise-client-urls=https://10.0.0.1:2379 \
        listen-client-urls=https://127.0.0.1:2379,https://10.0.0.1:2379 \
        listen-peer-urls=https://10.0.0.1:2380 initial-advertise-peer-urls=https://10.0.0.1:2380 \
        initial-cluster=n=https://10.0.0.1:2380 listen-metrics-urls=http://127.0.0.1:2381 \
        cert-file=c key-file=k trusted-ca-file=a client-cert-auth=true snapshot-count=10000 \
        peer-cert-file=c peer-key-file=k peer-trusted-ca-file=a peer-client-cert-auth=true";
    for own in [
        "experimental-initial-corrupt-check=true experimental-watch-progress-notify-interval=5s",
        "feature-gates=InitialCorruptCheck=true watch-progress-notify-interval=5s",
    ] {
        let config = as_flags(&format!("{common} {own}")).unwrap();
        assert_eq!((config.initial_corrupt_check, config.progress_interval.as_secs()), (true, 5));
        assert_eq!(config.notes, [""; 0]);
    }
}

#[test]
fn the_file_of_k3s_works() {
    let config = file(
        "name: a\ndata-dir: /d\nadvertise-client-urls: https://10.0.0.1:2379\n\
         listen-client-urls: https://127.0.0.1:2379\nlisten-metrics-urls: http://127.0.0.1:2381\n\
         listen-client-http-urls: https://127.0.0.1:2382\nlisten-peer-urls: https://10.0.0.1:2380\n\
         election-timeout: 5000\nheartbeat-interval: 500\nsnapshot-count: 10000\n\
         experimental-initial-corrupt-check: true\nlogger: zap\nlog-outputs: [stderr]\n\
         experimental-watch-progress-notify-interval: 5000000000\n\
         socket-options: {reuse-address: true, reuse-port: true}\n\
         client-transport-security: {cert-file: c, key-file: k, client-cert-auth: true}\n\
         peer-transport-security: {cert-file: c, key-file: k, client-cert-auth: true}\n",
    );
    let config = config.unwrap();
    assert!(config.reuse_port && config.initial_corrupt_check && config.peer_tls.client_cert_auth);
    assert_eq!((config.listen_client_http.len(), config.progress_interval.as_secs()), (1, 5));
    let note = "flag --socket-reuse-address has no effect here: SO_REUSEADDR is always set";
    assert_eq!(config.notes, [note]);
}

#[test]
fn the_variables_of_kubespray_and_of_bitnamis_chart_work() {
    let kubespray = as_variables(
        "metrics=basic proxy=off auto-compaction-retention=8 max-snapshots=5 max-wals=5 \
         enable-v2=true experimental-initial-corrupt-check=True initial-cluster-token=k8s_etcd",
    );
    let kubespray = kubespray.unwrap();
    assert!(kubespray.initial_corrupt_check);
    assert!(kubespray.notes.iter().any(|note| note.starts_with("ETCD_ENABLE_V2 is ignored")));
    let chart = as_variables(
        "name=e-0 advertise-client-urls=http://e-0.e:2379 listen-client-urls=http://0.0.0.0:2379 \
         initial-cluster=e-0=http://e-0.e:2380,e-1=http://e-1.e:2380, root-password=p",
    );
    assert_eq!(chart.unwrap().initial_cluster.len(), 2);
}
