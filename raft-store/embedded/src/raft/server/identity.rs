//! `server.json`, and the certificate that a server issues to itself from the authorities in it.

use super::incarnation::Incarnation;
use crate::layout::FORMAT;
use crate::{Error, MemberSettings};
use quorate_member::net::{ClientTls, PeerAuthority, PlaintextFallback, ServerTls, TlsError, Url};
use quorate_member::{PeerSockets, Platform};
use quorate_seams::WallTime;
use quorate_types::{ClusterId, MemberId};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

/// How long a certificate is valid, and the age at which an authority is replaced.
const YEAR: Duration = Duration::from_secs(365 * 86_400);
/// A certificate is renewed when the clock differs this much from the time of its issue.
const RENEW_AFTER: Duration = Duration::from_secs(30 * 86_400);
/// The start of 2026. A clock that shows an earlier time has not been set.
pub(super) const EARLIEST: Duration = Duration::from_secs(1_767_225_600);

/// The content of `server.json`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ServerIdentity {
    pub(super) format: u32,
    pub(super) name: String,
    pub(super) member: MemberId,
    /// `None` until a server that joins has been admitted.
    pub(super) cluster: Option<ClusterId>,
    /// Whether it was added to a cluster, and so must never form one.
    pub(super) joined: bool,
    /// Whether its member has been ready.
    pub(super) formed: bool,
    /// Whether members of its cluster may still be without TLS.
    pub(super) plaintext: bool,
    pub(super) authorities: Authorities,
    #[serde(default)]
    pub(super) incarnation: Incarnation,
}

impl ServerIdentity {
    pub(super) fn new(name: String, member: MemberId) -> Self {
        Self { format: FORMAT, name, member, ..Self::default() }
    }

    pub(super) fn read(settings: &MemberSettings) -> Result<Option<Self>, Error> {
        let file = settings.layout.mirrored_server_file();
        settings.seams.disk.exists(&file.path).then(|| file.read(&settings.seams)).transpose()
    }

    pub(super) fn write(&self, settings: &MemberSettings) -> Result<(), Error> {
        settings.layout.mirrored_server_file().write(&settings.seams, self)
    }
}

/// The trusted authorities, oldest first. There are several while one replaces another.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Authorities {
    /// The generation that signs certificates.
    pub(super) signing: u64,
    trusted: Vec<Authority>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Authority {
    generation: u64,
    /// In seconds since the Unix epoch.
    created: u64,
    certificate: String,
    key: String,
}

/// Leaves out the key.
impl fmt::Debug for Authority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Authority({})", self.generation)
    }
}

impl Authorities {
    /// Adds a generation. The first one signs at once.
    pub(super) fn add(&mut self, now: WallTime) -> Result<(), Error> {
        self.add_on(None, now)
    }

    /// The same, in a simulation if there is a platform.
    pub(super) fn add_on(
        &mut self,
        platform: Option<&dyn Platform>,
        now: WallTime,
    ) -> Result<(), Error> {
        let generated = platform.map_or_else(PeerAuthority::generate, Platform::authority);
        let PeerAuthority { certificate, key, .. } = generated.map_err(unusable)?;
        let (generation, created) = (self.newest() + 1, now.0.max(EARLIEST).as_secs());
        self.trusted.push(Authority { generation, created, certificate, key });
        self.signing = self.signing.max(1);
        Ok(())
    }

    /// The newest generation; 0 if there is none.
    pub(super) fn newest(&self) -> u64 {
        self.trusted.last().map_or(0, |authority| authority.generation)
    }

    #[cfg(test)]
    pub(super) fn generations(&self) -> Vec<u64> {
        self.trusted.iter().map(|authority| authority.generation).collect()
    }

    /// Whether the only authority is old enough to be replaced. One from a clock that was far ahead is replaced, too,
    /// because it would not grow old until then.
    pub(super) fn is_due(&self, now: WallTime) -> bool {
        let [only] = &self.trusted[..] else { return false };
        now.0 >= EARLIEST && now.0.abs_diff(Duration::from_secs(only.created)) > YEAR
    }

    pub(super) fn keep_only_newest(&mut self) {
        self.trusted.drain(..self.trusted.len().saturating_sub(1));
    }

    fn issue(&self, now: WallTime) -> Result<(ServerTls, ClientTls), Error> {
        let signer = self.trusted.iter().find(|it| it.generation == self.signing);
        let signer = signer.ok_or_else(|| unusable(TlsError::Config("no authority".to_owned())))?;
        let trusted: String = self.trusted.iter().map(|it| it.certificate.as_str()).collect();
        let expires = WallTime(now.0.max(EARLIEST) + YEAR);
        PeerAuthority::from_pem(&signer.certificate, &signer.key)
            .issue(&trusted, expires)
            .map_err(unusable)
    }
}

fn unusable(error: TlsError) -> Error {
    Error::Setting { field: "advertise", reason: format!("peer certificate: {error}") }
}

/// A server's identity, and the TLS of its member.
#[derive(Debug)]
pub(super) struct Credentials {
    pub(super) identity: ServerIdentity,
    server: ServerTls,
    client: ClientTls,
    fallback: PlaintextFallback,
    issued: WallTime,
}

impl Credentials {
    pub(super) fn issue(identity: ServerIdentity, now: WallTime) -> Result<Self, Error> {
        let (server, client) = identity.authorities.issue(now)?;
        let fallback = PlaintextFallback::new(identity.plaintext);
        Ok(Self { identity, server, client, fallback, issued: now })
    }

    pub(super) fn sockets(&self, listen: Url) -> PeerSockets {
        let server = self.server.clone().with_fallback(self.fallback.clone());
        let client = self.client.clone().with_fallback(self.fallback.clone());
        PeerSockets::new(vec![listen], Some(server), Some(client))
    }

    /// Saves an identity and uses it from now on, with a new certificate if the authorities have changed or the
    /// present one is old. Returns whether there is a new one.
    pub(super) fn update(
        &mut self,
        identity: ServerIdentity,
        settings: &MemberSettings,
    ) -> Result<bool, Error> {
        let now = settings.seams.clock.wall();
        let is_due = identity.authorities != self.identity.authorities
            || now.0.abs_diff(self.issued.0) > RENEW_AFTER;
        let renewed = is_due.then(|| identity.authorities.issue(now)).transpose()?;
        if identity != self.identity {
            identity.write(settings)?;
        }
        if let Some((server, client)) = renewed {
            self.server.replace(&server);
            self.client.replace(&client);
            self.issued = now;
        }
        if self.identity.plaintext && !identity.plaintext {
            self.fallback.disable();
            tracing::info!("all members use TLS: plain text is refused from now on");
        }
        self.identity = identity;
        Ok(is_due)
    }
}
