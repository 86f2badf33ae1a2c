//! How S3 is reached.

use super::client::Access;
use super::credentials::{S3Credentials, Source};
use super::location::Location;
use crate::Error;
use hyper::header::{HeaderName, HeaderValue};
use quorate_seams::Seams;
use rusty_s3::{Bucket, UrlStyle};
use std::collections::BTreeMap;
use std::error::Error as StdError;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(120);

/// How S3 is reached. What is not set comes from the variables that the tools of AWS read.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct S3Options {
    endpoint: Option<String>,
    region: Option<String>,
    ca_file: Option<PathBuf>,
    virtual_hosted: bool,
    timeout: Option<Duration>,
    credentials: Option<Source>,
    upload_headers: BTreeMap<String, String>,
}

impl S3Options {
    /// The URL of the server, or its host for HTTPS. Default: `AWS_ENDPOINT_URL_S3` or `AWS_ENDPOINT_URL`.
    #[must_use]
    pub fn endpoint(self, endpoint: impl Into<String>) -> Self {
        Self { endpoint: Some(endpoint.into()), ..self }
    }

    /// The region of the bucket. Default: the one in an endpoint such as `s3.REGION.amazonaws.com`, and otherwise
    /// `AWS_REGION`, `AWS_DEFAULT_REGION` or `us-east-1`.
    #[must_use]
    pub fn region(self, region: impl Into<String>) -> Self {
        Self { region: Some(region.into()), ..self }
    }

    /// A PEM file with the CAs to trust. Default: `AWS_CA_BUNDLE`, or those of this machine.
    #[must_use]
    pub fn ca_file(self, file: impl Into<PathBuf>) -> Self {
        Self { ca_file: Some(file.into()), ..self }
    }

    /// Whether the bucket is named in the host of requests. Default: it is named in their path.
    #[must_use]
    pub fn virtual_hosted(self, virtual_hosted: bool) -> Self {
        Self { virtual_hosted, ..self }
    }

    /// How long a request, an upload or a download may make no progress. Default: two minutes.
    #[must_use]
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout: Some(timeout), ..self }
    }

    /// The access key. Default: `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`, with `AWS_SESSION_TOKEN` if that is set.
    #[must_use]
    pub fn credentials(self, id: impl Into<String>, secret: impl Into<String>) -> Self {
        Self { credentials: Some(Source::Fixed(S3Credentials::new(id, secret))), ..self }
    }

    /// Gets the credentials from a callback, in place of [`credentials`](Self::credentials), so that temporary ones can be
    /// renewed. It is called before each listing, download or deletion, and before each part of an upload: let it cache them
    /// until shortly before they expire. If it fails or exceeds the [`timeout`](Self::timeout), so does the request.
    #[must_use]
    pub fn credentials_from<F, E>(self, callback: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<S3Credentials, E>> + Send + 'static,
        E: Into<Box<dyn StdError + Send + Sync>> + 'static,
    {
        Self { credentials: Some(Source::callback(callback)), ..self }
    }

    /// Adds a header to the request that begins an upload, such as `x-amz-server-side-encryption`, which the policies of some
    /// buckets demand.
    #[must_use]
    pub fn upload_header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.upload_headers.insert(name.into().to_ascii_lowercase(), value.into());
        self
    }

    /// Downloads the object at `url` into `dir`, and returns its path.
    #[doc(hidden)]
    pub async fn download(&self, url: &str, dir: &Path, seams: &Seams) -> Result<PathBuf, Error> {
        self.locate(url, seams)?.download(dir).await
    }

    /// Checks the options and a URL, without a request.
    pub(in crate::raft) fn locate(&self, url: &str, seams: &Seams) -> Result<Location, Error> {
        let (bucket, key) = parse(url)?;
        let credentials = self.credentials.clone().or_else(credentials_in_variables);
        let access = Access {
            bucket: self.bucket(bucket)?,
            credentials: credentials
                .ok_or_else(|| invalid("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"))?,
            ca_file: self.ca_file.clone().or_else(|| variable(&["AWS_CA_BUNDLE"]).map(Into::into)),
            timeout: self.timeout.unwrap_or(DEFAULT_TIMEOUT),
            seams: seams.clone(),
        };
        if access.timeout.is_zero() {
            return Err(invalid("the timeout must be more than 0"));
        }
        if access.bucket.base_url().scheme() == "https" {
            quorate_tls::provider().map_err(|error| invalid(error.to_string()))?;
        }
        for (name, value) in &self.upload_headers {
            if HeaderName::try_from(name).is_err() || HeaderValue::try_from(value).is_err() {
                return Err(invalid(format!("the header {name:?} or its value is invalid")));
            }
        }
        Ok(Location { access, key: key.to_owned(), upload_headers: self.upload_headers.clone() })
    }

    fn bucket(&self, name: &str) -> Result<Bucket, Error> {
        let endpoint = self.endpoint.clone();
        let endpoint =
            match endpoint.or_else(|| variable(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"])) {
                Some(url) if url.contains("://") => url,
                Some(host) => format!("https://{host}"),
                None => return Err(invalid("set an endpoint, or AWS_ENDPOINT_URL")),
            };
        // Amazon accepts no other region at a regional endpoint, and the variables may name that of this machine.
        let region = self.region.clone().or_else(|| region_of(&endpoint));
        let region = region.or_else(|| variable(&["AWS_REGION", "AWS_DEFAULT_REGION"]));
        let style = if self.virtual_hosted { UrlStyle::VirtualHost } else { UrlStyle::Path };
        let endpoint = endpoint.parse().map_err(|error| invalid(format!("endpoint: {error}")))?;
        Bucket::new(endpoint, style, name.to_owned(), region.unwrap_or_else(|| "us-east-1".into()))
            .map_err(|error| invalid(format!("endpoint: {error}")))
    }
}

/// Without the credentials, which some also write into the endpoint.
impl fmt::Debug for S3Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("S3Options").field("region", &self.region).finish_non_exhaustive()
    }
}

/// The bucket and the key.
fn parse(url: &str) -> Result<(&str, &str), Error> {
    let path = url.strip_prefix("s3://").unwrap_or_default();
    let (bucket, key) = path.split_once('/').unwrap_or((path, ""));
    let is_name = bucket.chars().all(|it| it.is_ascii_alphanumeric() || "-._".contains(it));
    // These would lead to another folder, or even another bucket.
    let is_odd = path.split_terminator('/').any(|part| matches!(part, "" | "." | ".."));
    match bucket.is_empty() || !is_name || is_odd {
        true => Err(invalid("expected a URL such as s3://BUCKET/FOLDER")),
        false => Ok((bucket, key)),
    }
}

/// The region in a URL of Amazon's S3, whose host is like `s3.REGION.amazonaws.com`, `s3-REGION.amazonaws.com` or
/// `bucket.vpce-1.s3.REGION.vpce.amazonaws.com`.
fn region_of(endpoint: &str) -> Option<String> {
    let host = endpoint.parse::<hyper::Uri>().ok()?.host()?.to_ascii_lowercase();
    let host = host.trim_end_matches('.').trim_end_matches(".cn").strip_suffix(".amazonaws.com")?;
    let label = host.trim_end_matches(".vpce").rsplit('.').next()?;
    let region = label.trim_start_matches("s3-").trim_start_matches("fips-");
    let is_s3 = host.split('.').any(|label| label == "s3" || label.starts_with("s3-"));
    let is_region =
        region.split('-').count() >= 3 && region.ends_with(|it: char| it.is_ascii_digit());
    (is_s3 && is_region).then(|| region.to_owned())
}

fn credentials_in_variables() -> Option<Source> {
    let id = variable(&["AWS_ACCESS_KEY_ID"])?;
    let credentials = S3Credentials::new(id, variable(&["AWS_SECRET_ACCESS_KEY"])?);
    Some(Source::Fixed(match variable(&["AWS_SESSION_TOKEN"]) {
        Some(token) => credentials.session_token(token),
        None => credentials,
    }))
}

/// The first that is not empty.
fn variable(names: &[&str]) -> Option<String> {
    let values = names.iter().filter_map(|name| std::env::var(name).ok());
    values.map(|value| value.trim().to_owned()).find(|value| !value.is_empty())
}

fn invalid(reason: impl Into<String>) -> Error {
    Error::Setting { field: "s3", reason: reason.into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_stays_in_its_bucket() {
        for (url, key) in [("s3://b", ""), ("s3://b/", ""), ("s3://b/c d/e/", "c d/e/")] {
            assert_eq!(parse(url).unwrap(), ("b", key));
        }
        for url in ["b/c", "s3://", "s3:///c", "s3://b/../c", "s3://b//c", "s3://id:secret@b/c"] {
            assert!(parse(url).is_err(), "{url}");
        }
    }

    #[test]
    fn the_bucket_is_in_the_path_or_in_the_host() {
        let base = |options: &S3Options| options.bucket("b").unwrap().base_url().to_string();
        let options = S3Options::default().endpoint("localhost:9000");
        assert_eq!(base(&options), "https://localhost:9000/b/");
        assert_eq!(base(&options.virtual_hosted(true)), "https://b.localhost:9000/");
    }

    #[test]
    fn the_region_is_that_of_amazons_endpoint_unless_it_is_set() {
        let region = |options: &S3Options| options.bucket("b").unwrap().region().to_owned();
        for (endpoint, expected) in [
            ("s3.eu-west-1.amazonaws.com", "eu-west-1"),
            ("https://S3.dualstack.eu-west-2.amazonaws.com:443/", "eu-west-2"),
            ("s3-us-gov-west-1.amazonaws.com", "us-gov-west-1"),
            ("s3.cn-north-1.amazonaws.com.cn", "cn-north-1"),
            ("bucket.vpce-1a2b-3c.s3.ap-south-1.vpce.amazonaws.com", "ap-south-1"),
        ] {
            let options = S3Options::default().endpoint(endpoint);
            assert_eq!(region(&options), expected);
            assert_eq!(region(&options.region("chosen")), "chosen");
        }
        for host in ["s3.amazonaws.com", "s3-external-1.amazonaws.com", "s3.eu-west-1.example.com"]
        {
            assert_eq!(region_of(&format!("https://{host}")), None);
        }
    }

    #[test]
    fn debug_shows_no_credentials() {
        let options = S3Options::default().endpoint("a:sesame@localhost");
        assert!(!format!("{:?}", options.credentials("sesame", "sesame")).contains("sesame"));
    }
}
