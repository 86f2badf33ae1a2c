//! The request line and the headers, parsed.

use super::query::Query;
use crate::protocol::field_selector::FieldSelector;
use crate::protocol::gzip;
use crate::protocol::leader::NoLeader;
use crate::protocol::media::{self, Accepted};
use crate::protocol::response::Failure;
use hyper::Method;
use hyper::header::{IF_NONE_MATCH, USER_AGENT};
use hyper::http::request::Parts;
use quorate_resources::{FieldError, FieldReason, GroupKind};

/// What to do with unknown fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Validation {
    Ignore,
    Warn,
    Strict,
}

/// What a request says before its body.
#[derive(Clone, Debug)]
pub(crate) struct Head {
    pub(crate) method: Method,
    pub(crate) path: String,
    pub(crate) query: Query,
    pub(crate) accepted: Accepted,
    pub(crate) media_type: String,
    user_agent: String,
    /// Whether to compress a large response.
    pub(crate) accepts_gzip: bool,
    /// The entity tag of the client's copy of a document.
    pub(crate) cached: Option<u64>,
    /// Set if the store has no leader.
    no_leader: Option<NoLeader>,
}

impl Head {
    pub(crate) fn parse(parts: &Parts) -> Result<Self, Failure> {
        let agent = parts.headers.get(USER_AGENT).and_then(|value| value.to_str().ok());
        let tag = parts.headers.get(IF_NONE_MATCH).and_then(|value| value.to_str().ok());
        let accepted = if parts.uri.path() == "/statusz" {
            media::accepted_as_status(&parts.headers)
        } else {
            media::accepted(&parts.headers).ok_or(Failure::NotAcceptable)?
        };
        Ok(Self {
            cached: tag.and_then(|tag| u64::from_str_radix(tag.trim_matches('"'), 16).ok()),
            query: Query::parse(parts.uri.query().unwrap_or_default()),
            path: parts.uri.path().to_owned(),
            accepted,
            media_type: media::content_type(&parts.headers),
            user_agent: agent.unwrap_or_default().to_owned(),
            // A HEAD request is handled like GET; its response body is removed when it is sent.
            method: if parts.method == Method::HEAD { Method::GET } else { parts.method.clone() },
            accepts_gzip: gzip::wanted(&parts.method, &parts.headers),
            no_leader: parts.extensions.get().copied(),
        })
    }

    /// A copy for requests that are kept for long and no longer need their path.
    pub(crate) fn without_path(&self) -> Self {
        Self { path: String::new(), ..self.clone() }
    }

    /// Refuses a request for changes if this server does not learn of any.
    pub(crate) fn require_leader(&self) -> Result<(), Failure> {
        self.no_leader.map_or(Ok(()), |no_leader| Err(no_leader.into()))
    }

    /// The fields by which the request selects objects.
    pub(crate) fn fields(&self) -> FieldSelector {
        FieldSelector::new(self.query.text("fieldSelector").unwrap_or_default())
    }

    /// The error for a parameter that does not go with the others.
    pub(crate) fn forbidden(&self, name: &str, message: &str) -> Failure {
        self.invalid(FieldError::new(name, FieldReason::Forbidden, message))
    }

    /// The error for a parameter that has none of its values.
    pub(crate) fn unsupported(&self, name: &str, text: &str, supported: &[&str]) -> Failure {
        let message = format!("{text:?}: supported values: \"{}\"", supported.join("\", \""));
        self.invalid(FieldError::new(name, FieldReason::NotSupported, message))
    }

    /// Kubernetes validates the parameters of a request as an object.
    pub(crate) fn invalid(&self, cause: FieldError) -> Failure {
        let options = match self.method {
            Method::POST => "CreateOptions",
            Method::PUT => "UpdateOptions",
            Method::PATCH => "PatchOptions",
            Method::DELETE => "DeleteOptions",
            _ => "ListOptions",
        };
        Failure::invalid(GroupKind::new("meta.k8s.io", options), "", cause)
    }

    pub(crate) fn dry_run(&self) -> Result<bool, Failure> {
        let mut asked = self.query.all("dryRun").filter(|text| !text.is_empty());
        match asked.find(|text| *text != "All") {
            Some(text) => Err(self.unsupported("dryRun", text, &["All"])),
            None => Ok(self.query.text("dryRun").is_some()),
        }
    }

    pub(crate) fn validation(&self) -> Result<Validation, Failure> {
        match self.query.text("fieldValidation") {
            None | Some("Warn") => Ok(Validation::Warn),
            Some("Ignore") => Ok(Validation::Ignore),
            Some("Strict") => Ok(Validation::Strict),
            Some(text) => {
                Err(self.unsupported("fieldValidation", text, &["Ignore", "Strict", "Warn"]))
            }
        }
    }

    /// The owner of the fields that the request writes: the field manager, or else the name of the client program.
    pub(crate) fn manager(&self) -> String {
        let program = self.user_agent.split('/').next().unwrap_or_default();
        let name = self.query.text("fieldManager").unwrap_or(program);
        if name.is_empty() { "unknown".to_owned() } else { name.chars().take(128).collect() }
    }
}
