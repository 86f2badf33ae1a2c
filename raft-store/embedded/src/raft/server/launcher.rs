//! Starts the member of a server: of the first one, of one that joins, or of one that has run before in any form.

use super::admission::{JoinRequest, JoinResponse};
use super::identity::{Credentials, ServerIdentity};
use super::incarnation::{ServerClient, Survey};
use super::{AdvertisedAddress, Inner, Server, founding};
use crate::raft::grow;
use crate::raft::peer_member::PeerMember;
use crate::raft::restore_record::RestoreRecord;
use crate::{Error, MemberLauncher, MemberSettings, Peers, RunningMember, VoterPolicy};
use async_trait::async_trait;
use quorate_member::{MemberOptions, owner};
use quorate_seams::sync::Mutex;
use quorate_seams::timeout;
use quorate_types::name::check_dns_subdomain;
use quorate_types::{ClusterId, MemberId, Revision};
use serde_json::{Value, json};
use std::fmt;
use std::net::IpAddr;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::net::lookup_host;
use tokio::sync::{Notify, watch};

/// How long a server that was admitted waits for the leader's first call.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(20);
/// How often it calls the server that has admitted it, and the pause in between.
const CALLS: usize = 5;
const CALL_PAUSE: Duration = Duration::from_secs(1);

/// The way to a server of the cluster that this one joins.
#[async_trait]
pub trait JoinClient: Send + Sync + fmt::Debug {
    /// The secret of the token.
    fn secret(&self) -> &str;
    /// The URLs of the servers.
    fn urls(&self) -> &[String] {
        &[]
    }
    /// Sends a request for [`Server::admit`], and returns its answer.
    async fn send(&self, request: Value)
    -> Result<Value, Box<dyn std::error::Error + Send + Sync>>;
}

/// How a server is configured.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ServerSettings {
    /// Where other machines reach it.
    pub address: AdvertisedAddress,
    /// Its name; by default the one that it had, or one that follows from the address.
    pub name: Option<String>,
    /// The name of its machine, which it prefers to a name that follows from an IP address.
    pub host_name: Option<String>,
    /// The cluster that it joins at its first start.
    pub join: Option<Arc<dyn JoinClient>>,
    /// The secret of the token for any number of servers, if the cluster has none yet; by default a random one. It has to
    /// begin with [`SERVER_TOKEN_PREFIX`](crate::SERVER_TOKEN_PREFIX).
    pub first_token: Option<String>,
    /// The peers that it had so far, while its cluster changes over.
    pub peers: Option<Peers>,
    /// Without it, the server does not notice other incarnations of its cluster.
    pub client: Option<Arc<dyn ServerClient>>,
    /// Servers beyond its count stand by as learners, and replace silent voters. Without it, every server votes until it
    /// is removed.
    pub voters: Option<VoterPolicy>,
}

impl ServerSettings {
    /// The first server of a cluster, or one that has run before.
    #[must_use]
    pub fn new(address: AdvertisedAddress) -> Self {
        Self {
            address,
            name: None,
            host_name: None,
            join: None,
            first_token: None,
            peers: None,
            client: None,
            voters: None,
        }
    }
}

/// A launcher of which this process runs one member, which other servers can join.
#[derive(Debug)]
pub struct ServerLauncher {
    pub(super) own: ServerSettings,
    pub(super) settings: MemberSettings,
    server: OnceLock<Server>,
    /// Read when the member starts. It is later than the incarnation, which begins with a new directory.
    restore: OnceLock<RestoreRecord>,
}

impl ServerLauncher {
    /// Checks the settings. Nothing is read or written yet.
    pub fn new(mut own: ServerSettings, settings: MemberSettings) -> Result<Self, Error> {
        own.voters.iter().try_for_each(VoterPolicy::check)?;
        if let Some(peers) = &own.peers {
            if !peers.allows_plaintext() {
                let reason = "cannot have certificates of their own beside those that `advertise` issues: to change \
                              over, first restart each server with `Peers::plaintext` added";
                return Err(Error::Setting { field: "peers", reason: reason.to_owned() });
            }
            own.name.get_or_insert_with(|| peers.own.clone());
            // The others know it by this port.
            if let port @ 1.. = peers.address()?.port() {
                own.address.peer_port = port;
            }
        }
        if let Some(name) = &own.name {
            let invalid =
                |error| Error::Setting { field: "name", reason: format!("{name:?}: {error}") };
            check_dns_subdomain(name).map_err(invalid)?;
        }
        Ok(Self { own, settings, server: OnceLock::new(), restore: OnceLock::new() })
    }

    pub(super) fn unusable<T>(&self, reason: impl Into<String>) -> Result<T, Error> {
        Err(Error::Layout { path: self.settings.layout.root().into(), reason: reason.into() })
    }

    /// The cluster and the id of the member in the directory, if one has run there.
    pub(super) fn owner(&self) -> Result<Option<(ClusterId, MemberId)>, Error> {
        let found = owner(&self.settings.seams.disk, &self.settings.layout.only_member());
        found.or_else(|error| self.unusable(error.to_string()))
    }

    fn name(&self) -> String {
        self.own.name.clone().unwrap_or_else(|| self.default_name())
    }

    fn default_name(&self) -> String {
        let address = &self.own.address;
        let of_address = address.default_name();
        // Such a node has pods and volumes under that name.
        let node = self.settings.layout.nodes().join(&of_address);
        let may_share_machine =
            address.is_loopback() || address.api_socket().port() != AdvertisedAddress::DEFAULT_PORT;
        let is_dns_name = address.host().parse::<IpAddr>().is_err();
        if is_dns_name || may_share_machine || self.settings.seams.disk.exists(&node) {
            return of_address;
        }
        let is_usable =
            |name: &String| check_dns_subdomain(name).is_ok() && !name.starts_with("localhost");
        self.own.host_name.clone().filter(is_usable).unwrap_or(of_address)
    }

    pub(super) fn random_ids(&self) -> (ClusterId, MemberId) {
        let random = &self.settings.seams.random;
        (ClusterId(random.next_u64()), MemberId(random.next_u64().max(2)))
    }

    pub(super) fn survey<'a>(&'a self, identity: &'a ServerIdentity) -> Survey<'a> {
        let (client, clock) = (self.own.client.as_deref(), &*self.settings.seams.clock);
        Survey { identity, url: self.own.address.api_url(), client, clock }
    }

    /// The identity in the directory, or a new one. A server that joins has none with a cluster yet.
    async fn identity(&self) -> Result<ServerIdentity, Error> {
        let owner = self.owner()?;
        if let Some(mut identity) = ServerIdentity::read(&self.settings)? {
            if self.has_to_ask(&identity) || identity.incarnation.is_new {
                // Its node has pods and volumes under the name that it had.
                let node = self.settings.layout.nodes().join(&identity.name).join("journal");
                let is_kept = identity.incarnation.is_new || self.settings.seams.disk.exists(&node);
                if self.own.name.is_some() || identity.name.is_empty() || !is_kept {
                    identity.name = self.name();
                }
            } else if self.own.name.as_ref().is_some_and(|name| *name != identity.name) {
                return self.unusable(format!(
                    "belongs to the server {:?}: keep that name, or join as a new server with an empty directory",
                    identity.name
                ));
            } else if identity.formed && owner.is_none() {
                return self.unusable(
                    "has no data of its member any more: mount its disk; or remove the member if it is listed, delete \
                     server.json and join again; or, if no other server is left, restore a backup with --in-place",
                );
            }
            return Ok(identity);
        }
        if owner.is_none() && self.own.join.is_none() {
            founding::check(&self.own.address, &self.settings).await?;
        }
        let (cluster, member) = owner.unwrap_or_else(|| self.random_ids());
        let mut identity = ServerIdentity::new(self.name(), member);
        if owner.is_some() || self.own.join.is_none() {
            identity.cluster = Some(cluster);
            identity.plaintext = owner.is_some() && self.own.peers.is_some();
            let MemberSettings { platform, seams, .. } = &self.settings;
            identity.authorities.add_on(platform.as_deref(), seams.clock.wall())?;
        }
        Ok(identity)
    }

    /// Until its member has been ready, a server that joins asks again: its name or address may have been wrong.
    fn has_to_ask(&self, identity: &ServerIdentity) -> bool {
        identity.cluster.is_none() || identity.joined && !identity.formed && self.own.join.is_some()
    }

    /// Asks a server to admit this one, and saves the identity in the directory of `into`.
    pub(super) async fn join(
        &self,
        identity: &mut ServerIdentity,
        into: &MemberSettings,
    ) -> Result<(), Error> {
        let Some(client) = &self.own.join else {
            return self.unusable(
                "belongs to a server that has begun to join a cluster: join again, or empty it",
            );
        };
        // If the answer is lost, the next start asks for the same member.
        identity.write(into)?;
        let address = &self.own.address;
        let request = JoinRequest {
            token: client.secret().to_owned(),
            name: identity.name.clone(),
            member: identity.member,
            peer_url: address.peer_url(),
            api_url: address.api_url(),
            is_loopback: address.is_loopback(),
            machines: self.settings.machines.versions(),
        };
        let answer = client.send(json!(request)).await.map_err(Error::Join)?;
        let answer = JoinResponse::decode(&answer)?;
        // A custom platform, such as the simulation, does not reach its peers through sockets.
        if self.settings.platform.is_none() {
            self.check_reaches(&answer.peer_url, client.urls()).await?;
        }
        (identity.cluster, identity.authorities) = (Some(answer.cluster), answer.authorities);
        (identity.joined, identity.incarnation.revision) = (true, answer.revision);
        identity.write(into)
    }

    pub(super) fn options(&self, cluster: ClusterId, id: MemberId) -> MemberOptions {
        let (dir, listen) = (self.settings.layout.only_member(), self.own.address.peer_socket());
        let options = MemberOptions::new(cluster, id, dir, listen);
        self.settings.platform.iter().fold(options, MemberOptions::platform)
    }

    /// Fails if the server that has answered at one of the `asked` URLs advertises an address that this one cannot use.
    async fn check_reaches(&self, peer_url: &str, asked: &[String]) -> Result<(), Error> {
        let (clock, peer) = (&*self.settings.seams.clock, peer_url.trim_start_matches("https://"));
        let mut cause = "no answer".to_owned();
        let calls = async {
            for _ in 0..CALLS {
                let call =
                    async { quorate_http::dial_any(lookup_host(peer).await?.collect()).await };
                let Err(error) = call.await else { return true };
                cause = error.to_string();
                clock.sleep(CALL_PAUSE).await;
            }
            false
        };
        if timeout(clock, CONTACT_TIMEOUT, calls).await == Some(true) {
            return Ok(());
        }
        let host = match asked {
            [url] => url.trim().trim_start_matches("https://").trim_end_matches('/'),
            _ => "HOST",
        };
        let reason = format!(
            "the server that has answered advertises {peer}, which this machine does not reach ({cause}). Check \
             that no firewall blocks the port, and that the name resolves. If that is another of its network cards, \
             restart it with `--advertise {host}`. Then start this server again"
        );
        Err(Error::Join(reason.into()))
    }

    /// Fails if no leader calls a member that has just been admitted.
    async fn check_reached(&self, member: &PeerMember) -> Result<(), Error> {
        let mut status = member.store().status_watch();
        let called = async { status.wait_for(|status| status.leader.is_some()).await.is_ok() };
        if timeout(&*self.settings.seams.clock, CONTACT_TIMEOUT, called).await == Some(true) {
            return Ok(());
        }
        let reason = format!(
            "this server was admitted, but the others do not reach it at {}: check that they resolve the name, \
             and that no firewall blocks the port",
            self.own.address.peer_url()
        );
        Err(Error::Join(reason.into()))
    }

    /// Makes a directory that had no `server.json` that of a server, unless this would cut it off from its peers.
    fn check_changeover(
        &self,
        member: &PeerMember,
        identity: &ServerIdentity,
    ) -> Result<(), Error> {
        if member.member.member.members().len() > 1 && !identity.plaintext {
            return self.unusable(
                "belongs to a cluster that was formed with `peers`: keep that call beside `advertise` until all \
                 servers have changed over. If it has lost its server.json instead, restore that or replace the server",
            );
        }
        identity.write(&self.settings)
    }
}

#[quorate_macros::async_impl]
impl MemberLauncher for ServerLauncher {
    async fn settle(&self) -> Result<(), Error> {
        grow::convert(&self.settings, self.own.join.is_some()).await?;
        self.settings.layout.prepare(&self.settings.seams)?;
        let mut identity = self.identity().await?;
        if self.has_to_ask(&identity) {
            self.join(&mut identity, &self.settings).await?;
        }
        let join = self.own.join.as_deref().map(JoinClient::urls).unwrap_or_default();
        let later = self.survey(&identity).before_start(join).await?;
        if let Some(url) = later {
            identity = self.rejoin(identity, url).await?;
        }
        let server = Server(Arc::new(Inner {
            name: identity.name.clone(),
            address: self.own.address.clone(),
            settings: self.settings.clone(),
            credentials: Mutex::new(Credentials::issue(
                identity,
                self.settings.seams.clock.wall(),
            )?),
            urls: watch::Sender::default(),
            token: watch::Sender::default(),
            first_token: self.own.first_token.clone(),
            wake: Notify::new(),
            client: self.own.client.clone(),
            superseded_by: watch::Sender::default(),
            voters: self.own.voters,
            is_standby: false.into(),
        }));
        // The cell is empty, because this function is called once.
        let _ = self.server.set(server);
        Ok(())
    }

    fn ids(&self) -> Vec<MemberId> {
        Vec::from_iter(self.server.get().map(|server| server.0.credentials.lock().identity.member))
    }

    async fn start(&self, id: MemberId) -> Result<Arc<dyn RunningMember>, Error> {
        let unknown = || Error::Member {
            member: id,
            reason: "is not part of this process".to_owned(),
            source: None,
        };
        let (server, address) = (self.server.get().ok_or_else(unknown)?, &self.own.address);
        let listen = format!("https://{}", address.peer_socket()).parse().map_err(|_| unknown())?;
        let (identity, sockets) = {
            let credentials = server.0.credentials.lock();
            (credentials.identity.clone(), credentials.sockets(listen))
        };
        let mut options = self.options(identity.cluster.ok_or_else(unknown)?, id);
        options = if identity.joined {
            options.join()
        } else {
            options.peers([(id, address.peer_url())].into())
        };
        options.sockets = Some(sockets);
        if let Some(peers) = self.own.peers.as_ref().filter(|_| identity.plaintext) {
            options.addresses = peers.urls(id);
        }
        let is_saved = self.settings.seams.disk.exists(&self.settings.layout.server_file());
        let mut member =
            PeerMember::start(&identity.name, Some(address.peer_url()), options, &self.settings)
                .await?;
        member.client_urls = vec![address.api_url()];
        let checked = match (is_saved, identity.joined && !identity.formed) {
            (false, _) => self.check_changeover(&member, &identity),
            (true, true) => self.check_reached(&member).await,
            // A stored directory may lack the copy, or have an outdated one.
            (true, false) => {
                self.settings.layout.mirrored_server_file().update_copy(&self.settings.seams)
            }
        };
        if checked.is_err() {
            member.kill().await;
        }
        checked?;
        let member = member.of_server(server);
        if let Some(record) = RestoreRecord::of_started(&member, &self.settings).await? {
            self.restore.get_or_init(|| record);
        }
        Ok(Arc::new(member))
    }

    async fn restore(&self, backup: &Path) -> Result<(), Error> {
        self.settings.layout.check_empty(&self.settings.seams)?;
        self.begin_from_backup(backup).await
    }

    async fn restore_in_place(&self, backup: &Path) -> Result<(), Error> {
        self.begin_from_backup(backup).await
    }

    async fn force_new_cluster(&self) -> Result<(), Error> {
        self.begin_from_member().await
    }

    fn peer_scheme(&self) -> Option<&'static str> {
        Some("https://")
    }

    fn voter_policy(&self) -> Option<VoterPolicy> {
        self.own.voters
    }

    fn name_and_host(&self) -> Option<(String, String)> {
        Some((self.server.get()?.0.name.clone(), self.own.address.host().to_owned()))
    }

    fn restored_at(&self) -> Option<Revision> {
        let recorded = self.restore.get().map(|record| record.revision);
        recorded.or_else(|| self.server.get()?.restored_at())
    }

    fn epoch_offset(&self) -> i64 {
        self.restore.get().map_or(0, |record| record.epoch_offset)
    }

    fn server(&self) -> Option<Server> {
        self.server.get().cloned()
    }
}
