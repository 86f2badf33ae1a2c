//! Settings of a store on disk: peers, and encryption at rest.

use super::ClusterBuilder;
use crate::Error;
use crate::range::RangeSource;
use quorate_embedded::{Identity, Layout, LocalLauncher, MemberLauncher, PeerLauncher, Peers};
use quorate_encryption::Encryption;
use quorate_network::ClusterRange;
use quorate_resources::manifest;
use quorate_runtime::assembly::StoreSettings;
use std::path::Path;
use std::sync::Arc;

/// Keys in the store that hold signing keys for certificates and tokens. They are not objects, but encrypted like
/// Secrets.
const CREDENTIALS: [&str; 4] = [
    "/quorate/front-proxy/credentials",
    "/quorate/mini-kube/credentials",
    "/quorate/pod-api/credentials",
    quorate_embedded::SERVERS_KEY,
];

impl ClusterBuilder {
    /// Runs one store member in this process, and each of the others in a process of its own; use it in place of
    /// [`Self::members`]. The first start waits for all members, later ones for a majority. Nodes join through the API.
    /// [`Self::advertise`] needs neither this list nor certificates.
    ///
    /// ```
    /// let all = [("a", 1), ("b", 2), ("c", 3)];
    /// let all = all.map(|(name, host)| (name.to_owned(), ([10, 0, 0, host], 2380).into()));
    /// let builder = quorate::Cluster::builder().data_dir("data").peers(quorate::Peers::new("a", all.into()));
    /// ```
    #[must_use]
    pub fn peers(mut self, peers: Peers) -> Self {
        #[cfg(feature = "server")]
        self.join.peers.replace(peers.clone());
        self.peer_launcher = Some(Arc::new(move |settings| {
            Ok(Arc::new(PeerLauncher::new(peers.clone(), settings)))
        }));
        self
    }

    /// The settings of the store, with the keys of [`StoreConfig::encryption_config`](super::StoreConfig::encryption_config).
    pub(super) fn store_with_keys(&self) -> Result<StoreSettings, Error> {
        let mut store = self.store.clone();
        store.encryption =
            self.encryption_config.as_deref().map(read_encryption_config).transpose()?;
        Ok(store)
    }

    /// Claims the address range of a data directory with all members.
    pub(super) async fn on_disk(
        &self,
        dir: &Path,
    ) -> Result<(RangeSource, Arc<dyn MemberLauncher>), Error> {
        let (range, identity) =
            RangeSource::directory(&Layout::new(dir), self.members, &self.store.seams).await?;
        Ok((range, self.local_launcher(identity, dir)))
    }

    pub(super) fn local_launcher(&self, identity: Identity, dir: &Path) -> Arc<dyn MemberLauncher> {
        let range = ClusterRange::new(identity.range());
        let settings = self.store.member_settings(dir);
        Arc::new(LocalLauncher::new(identity, |number| range.member_address(number), settings))
    }
}

/// Reads a configuration file, in UTF-8, or in UTF-16 with a byte order mark.
fn read_encryption_config(path: &Path) -> Result<Encryption, Error> {
    let bytes =
        std::fs::read(path).map_err(|source| Error::Io { path: path.to_owned(), source })?;
    let name = path.display().to_string();
    let fault = |reason: String| Error::Builder {
        field: "encryption_config",
        reason: format!("{name}: {reason}"),
    };
    let text = manifest::text(&name, bytes).map_err(|error| fault(error.to_string()))?;
    let value = manifest::value(&text).map_err(fault)?;
    let encryption = Encryption::parse(&value).map_err(|error| fault(error.to_string()))?;
    Ok(encryption.with_secrets(CREDENTIALS))
}
