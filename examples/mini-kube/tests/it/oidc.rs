//! Login with the ID tokens of a provider that starts after the cluster.

use super::harness::{TestDir, finish, succeeded};
use quorate_test_support::installed;
use std::path::Path;
use std::process::Command;

const CERTIFICATE: &str = "req -x509 -newkey rsa:2048 -nodes -keyout key -out certificate -subj /CN=provider \
    -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE";
const OPTIONS: &str = "--tls --oidc-issuer-url=https://127.0.0.1:8443 --oidc-client-id=kube \
    --oidc-groups-claim=teams --oidc-ca-file=certificate";

#[test]
fn only_valid_tokens_of_the_provider_name_a_user() {
    let [Some(openssl), Some(python)] = ["openssl", "python3"].map(installed) else { return };
    let Some(temporary) = TestDir::isolated() else { return };
    let dir = temporary.path();
    let made = Command::new(openssl).args(CERTIFICATE.split(' ')).current_dir(dir).output();
    succeeded("openssl", &made.unwrap());
    let kube = temporary.spawn(temporary.dev_command(OPTIONS).current_dir(dir));
    let login = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/oidc_login.py");
    succeeded("oidc_login.py", &finish(kube.command(&python).arg(login).current_dir(dir), b""));
}
