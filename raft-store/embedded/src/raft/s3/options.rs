//! How S3 is reached.

use super::client::Client;
use super::location::Location;
use crate::Error;
use quorate_seams::Seams;
use rusty_s3::{Bucket, Credentials, UrlStyle};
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
    credentials: Option<Credentials>,
}

impl S3Options {
    /// The URL of the server, or its host for HTTPS. Default: `AWS_ENDPOINT_URL_S3` or `AWS_ENDPOINT_URL`.
    #[must_use]
    pub fn endpoint(self, endpoint: impl Into<String>) -> Self {
        Self { endpoint: Some(endpoint.into()), ..self }
    }

    /// The region of the bucket. Default: `AWS_REGION`, `AWS_DEFAULT_REGION` or `us-east-1`.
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
        Self { credentials: Some(Credentials::new(id, secret)), ..self }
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
        let client = Client {
            bucket: self.bucket(bucket)?,
            credentials: credentials
                .ok_or_else(|| invalid("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"))?,
            ca_file: self.ca_file.clone().or_else(|| variable(&["AWS_CA_BUNDLE"]).map(Into::into)),
            timeout: self.timeout.unwrap_or(DEFAULT_TIMEOUT),
            seams: seams.clone(),
        };
        if client.timeout.is_zero() {
            return Err(invalid("the timeout must be more than 0"));
        }
        Ok(Location { client, key: key.to_owned() })
    }

    fn bucket(&self, name: &str) -> Result<Bucket, Error> {
        let endpoint = self.endpoint.clone();
        let endpoint =
            match endpoint.or_else(|| variable(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"])) {
                Some(url) if url.contains("://") => url,
                Some(host) => format!("https://{host}"),
                None => return Err(invalid("set an endpoint, or AWS_ENDPOINT_URL")),
            };
        let region =
            self.region.clone().or_else(|| variable(&["AWS_REGION", "AWS_DEFAULT_REGION"]));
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

fn credentials_in_variables() -> Option<Credentials> {
    let (id, secret) = (variable(&["AWS_ACCESS_KEY_ID"])?, variable(&["AWS_SECRET_ACCESS_KEY"])?);
    Some(match variable(&["AWS_SESSION_TOKEN"]) {
        Some(token) => Credentials::new_with_token(id, secret, token),
        None => Credentials::new(id, secret),
    })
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
    fn debug_shows_no_credentials() {
        let options = S3Options::default().endpoint("a:sesame@localhost");
        assert!(!format!("{:?}", options.credentials("sesame", "sesame")).contains("sesame"));
    }
}
