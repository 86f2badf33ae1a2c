//! The steps of a server that others can join, and its tokens.

use crate::{Cluster, ClusterCredentials, Error};
use quorate_api_client::JoinToken;
use quorate_control_plane::serving::{BoundServer, Servers};
use quorate_kinds::Namespace;
use quorate_resources::Kind;
use quorate_types::ObjectKey;

impl Cluster {
    /// The token with which any number of servers can [`join`](crate::ClusterBuilder::join), if this one is
    /// [`joinable`](crate::ClusterBuilder::joinable). It is also in the file `server-token` of the data directory. Its
    /// holder gets all data and keys of the cluster. [`AdminClient`](crate::AdminClient) creates tokens that expire.
    #[must_use]
    pub fn server_token(&self) -> Option<JoinToken> {
        let secret = self.parts.launcher.server()?.token().borrow().clone();
        Some(JoinToken::new(secret, self.join_token()?.authority()))
    }

    /// Enters this server among those of its cluster.
    pub(super) async fn register(
        &self,
        api: &BoundServer,
        credentials: Option<&ClusterCredentials>,
    ) -> Result<Option<Servers>, Error> {
        let Some(server) = self.parts.launcher.server() else { return Ok(None) };
        let running = self.maintenance().any()?;
        // Nodes identify their cluster by this uid, too.
        let default =
            self.objects().get(&Namespace::group_kind(), &ObjectKey::cluster("default")).await?;
        let uid = default.metadata.uid.as_ref().map(ToString::to_string).unwrap_or_default();
        let storage = self.storage();
        if let Some(credentials) = credentials {
            let dir = self.parts.data_dir.as_deref();
            credentials.install(&storage, dir).await.map_err(Error::Other)?;
        }
        let authority = api.authority(&storage).await.map_err(Error::Other)?;
        if credentials.is_some_and(|it| it.join_token().authority() != authority) {
            return Err(Error::other(
                "this server's cluster has another CA than the given credentials, so their tokens would not work: \
                 leave out --credentials-file (`found_with`), or found a new cluster in an empty data directory",
            ));
        }
        server.identify(&running, uid, authority.to_string()).await?;
        let registration = server.register(&running).await?;
        self.tasks.lock().push(registration);
        Ok(Some(Servers::new(server.urls(), server.token()).restored_at(server.restored_at())))
    }

    /// Lets this server reach nodes that can dial only others.
    pub(super) fn use_tunnels_of_peers(&self) -> Result<(), Error> {
        let parts = (
            self.parts.launcher.server(),
            self.handle.0.remote.get(),
            self.api_url(),
            self.join_token(),
        );
        let (Some(server), Some(remote), Some(url), Some(token)) = parts else { return Ok(()) };
        remote.set_servers(url, token.trust(), server.urls()).map_err(Error::other)
    }

    /// Fails if this server was told to join a cluster other than its own.
    pub(super) fn check_same_cluster(&self, joined: Option<&JoinToken>) -> Result<(), Error> {
        if joined
            .zip(self.join_token())
            .is_some_and(|(one, own)| one.authority() != own.authority())
        {
            let reason = "the data directory belongs to another cluster than the token: join with an empty directory";
            return Err(Error::Join(reason.into()));
        }
        Ok(())
    }

    pub(super) async fn vote(&self) -> Result<(), Error> {
        let Some(server) = self.parts.launcher.server() else { return Ok(()) };
        Ok(server.vote(&self.maintenance().any()?).await?)
    }
}
