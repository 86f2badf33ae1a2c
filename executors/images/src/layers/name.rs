//! Names of container images, such as `nginx:1.27`.

use crate::reference::remote;
use crate::{Digest, Failure, Remote};
use quorate_executor::{ImageName, is_plain_name};
use std::fmt;

/// A name with Docker's defaults filled in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Name {
    /// Its digest counts only if there is no tag.
    pub(crate) remote: Remote,
    pub(crate) tag: Option<String>,
}

impl Name {
    pub(crate) fn parse(text: &str) -> Result<Self, Failure> {
        Self::checked(text, &ImageName::split(text))
    }

    /// Parses a name whose first part is its registry, even if that has no dot.
    pub(crate) fn with_registry(text: &str) -> Result<Self, Failure> {
        if !text.contains('/') {
            return Err(Failure::Form("has no repository".to_owned()));
        }
        Self::checked(text, &ImageName::split_with_registry(text))
    }

    fn checked(text: &str, name: &ImageName<'_>) -> Result<Self, Failure> {
        let tag = name.tag.unwrap_or(ImageName::DEFAULT_TAG);
        if text.contains("://") || !is_plain_name(tag, 128) {
            return Err(Failure::Form("must be [host/]name[:tag][@sha256:<digest>]".to_owned()));
        }
        let tag = name.digest.is_none().then(|| tag.to_owned());
        let digest = name.digest.map_or_else(|| Digest::of(b"").to_string(), str::to_owned);
        let remote = remote(&format!("{}/{}@{digest}", name.registry, name.repository))?;
        Ok(Self { remote, tag })
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.tag {
            Some(tag) => write!(f, "{}/{}:{tag}", self.remote.registry, self.remote.name),
            None => write!(f, "{}", self.remote),
        }
    }
}
