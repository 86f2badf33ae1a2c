//! Credential providers that are shell scripts.

use super::providers::{CredentialProviders, repository};
use futures::future::join_all;
use quorate_seams::ManualClock;
use quorate_test_support::eventually;
use std::fs;
use std::time::Duration;
use tempfile::TempDir;

const CONFIG: &str = "\
apiVersion: kubelet.config.k8s.io/v1
kind: CredentialProviderConfig
providers:
- name: sh
  apiVersion: credentialprovider.kubelet.k8s.io/v1
  matchImages: ['*.test', 'other.example:5000/team']
  defaultCacheDuration: 1h
  args: [-c, 'cd $DIR; . ./script']
  env: [{name: DIR, value: 'HERE'}]
";
/// Its password is the number of its runs.
const COUNTING: &str = r#"cat >>requests
echo '{"apiVersion": "credentialprovider.kubelet.k8s.io/v1", "kind": "CredentialProviderResponse", FIELDS,
  "auth": {"*.test": {"username": "u", "password": "'$(wc -l <requests)'"}}}'"#;

fn providers(script: &str) -> (TempDir, CredentialProviders) {
    let dir = tempfile::tempdir().unwrap();
    let config = CONFIG.replace("HERE", dir.path().to_str().unwrap());
    fs::write(dir.path().join("config.yaml"), config).unwrap();
    fs::write(dir.path().join("script"), script).unwrap();
    let loaded = CredentialProviders::load(&dir, "/bin").unwrap();
    (dir, loaded)
}

#[tokio::test]
async fn responses_are_cached_by_their_key_and_for_their_duration() {
    for (fields, expected) in [
        (r#""cacheKeyType": "Image""#, "11234"),
        (r#""cacheKeyType": "Registry""#, "11123"),
        (r#""cacheKeyType": "Global""#, "11112"),
        (r#""cacheKeyType": "Global", "cacheDuration": "6h0m0s""#, "11111"),
        (r#""cacheKeyType": "Global", "cacheDuration": "0s""#, "12345"),
    ] {
        let (_dir, providers) = providers(&COUNTING.replace("FIELDS", fields));
        let (clock, mut passwords) = (ManualClock::new(), String::new());
        for image in ["a.test/web:1", "a.test/web:2", "a.test/db", "b.test/db", "a.test/web"] {
            passwords += &providers.provide(image, &*clock).await.remove(0).unwrap()[0].password;
            clock.advance(Duration::from_secs(16 * 60));
        }
        assert_eq!(passwords, expected, "{fields}");
    }
}

#[tokio::test]
async fn a_provider_runs_once_for_pods_that_start_together_and_only_for_its_images() {
    let (dir, providers) = providers(&COUNTING.replace("FIELDS", r#""cacheKeyType": "Image""#));
    let clock = ManualClock::new();
    let own = ["other.example:5000/team/web:1", "oci://other.example:5000/team/web@sha256:0"];
    let others =
        ["other.example/team/web", "other.example:5000/web", "a.b.test/web", "file:///a.test/web"];
    let asked = join_all(own.iter().chain(&others).map(|it| providers.provide(it, &*clock))).await;
    assert_eq!(asked.iter().map(Vec::len).collect::<Vec<_>>(), [1, 1, 0, 0, 0, 0]);
    let requests = fs::read(dir.path().join("requests")).unwrap();
    let only: serde_json::Value = serde_json::from_slice(&requests).unwrap();
    assert_eq!(only["kind"], "CredentialProviderRequest");
    assert_eq!(only["image"], "other.example:5000/team/web");
    assert_eq!(repository("web:1").unwrap(), "docker.io/library/web");
}

#[tokio::test]
async fn failures_name_their_cause_but_no_output_and_are_not_cached() {
    let ((dir, providers), clock) = (providers(""), ManualClock::new());
    for (script, cause) in [
        ("echo secret; echo secret >&2; exit 3", "exit status: 3"),
        ("echo secret", "not JSON"),
        ("head -c 9000000 /dev/zero", "it ended with"),
        (r#"echo '"secret"'"#, "expected a CredentialProviderResponse"),
        (&COUNTING.replace("FIELDS", r#""cacheKeyType": "secret""#), "cacheKeyType"),
    ] {
        fs::write(dir.path().join("script"), script).unwrap();
        let error =
            providers.provide("a.test/web", &*clock).await.remove(0).unwrap_err().to_string();
        assert!(error.contains(cause) && !error.contains("secret"), "{error}");
    }
}

#[tokio::test]
async fn a_provider_that_hangs_is_killed_with_its_children() {
    let (dir, providers) = providers("sleep 600 & ln -s /proc/$!/cwd child; wait");
    let (clock, child) = (ManualClock::new(), dir.path().join("child"));
    let later = async {
        eventually("its child runs", async || child.exists()).await;
        clock.advance(Duration::from_secs(60));
    };
    let (outcomes, ()) = tokio::join!(providers.provide("a.test/web", &*clock), later);
    assert_eq!(outcomes, [Err("credential provider sh: no response within 60s".into())]);
    eventually("its child is killed", async || !child.exists()).await;
}

#[test]
fn a_configuration_is_read_as_editors_save_it_and_refused_with_the_cause() {
    let (dir, _) = providers("");
    let file = dir.path().join("second.yml");
    let saved = format!("\u{feff}{}", CONFIG.replace('\n', "\r\n"));
    fs::write(&file, saved.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).unwrap();
    CredentialProviders::load(&file, "/bin").unwrap();
    assert!(CredentialProviders::load(&dir, "/bin").unwrap_err().to_string().contains("twice"));
    for (right, wrong, cause) in [
        ("name: sh", "name: absent", "/bin/absent is missing"),
        ("name: sh", "name: ../bin/sh", "slashes"),
        ("matchImages", "matchImage", "unknown field"),
        ("1h", "1d", "defaultCacheDuration"),
        ("kubelet.k8s.io/v1", "kubelet.k8s.io/v2", "apiVersion"),
        ("CredentialProviderConfig", "KubeletConfiguration", "kind"),
        ("args", "tokenAttributes", "not supported"),
    ] {
        fs::write(&file, CONFIG.replace(right, wrong)).unwrap();
        let error = CredentialProviders::load(&file, "/bin").unwrap_err().to_string();
        assert!(error.contains(cause) && error.contains("second.yml"), "{error}");
    }
    fs::write(&file, format!("{CONFIG}  tokenAttributes: {{requireServiceAccount: false}}\n"))
        .unwrap();
    CredentialProviders::load(&file, "/bin").unwrap();
}
