//! Administering a cluster that runs in other processes, with the kubeconfig that `kubectl` uses.

use crate::{Error, Result, StoreSize};
use quorate_api_client::{Client, JoinToken};
use quorate_control_plane::admin::{
    Compacted, Connection, IntegrityReport, MemberInfo, MemberSize, Request, StoreStatus,
};
use quorate_server::access::{JoinTokenInfo, NewJoinToken, Revocation, RevokedCertificate};
use quorate_types::Revision;
use serde::de::IgnoredAny;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

/// Administers a cluster that runs in other processes through its HTTP API: members, disk space, backups, join
/// tokens and revoked certificates.
///
/// Methods that [`Maintenance`](crate::Maintenance) also has do the same on the server that the kubeconfig names, or on
/// another one in it while that is down. Needs the feature `server`.
///
/// ```
/// use quorate::AdminClient;
/// use quorate::server::access::NewJoinToken;
///
/// # #[tokio::main] async fn main() -> quorate::Result<()> {
/// # let dir = tempfile::tempdir()?;
/// # let dir = dir.path();
/// # let api = quorate::ServeOptions::new("127.0.0.1:0").tls();
/// # let cluster = quorate::Cluster::builder().data_dir(dir.join("data")).serve(api).start().await?;
/// let admin = AdminClient::open(dir.join("data/kubeconfig"))?;
/// admin.backup(dir.join("monday.backup")).await?;
/// let token = admin.create_join_token(NewJoinToken::new().node("edge")).await?;
/// println!("the node edge joins with {token}");
/// # cluster.shutdown().await }
/// ```
#[derive(Clone, Debug)]
pub struct AdminClient(Connection);

impl AdminClient {
    /// Reads the current context of a kubeconfig, such as the administrator's, which a server writes: see
    /// [`Cluster::kubeconfig`](crate::Cluster::kubeconfig). The client connects with its first request.
    ///
    /// # Errors
    /// The file cannot be read, has no current context, or does not contain the credentials of its user.
    pub fn open(kubeconfig: impl AsRef<Path>) -> Result<Self> {
        Ok(Self(Connection::open(kubeconfig)?))
    }

    /// A client that reads and writes the cluster's objects with the same credentials.
    #[must_use]
    pub fn client(&self) -> &Client {
        self.0.client()
    }

    /// The programs that the cluster stores.
    #[cfg(any(feature = "process", feature = "wasm"))]
    #[must_use]
    pub fn blobs(&self) -> crate::BlobClient {
        crate::BlobClient::new(self.client().clone())
    }

    /// Writes a backup of the whole store to a new file on this machine, and returns its size in bytes. The cluster
    /// keeps serving. Only the file's owner can read it (mode 0600): it may contain Secrets.
    /// [`Offline::restore`](crate::Offline::restore) creates a cluster from it.
    ///
    /// ```no_run
    /// # async fn example() -> quorate::Result<()> {
    /// let bytes = quorate::AdminClient::open("data/kubeconfig")?.backup("monday.backup").await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The file exists or cannot be written, or the server does not send the whole backup. After an error, no file is
    /// left behind.
    pub async fn backup(&self, file: impl Into<PathBuf> + Send) -> Result<u64> {
        Ok(self.0.backup(file).await?)
    }

    /// Creates a token with which a node can join, see [`WorkerBuilder::join`](crate::WorkerBuilder::join). This also
    /// deletes expired tokens.
    ///
    /// # Errors
    /// The cluster serves its API without TLS, or the server does not answer.
    pub async fn create_join_token(&self, new: NewJoinToken) -> Result<JoinToken> {
        Ok(self.0.create_join_token(new).await?)
    }

    /// Creates a token with which one server can [`join`](crate::ClusterBuilder::join) within this time.
    ///
    /// # Errors
    /// The servers of this cluster do not join with a token, or none answers.
    pub async fn create_server_token(&self, ttl: std::time::Duration) -> Result<JoinToken> {
        Ok(self.0.create_server_token(ttl).await?)
    }

    /// Like [`Maintenance::rotate_peer_authority`](crate::Maintenance::rotate_peer_authority).
    ///
    /// # Errors
    /// As for [`Self::create_server_token`].
    pub async fn rotate_peer_authority(&self) -> Result<()> {
        self.perform(Request::RotatePeerAuthority).await
    }

    /// Lists all join tokens, without their secret parts.
    ///
    /// # Errors
    /// The server does not answer.
    pub async fn join_tokens(&self) -> Result<Vec<JoinTokenInfo>> {
        Ok(self.0.join_tokens().await?)
    }

    /// Revokes a token by its id; `false` if there is none. Nodes that have already joined with it are not affected.
    ///
    /// # Errors
    /// The server does not answer.
    pub async fn delete_join_token(&self, id: &str) -> Result<bool> {
        Ok(self.0.delete_join_token(id).await?)
    }

    /// Revokes a client certificate for good. All servers refuse it from then on, and end the watches and other
    /// requests that were opened with it. To end the certificates of a node, delete its Node instead.
    ///
    /// ```no_run
    /// use quorate::server::access::Revocation;
    ///
    /// # async fn example(admin: quorate::AdminClient) -> quorate::Result<()> {
    /// let lost = Revocation::of_serial("5F0C81D2").expect("these are hexadecimal digits");
    /// admin.revoke_certificate(&lost).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// It is the certificate of the cluster's authority. Without [`Revocation::force`], also: it is that of this client,
    /// of a node or of a server. The cluster serves its API without TLS, or the server does not answer.
    pub async fn revoke_certificate(&self, revocation: &Revocation) -> Result<RevokedCertificate> {
        Ok(self.0.revoke_certificate(revocation).await?)
    }

    /// Lists all revoked certificates.
    ///
    /// # Errors
    /// The cluster serves its API without TLS, or the server does not answer.
    pub async fn revoked_certificates(&self) -> Result<Vec<RevokedCertificate>> {
        Ok(self.0.revoked_certificates().await?)
    }

    /// All members of the store; voters come first. Empty if the store is kept in memory.
    ///
    /// ```no_run
    /// # async fn example(admin: quorate::AdminClient) -> quorate::Result<()> {
    /// for member in admin.members().await? {
    ///     println!("{} at {}", member.name, member.address);
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The server does not answer.
    pub async fn members(&self) -> Result<Vec<MemberInfo>> {
        Ok(self.0.send(Request::Members).await?)
    }

    /// Adds a member, like [`Maintenance::add_member`](crate::Maintenance::add_member).
    ///
    /// # Errors
    /// The server rejects the change, or does not answer.
    pub async fn add_member(&self, name: &str, address: SocketAddr) -> Result<()> {
        self.perform(Request::AddMember(name, address)).await
    }

    /// Replaces a member whose data directory is lost, like
    /// [`Maintenance::replace_member`](crate::Maintenance::replace_member).
    ///
    /// # Errors
    /// The server rejects the change, or does not answer.
    pub async fn replace_member(&self, name: &str, address: Option<SocketAddr>) -> Result<()> {
        self.perform(Request::ReplaceMember(name, address)).await
    }

    /// Removes a member permanently: its data directory cannot be used again.
    ///
    /// # Errors
    /// The server rejects the change, or does not answer.
    pub async fn remove_member(&self, name: &str) -> Result<()> {
        self.perform(Request::RemoveMember(name)).await
    }

    /// Transfers leadership to another member. Send this to the server that is the current leader.
    ///
    /// # Errors
    /// The server is not the leader, and names the one that is; or it does not answer.
    pub async fn move_leader(&self, name: &str) -> Result<()> {
        self.perform(Request::MoveLeader(name)).await
    }

    /// The size and quota of the store on each member in the server's process.
    ///
    /// # Errors
    /// The server does not answer.
    pub async fn sizes(&self) -> Result<Vec<StoreSize>> {
        let size = |MemberSize { member, bytes, quota, full, .. }| {
            StoreSize::new(member, bytes, quota, full)
        };
        Ok(self.0.send::<StoreStatus>(Request::Status).await?.sizes.into_iter().map(size).collect())
    }

    /// The alarms of all members, such as `NoSpace`.
    ///
    /// # Errors
    /// The server does not answer.
    pub async fn alarms(&self) -> Result<Vec<String>> {
        Ok(self.0.send::<StoreStatus>(Request::Status).await?.alarms)
    }

    /// Like [`Maintenance::has_majority`](crate::Maintenance::has_majority).
    ///
    /// # Errors
    /// The server does not answer.
    pub async fn has_majority(&self) -> Result<bool> {
        Ok(self.0.send::<StoreStatus>(Request::Status).await?.majority.unwrap_or(true))
    }

    /// Compacts all history now, and returns the oldest revision that can still be read.
    ///
    /// # Errors
    /// The server rejects the request, or does not answer.
    pub async fn compact(&self) -> Result<Revision> {
        Ok(self.0.send::<Compacted>(Request::Compact).await?.revision)
    }

    /// Frees the disk space of deleted objects and compacted history, on the members in the server's process.
    ///
    /// # Errors
    /// The server rejects the request, or does not answer.
    pub async fn defragment(&self) -> Result<()> {
        self.perform(Request::Defragment).await
    }

    /// Compares the data of all members. Each member reads its whole history for this, so do not call it often.
    ///
    /// # Errors
    /// The server rejects the request, or does not answer.
    pub async fn verify(&self) -> Result<IntegrityReport> {
        Ok(self.0.send(Request::Verify).await?)
    }

    /// Sends a request whose answer has no content.
    async fn perform(&self, request: Request<'_>) -> Result<()> {
        Ok(self.0.send::<IgnoredAny>(request).await.map(drop)?)
    }
}

impl From<quorate_control_plane::admin::Error> for Error {
    fn from(error: quorate_control_plane::admin::Error) -> Self {
        match error {
            quorate_control_plane::admin::Error::Io { path, source } => Self::Io { path, source },
            quorate_control_plane::admin::Error::Objects(error) => Self::Objects(error),
            quorate_control_plane::admin::Error::Other(error) => Self::Other(error),
            other => Self::other(other),
        }
    }
}
