//! Image references.

use crate::{Digest, Failure};
use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

/// Where to find a program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reference {
    /// `file:///abs/path`: a file of this node.
    File(PathBuf),
    /// `blob://sha256:…`: content that the cluster stores.
    Blob(Digest),
    /// `oci://registry/name@sha256:…`: an artifact in a registry.
    Registry(Remote),
}

/// An artifact in a registry, identified by the digest of its manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remote {
    /// Host, with a port if it is not the default one.
    pub registry: String,
    /// The repository in the registry.
    pub name: String,
    /// The digest of the manifest.
    pub digest: Digest,
}

impl FromStr for Reference {
    type Err = Failure;

    fn from_str(text: &str) -> Result<Self, Failure> {
        match text.split_once("://") {
            Some(("file", path)) if path.starts_with('/') => Ok(Self::File(path.into())),
            Some(("blob", digest)) => digest.parse().map(Self::Blob).map_err(Failure::Form),
            Some(("oci", rest)) => remote(rest).map(Self::Registry),
            _ => Err(Failure::Form(
                "must be file:///path, blob://sha256:<digest> or oci://host/name@sha256:<digest>"
                    .to_owned(),
            )),
        }
    }
}

/// Parses `host[:port]/name[:tag]@sha256:…`. The tag is ignored, because the digest is more
/// precise.
pub(crate) fn remote(text: &str) -> Result<Remote, Failure> {
    let wrong = |reason: &str| Failure::Form(reason.to_owned());
    let (place, digest) = text.split_once('@').ok_or_else(|| {
        wrong("has no digest: write oci://host/name@sha256:<digest>, since tags can move")
    })?;
    let digest = digest.parse().map_err(Failure::Form)?;
    let (registry, name) = place.split_once('/').ok_or_else(|| wrong("has no repository"))?;
    let name = name.split_once(':').map_or(name, |(name, _tag)| name);
    let host = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | ':' | '[' | ']');
    if registry.is_empty() || !registry.chars().all(host) {
        return Err(wrong("its registry must be a host with an optional port"));
    }
    if !name.split('/').all(is_component) {
        return Err(wrong(
            "its repository must consist of lower-case letters, digits, '.', '_', '-' and '/'",
        ));
    }
    Ok(Remote { registry: registry.to_owned(), name: name.to_owned(), digest })
}

/// Whether this can be part of a repository's name. Such a part cannot change the meaning of the
/// URL that contains it.
fn is_component(part: &str) -> bool {
    let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let allowed = |c: char| plain(c) || matches!(c, '.' | '_' | '-');
    part.starts_with(plain) && part.ends_with(plain) && part.chars().all(allowed)
}

impl fmt::Display for Reference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(f, "file://{}", path.display()),
            Self::Blob(digest) => write!(f, "blob://{digest}"),
            Self::Registry(remote) => write!(f, "oci://{remote}"),
        }
    }
}

impl fmt::Display for Remote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}@{}", self.registry, self.name, self.digest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reference_is_read_as_it_is_written() {
        let digest = Digest::of(b"");
        for text in [
            "file:///opt/web".to_owned(),
            format!("blob://{digest}"),
            format!("oci://127.0.0.1:5000/team/web@{digest}"),
        ] {
            assert_eq!(text.parse::<Reference>().unwrap().to_string(), text);
        }
        let tagged = format!("oci://ghcr.io/team/web:1.2@{digest}").parse::<Reference>().unwrap();
        assert_eq!(tagged.to_string(), format!("oci://ghcr.io/team/web@{digest}"));
    }

    #[test]
    fn an_invalid_reference_is_rejected_with_the_expected_form() {
        let digest = Digest::of(b"");
        for (text, why) in [
            ("", "file:///path"),
            ("web:1", "file:///path"),
            ("file://web", "file:///path"),
            ("docker://web", "file:///path"),
            ("blob://sha256:12", "64 lower-case hex digits"),
            ("oci://host/web", "has no digest"),
            ("oci://host/web:latest", "has no digest"),
            ("oci://host/web@latest", "64 lower-case hex digits"),
            (&format!("oci://web@{digest}"), "no repository"),
            (&format!("oci:///web@{digest}"), "registry"),
            (&format!("oci://user@host/web@{digest}"), "64 lower-case hex digits"),
            (&format!("oci://host/../web@{digest}"), "repository"),
            (&format!("oci://host/web?x=1@{digest}"), "repository"),
        ] {
            let refused = text.parse::<Reference>().unwrap_err().to_string();
            assert!(refused.contains(why), "{text}: {refused}");
        }
    }
}
