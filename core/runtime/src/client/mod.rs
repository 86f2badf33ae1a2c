//! A program that uses a cluster without being one of its instances.
//!
//! It reaches the store through the voters, as an instance without a vote does. But it has no port, no lease and no record, so
//! nothing in the cluster waits for it.

mod access;
mod builder;
mod upkeep;

pub(crate) use access::Access;
pub use builder::ClusterClientBuilder;

use crate::application_store::ApplicationStore;
use crate::operator::OperatorClient;
use crate::operator::protocol::Request;
use crate::status::Status;
use crate::{Callee, Client, ClusterId, Error, Key, Map, Result, StateMachine, Task};
use quorate_embedded::CloseOnDrop;
use quorate_machine::Machines;
use quorate_machine::unstable::Unannounced;
use quorate_placement::unstable::ExternalClient;
use quorate_store::SharedStore;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use tokio::sync::watch;

/// A client of a cluster, for a program that is no instance: it has no directory, no port and no vote. It is cheap to clone.
/// Keep one for as long as you use what it gives out.
///
/// ```no_run
/// use quorate_runtime::{ClusterClient, Method, Secret};
///
/// const BALANCE: Method<(), u64> = Method::new("balance");
///
/// # async fn example() -> quorate_runtime::Result<()> {
/// let secret = Secret::read("/etc/shop/secret")?;
/// let cluster = ClusterClient::builder(["10.0.0.1:7400", "10.0.0.2:7400"], secret).connect().await?;
/// let balance = cluster.to_owner("accounts", &7_u64).call(BALANCE, ()).await?;
/// # Ok(()) }
/// ```
#[derive(Clone)]
pub struct ClusterClient(Arc<Shared>);

struct Shared {
    _upkeep: Task<()>,
    _encrypting: Option<Task<()>>,
    is_encrypted: bool,
    _close: CloseOnDrop,
    cluster_id: ClusterId,
    operator: Arc<OperatorClient>,
    machines: Machines,
    /// It decrypts.
    store: SharedStore,
    proposer: Arc<Unannounced>,
    calls: Arc<ExternalClient>,
    failures: watch::Receiver<Option<Arc<Error>>>,
}

/// # Replicated state
impl ClusterClient {
    /// The client of a state machine, for commands, queries and mirrors.
    ///
    /// # Errors
    /// It was not added with [`ClusterClientBuilder::machine`].
    pub fn machine<M: StateMachine>(&self) -> Result<Client<M>> {
        let Shared { machines, proposer, operator, .. } = &*self.0;
        Ok(machines
            .client(self.0.store.clone(), proposer.clone(), &operator.seams)?
            .in_cluster(self.0.cluster_id))
    }

    /// As [`Instance::map`](crate::Instance::map).
    #[must_use]
    pub fn map<V: Serialize + DeserializeOwned + Send + 'static>(&self, prefix: &str) -> Map<V> {
        Map::new(self.store(), prefix)
    }

    /// As [`Instance::store`](crate::Instance::store).
    #[must_use]
    pub fn store(&self) -> SharedStore {
        ApplicationStore::around(self.0.store.clone(), self.0.cluster_id, self.0.is_encrypted)
    }

    /// Waits until the client can no longer work, and returns [`Error::Failed`]: one of its machines is older than the version
    /// that is active, or the cluster was restored. Its queries and commands then fail with that reason.
    #[quorate_macros::boxed]
    pub async fn failed(&self) -> Error {
        let mut failures = self.0.failures.clone();
        let failure = failures.wait_for(Option::is_some).await.ok().and_then(|it| it.clone());
        failure.map_or(Error::Stopped, Error::Failed)
    }
}

/// # Calls
impl ClusterClient {
    /// Addresses calls to the owner of an item, as [`Placement::to`](crate::Placement::to) does. The key needs the type that
    /// the placement has.
    pub fn to_owner<K: Key>(&self, placement: &str, key: &K) -> Callee {
        self.0.calls.to_owner(placement, key)
    }

    /// Addresses calls to the replicas of an item in turn.
    pub fn to_any_replica<K: Key>(&self, placement: &str, key: &K) -> Callee {
        self.0.calls.to_any_replica(placement, key)
    }

    /// Addresses calls to the instance of this name, as [`Instance::to`](crate::Instance::to) does.
    pub fn to(&self, name: &str) -> Callee {
        self.0.calls.to_instance(name)
    }
}

/// # Operations
impl ClusterClient {
    /// The status of an instance that is ready or, if there is none, of any. It needs no majority.
    ///
    /// # Errors
    /// No instance answers.
    #[quorate_macros::boxed]
    pub async fn status(&self) -> Result<Status> {
        Ok(self.0.operator.ask(&Request::Status).await?)
    }

    /// As [`Instance::drain_instance`](crate::Instance::drain_instance).
    ///
    /// # Errors
    /// No instance has had this name, no other can take an item, or none answers.
    #[quorate_macros::boxed]
    pub async fn drain_instance(&self, name: &str) -> Result<()> {
        Ok(self.0.operator.drain(name).await?)
    }

    /// Ends the effect of [`drain_instance`](Self::drain_instance).
    ///
    /// # Errors
    /// No instance has had this name, or none answers.
    #[quorate_macros::boxed]
    pub async fn undrain_instance(&self, name: &str) -> Result<()> {
        Ok(self.0.operator.ask(&Request::Undrain { instance: name.to_owned() }).await?)
    }

    /// Removes an instance that will not return: it loses its vote, and no item waits for it any more. This first waits until
    /// its lease has expired.
    ///
    /// # Errors
    /// It is running, no instance has had this name, or the cluster has no majority.
    #[quorate_macros::boxed]
    pub async fn remove_instance(&self, name: &str) -> Result<()> {
        Ok(self.0.operator.ask(&Request::Remove { instance: name.to_owned() }).await?)
    }

    /// Fetches a backup of the whole cluster into a new file, which only its owner can read. Returns its size in bytes.
    ///
    /// # Errors
    /// The file exists or cannot be written, or no voter with a leader answers. No file is left behind then.
    pub async fn backup(&self, file: impl Into<PathBuf> + Send) -> Result<u64> {
        self.0.operator.backup(&file.into(), &AtomicU64::new(0)).await
    }
}

impl fmt::Debug for ClusterClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ClusterClient").field(&self.0.cluster_id).finish()
    }
}
