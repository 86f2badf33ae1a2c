//! Keys and certificates of a server with TLS, from the data directory or from the store.
//!
//! The authority, the key that signs tokens of service accounts, and the join secret are in the store, where all servers
//! and every backup have them. The API cannot read them, so a user who may read every Secret still cannot issue
//! certificates. For a cluster in one process, that is a copy of the files in its data directory, which administrators
//! may replace.

use crate::serving::certificate::ServerCertificate;
use crate::serving::renewal::Issued;
use crate::serving::stored::{read_or_make, renew_authority};
use crate::serving::{Cause, Error};
use quorate_api_client::{ClientIdentity, Fingerprint, JoinToken};
use quorate_resources::Objects;
use quorate_seams::{Disk, OsDisk, Seams, SharedClock, Task, disk};
use quorate_server::access::{JoinTokens, User};
use quorate_server::pki::{Authority, KeyPair, Pki, PkiError, write_private};
use quorate_server::{Kubeconfig, KubeconfigUser, ServerTls};
use quorate_store::{Compare, RangeRequest, Txn};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// The file in the data directory that holds the join token.
pub(crate) const JOIN_TOKEN: &str = "join-token";
/// An empty file which says that the keys of a restored cluster have yet to be copied from its store.
pub(crate) const RESTORED: &str = "pki/restored";
/// The key in the store. It is named after the program that first used it.
const KEY: &str = "/quorate/mini-kube/credentials";

/// Keys and certificates of one server.
pub(crate) struct Keys {
    pub(crate) pki: Pki,
    pub(crate) nodes: NodeKeys,
    /// When the certificates were issued, and the hosts in that of the server.
    issued: Issued,
    /// The directory of their files; `None` if they come from the store.
    dir: Option<PathBuf>,
}

/// The credentials by which servers and nodes recognize each other.
pub struct NodeKeys {
    /// The join token that any number of nodes can use.
    pub(crate) secret: String,
    authority: [String; 2],
}

/// Leaves out the secrets.
impl fmt::Debug for NodeKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeKeys").finish_non_exhaustive()
    }
}

impl NodeKeys {
    /// The credentials for nodes that have joined any of the servers of a cluster with several processes.
    pub async fn of_cluster(objects: &Objects, dir: Option<&Path>) -> Result<Self, Cause> {
        Ok(StoredKeys::open(objects, dir).await?.of_nodes())
    }

    /// The certificate by which nodes recognize this server, and the task that renews it.
    pub fn client_identity(&self, clock: SharedClock) -> Result<(ClientIdentity, Task<()>), Cause> {
        let (authority, identity) = (self.authority()?, ClientIdentity::new());
        let shown = identity.clone();
        let issue = move |issued: &Issued| -> Result<(), Cause> {
            let pair = authority.node_client(issued.at)?;
            Ok(shown.replace(&pair.certificate, &pair.key)?)
        };
        let issued = Issued { at: clock.wall(), names: Vec::new() };
        issue(&issued)?;
        Ok((
            identity,
            issued.renew("the certificate for requests to nodes", clock, Vec::new, issue),
        ))
    }

    /// The private key of the authority, in PEM format.
    pub(crate) fn authority_key(&self) -> &str {
        &self.authority[1]
    }

    /// The authority that signs certificates of nodes, and of servers that connect to nodes.
    pub(crate) fn authority(&self) -> Result<Authority, PkiError> {
        let [certificate, key] = &self.authority;
        Authority::from_pem(certificate, key)
    }
}

/// What the store keeps: certificate and keys in PEM, and the join secret.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredKeys {
    authority: String,
    authority_key: String,
    account_key: String,
    node_secret: String,
}

impl Keys {
    /// Reads the keys from a data directory, or creates them at the first start. `hosts` are the server's names and
    /// addresses.
    pub(crate) fn of_directory(dir: &Path, hosts: &[String], seams: &Seams) -> Result<Self, Cause> {
        let issued = Issued { at: seams.clock.wall(), names: hosts.to_vec() };
        let pki = Pki::open(&dir.join("pki"), hosts, issued.at)?;
        let secret = saved_secret(dir)?.unwrap_or_else(|| new_secret(seams));
        let authority = Pki::authority_in(&dir.join("pki"))?;
        let authority = [authority.certificate().to_owned(), authority.key()];
        Ok(Self { pki, nodes: NodeKeys { secret, authority }, issued, dir: Some(dir.join("pki")) })
    }

    /// Issues the server's certificate again. The address of the Service is known only once the store runs.
    pub(crate) fn for_hosts(mut self, hosts: Vec<String>) -> Result<Self, Cause> {
        self.pki.server = self.nodes.authority()?.server(&hosts, self.issued.at)?;
        self.issued.names = hosts;
        save(self.dir.as_deref(), "server", &self.pki.server)?;
        Ok(self)
    }

    /// Copies the keys from a restored store to the data directory, unless another authority has been put there.
    pub(crate) async fn restored(
        objects: &Objects,
        dir: &Path,
        hosts: &[String],
    ) -> Result<Self, Cause> {
        let stored = StoredKeys::read(objects).await?;
        let present = std::fs::read_to_string(dir.join("pki/ca.key")).ok();
        if present.is_none_or(|key| key == stored.authority_key) {
            let authority = Fingerprint::of_pem(&stored.authority);
            let authority = authority.ok_or("cannot read the cluster's authority")?;
            for (name, text) in [
                ("pki/ca.key", stored.authority_key),
                ("pki/ca.crt", stored.authority),
                ("pki/sa.key", stored.account_key),
                (JOIN_TOKEN, JoinToken::new(stored.node_secret.as_str(), authority).to_string()),
            ] {
                let path = dir.join(name);
                if !path.exists() {
                    let written = write_private(&path, text.as_bytes());
                    written.map_err(|source| Error::Io { path, source })?;
                }
            }
        }
        let keys = Self::of_directory(dir, hosts, objects.seams())?;
        let path = dir.join(RESTORED);
        disk::remove_file(&OsDisk, &path).map_err(|source| Error::Io { path, source })?;
        Ok(keys)
    }

    /// Reads the shared keys from the store, or creates them if this server is the first, and issues a certificate for
    /// this server.
    pub(crate) async fn of_cluster(
        objects: &Objects,
        dir: Option<&Path>,
        hosts: &[String],
    ) -> Result<Self, Cause> {
        renew_authority(objects, KEY).await?;
        let stored = StoredKeys::open(objects, dir).await?;
        let now = objects.seams().clock.wall();
        let authority = Authority::from_pem(&stored.authority, &stored.authority_key)?;
        let pki = Pki {
            server: authority.server(hosts, now)?,
            admin: authority.client(&admin(), now)?,
            authority: stored.authority.clone(),
            account_key: stored.account_key.clone(),
        };
        let issued = Issued { at: now, names: hosts.to_vec() };
        Ok(Self { pki, nodes: stored.of_nodes(), issued, dir: None })
    }

    /// Keeps the server's certificate valid for its present hosts, until the task is dropped.
    pub(crate) fn renew_server(
        &self,
        tls: ServerTls,
        clock: SharedClock,
        hosts: impl FnMut() -> Vec<String> + Send + 'static,
    ) -> Result<Task<()>, Cause> {
        let (authority, dir) = (self.nodes.authority()?, self.dir.clone());
        let issue = move |next: &Issued| {
            let (pair, trusted) =
                (authority.server(&next.names, next.at)?, authority.certificate());
            tls.replace(&ServerCertificate::of(&pair, trusted).tls(trusted)?);
            save(dir.as_deref(), "server", &pair)
        };
        Ok(self.issued.clone().renew("the server's certificate", clock, hosts, issue))
    }

    /// Keeps the administrator's certificate valid, and the kubeconfig up to date, until the task is dropped.
    /// `kubeconfig` creates one without a user for a URL; `servers` are the URLs of the others in it.
    pub(crate) fn renew_admin(
        &self,
        path: Option<PathBuf>,
        clock: SharedClock,
        mut url: impl FnMut() -> String + Send + 'static,
        kubeconfig: impl Fn(&str) -> Kubeconfig + Send + 'static,
        servers: impl Fn() -> Vec<String> + Send + 'static,
    ) -> Result<Task<()>, Cause> {
        let (authority, dir) = (self.nodes.authority()?, self.dir.clone());
        let issue = move |next: &Issued| -> Result<(), Cause> {
            let pair = authority.client(&admin(), next.at)?;
            save(dir.as_deref(), "admin", &pair)?;
            let Some(path) = &path else { return Ok(()) };
            let config = kubeconfig(&next.names[0]).user(KubeconfigUser::Certificate(pair));
            Ok(config.write(path).map_err(|source| Error::Io { path: path.clone(), source })?)
        };
        let mut names = move || [vec![url()], servers()].concat();
        let issued = Issued { at: self.issued.at, names: names() };
        Ok(issued.renew("the administrator's kubeconfig", clock, names, issue))
    }

    /// Registers the secret as a join token. If an administrator has revoked it, a new one is created. Keys from a
    /// directory are then copied to the store.
    pub(crate) async fn share(&mut self, objects: &Objects) -> Result<(), Cause> {
        let tokens = JoinTokens::new(objects.clone());
        while !tokens.share(&self.nodes.secret).await? {
            self.nodes.secret = match self.dir.is_none() {
                true => StoredKeys::renewed(objects, &self.nodes.secret).await?.node_secret,
                false => new_secret(objects.seams()),
            };
        }
        if self.dir.is_some() {
            let own = self.to_stored();
            let (stored, _) = read_or_make(objects, KEY, |_| Ok(own.clone())).await?;
            if stored != own {
                objects.store().txn(Txn::put(KEY, serde_json::to_vec(&own)?)).await?;
            }
        }
        Ok(())
    }

    fn to_stored(&self) -> StoredKeys {
        let [authority, authority_key] = self.nodes.authority.clone();
        let account_key = self.pki.account_key.clone();
        StoredKeys { authority, authority_key, account_key, node_secret: self.nodes.secret.clone() }
    }
}

/// Makes the next start of a cluster in one process serve with TLS, and with the keys in its restored store.
#[doc(hidden)]
pub fn keep_tls_after_restore(dir: &Path) -> Result<(), Error> {
    let path = dir.join(RESTORED);
    let written = OsDisk.create_dir_all(&dir.join("pki")).and_then(|()| write_private(&path, b""));
    written.map_err(|source| Error::Io { path, source })
}

pub(crate) fn is_restored(dir: &Path) -> bool {
    dir.join(RESTORED).exists()
}

fn admin() -> User {
    User::new("system:admin").with_group("system:masters")
}

/// Replaces the files of a certificate, if there is a directory for them.
fn save(dir: Option<&Path>, name: &str, pair: &KeyPair) -> Result<(), Cause> {
    let Some(dir) = dir else { return Ok(()) };
    for (ending, text) in [("key", &pair.key), ("crt", &pair.certificate)] {
        let path = dir.join(name).with_extension(ending);
        write_private(&path, text.as_bytes()).map_err(|source| Error::Io { path, source })?;
    }
    Ok(())
}

/// The secret in the file of the join token, with which nodes may already have joined.
fn saved_secret(dir: &Path) -> Result<Option<String>, Error> {
    let path = dir.join(JOIN_TOKEN);
    match std::fs::read_to_string(&path) {
        Err(source) if source.kind() != ErrorKind::NotFound => Err(Error::Io { path, source }),
        read => Ok(read.unwrap_or_default().split_once('.').map(|(secret, _)| secret.to_owned())),
    }
}

pub(crate) fn new_secret(seams: &Seams) -> String {
    format!("{:032x}", seams.random.next_u128())
}

fn has_authority(dir: &Path) -> bool {
    ["pki/ca.crt", "pki/ca.key"].iter().any(|name| dir.join(name).exists())
}

impl StoredKeys {
    /// Creates the keys with this authority and join secret, unless the store or the directory has any.
    pub(crate) async fn preset(
        objects: &Objects,
        dir: Option<&Path>,
        authority: &str,
        authority_key: &str,
        node_secret: &str,
    ) -> Result<(), Cause> {
        if dir.is_some_and(has_authority) {
            return Ok(());
        }
        let keys = Self {
            authority: authority.to_owned(),
            authority_key: authority_key.to_owned(),
            node_secret: node_secret.to_owned(),
            account_key: Self::make(objects.seams())?.account_key,
        };
        read_or_make(objects, KEY, |_| Ok(keys.clone())).await?;
        Ok(())
    }

    async fn read(objects: &Objects) -> Result<Self, Cause> {
        Ok(read_or_make(objects, KEY, Self::make).await?.0)
    }

    /// Reads the keys. A cluster that began in one process keeps those in its directory, so that its kubeconfigs, tokens
    /// and nodes remain valid.
    async fn open(objects: &Objects, dir: Option<&Path>) -> Result<Self, Cause> {
        let Some(dir) = dir.filter(|dir| has_authority(dir)) else {
            return Self::read(objects).await;
        };
        // Once the store has them, damage to the files does not matter.
        if !objects.store().range(RangeRequest::key(KEY)).await?.kvs.is_empty() {
            return Self::read(objects).await;
        }
        let own = Keys::of_directory(dir, &["localhost".to_owned()], objects.seams())?.to_stored();
        Ok(read_or_make(objects, KEY, |_| Ok(own.clone())).await?.0)
    }

    /// Replaces a revoked join secret, unless another server has already done so.
    async fn renewed(objects: &Objects, ended: &str) -> Result<Self, Cause> {
        let (stored, revision) = read_or_make(objects, KEY, Self::make).await?;
        if stored.node_secret == ended {
            let next = Self { node_secret: new_secret(objects.seams()), ..stored };
            let unchanged = Compare::mod_revision(KEY, revision);
            let write = Txn::put(KEY, serde_json::to_vec(&next)?).when(unchanged);
            objects.store().txn(write).await?;
        }
        Self::read(objects).await
    }

    fn of_nodes(self) -> NodeKeys {
        NodeKeys { secret: self.node_secret, authority: [self.authority, self.authority_key] }
    }

    fn make(seams: &Seams) -> Result<Self, PkiError> {
        let now = seams.clock.wall();
        let authority = Authority::create("quorate", now)?;
        Ok(Self {
            authority: authority.certificate().to_owned(),
            authority_key: authority.key(),
            // Any new key will do; the certificate that comes with it is not used.
            account_key: authority.client(&User::new("service-accounts"), now)?.key,
            node_secret: new_secret(seams),
        })
    }
}
