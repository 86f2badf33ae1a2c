//! MinIO with TLS, in a network that leads nowhere else. The tests look into it with curl.

use crate::harness::{TestDir, succeeded};
use quorate_test_support::process::Process;
use quorate_test_support::{installed, until};
use std::path::PathBuf;
use std::process::Command;

pub(super) const ID: &str = "ali-baba";
pub(super) const SECRET: &str = "open/sesame+40";
pub(super) const REGION: &str = "eu-test-1";
pub(super) const ADDRESS: &str = "127.0.0.1:9000";

const CERTIFY: &str = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=minio \
                       -addext subjectAltName=IP:127.0.0.1 -keyout private.key -out public.crt";

pub(super) struct Minio {
    process: Process,
    curl: PathBuf,
    pub(super) dir: TestDir,
}

impl Minio {
    pub(super) fn start() -> Option<Self> {
        let (minio, curl, openssl) =
            (installed("minio")?, installed("curl")?, installed("openssl")?);
        let dir = TestDir::isolated()?;
        let certify =
            Command::new(openssl).args(CERTIFY.split(' ')).current_dir(dir.path()).output();
        succeeded("openssl", &certify.unwrap());
        let process = Command::new(minio)
            .args(["server", "objects", "--quiet", "--certs-dir", ".", "--address", ADDRESS])
            .current_dir(dir.path())
            .env_clear()
            .env("HOME", dir.path())
            .envs([("MINIO_ROOT_USER", ID), ("MINIO_ROOT_PASSWORD", SECRET)])
            .env("MINIO_SITE_REGION", REGION)
            .envs(["MINIO_UPDATE", "MINIO_CALLHOME_ENABLE", "MINIO_BROWSER"].map(|it| (it, "off")))
            .spawn();
        let mut minio = Self { process: Process(process.unwrap()), curl, dir };
        until("MinIO answers", || {
            assert_eq!(minio.process.status(), None);
            minio.curl("GET", "").output().unwrap().status.success()
        });
        Some(minio)
    }

    pub(super) fn ca(&self) -> PathBuf {
        self.dir.path().join("public.crt")
    }

    /// Creates buckets or empty objects. The path is a pattern of curl.
    pub(super) fn create(&self, path: &str) {
        succeeded(path, &self.curl("PUT", path).args(["--data", ""]).output().unwrap());
    }

    /// An element, such as `Key`, of each of the first thousand objects with a prefix, which is URL-encoded.
    pub(super) fn list(&self, prefix: &str, element: &str) -> Vec<String> {
        let output = self.curl("GET", &format!("backups?prefix={prefix}")).output();
        let (xml, tag) = (succeeded(prefix, &output.unwrap()), format!("<{element}>"));
        xml.split(&tag).skip(1).map(|rest| rest.split('<').next().unwrap().to_owned()).collect()
    }

    fn curl(&self, method: &str, path: &str) -> Command {
        let mut curl = Command::new(&self.curl);
        curl.env_clear()
            .args(["-qsS", "--fail-with-body", "--fail-early", "--request", method, "--cacert"])
            .arg(self.ca())
            .args(["--aws-sigv4", &format!("aws:amz:{REGION}:s3")])
            .args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"])
            .args(["--user", &format!("{ID}:{SECRET}"), &format!("https://{ADDRESS}/{path}")]);
        curl
    }
}
