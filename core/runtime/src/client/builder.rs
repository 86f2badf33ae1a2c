//! The settings of a client, and how it connects.

use super::{Access, ClusterClient, Shared, upkeep};
use crate::application_encryption;
use crate::backend::NetworkTransport;
use crate::operator::OperatorClient;
use crate::operator::protocol::Greeting;
use crate::variables::{self, Apply};
use crate::{ClusterId, Keyring, Result, Secret, StateMachine};
use quorate_embedded::remote::{Lineage, RemoteStore};
use quorate_embedded::{CloseOnDrop, FailoverStore};
use quorate_encryption::Participant;
use quorate_machine::Machines;
use quorate_machine::unstable::Unannounced;
use quorate_placement::unstable::ExternalClient;
use quorate_seams::spawn;
use quorate_store::Error as StoreError;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// How long a client looks for an instance that has a cluster.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// How long a request waits for a leader. That covers an election.
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a voter may be silent before requests go to another one.
const SILENCE: Duration = Duration::from_secs(2);

const VARIABLES: &[(&str, Apply<ClusterClientBuilder>)] =
    &[("QUORATE_ENCRYPTION_KEYS_FILE", |builder, path| {
        Ok(builder.encryption(Keyring::read(path)?))
    })];

/// Configures a [`ClusterClient`].
#[derive(Clone, Debug)]
#[must_use = "a client works only after `connect`"]
pub struct ClusterClientBuilder {
    access: Access,
    machines: Machines,
    keys: Option<Keyring>,
}

/// # Connecting
impl ClusterClient {
    /// A builder of a client. Each seed is the `host:port` of any instance, or a DNS name that stands for several.
    pub fn builder<S: Into<String>>(
        seeds: impl IntoIterator<Item = S>,
        secret: Secret,
    ) -> ClusterClientBuilder {
        let seeds = seeds.into_iter().map(Into::into).collect();
        ClusterClientBuilder::new(Access { seeds, secret: Some(secret), ..Access::default() })
    }

    /// A builder with the variables of an instance. `QUORATE_ADDRESS`, `QUORATE_SEEDS` and `QUORATE_DNS` all count as seeds.
    /// It also reads `QUORATE_SECRET` or `QUORATE_SECRET_FILE`, and `QUORATE_ENCRYPTION_KEYS_FILE`.
    ///
    /// # Errors
    /// [`Error::Setting`](crate::Error::Setting), which names the variable.
    pub fn from_env() -> Result<ClusterClientBuilder> {
        let builder = ClusterClientBuilder::new(Access::from_env()?);
        let (builder, _) = variables::apply(builder, VARIABLES, &|name| std::env::var_os(name))?;
        Ok(builder)
    }
}

impl ClusterClientBuilder {
    fn new(access: Access) -> Self {
        Self { access, machines: Machines::default(), keys: None }
    }

    /// Adds a state machine that the program uses. Its commands run in the cluster, never here.
    pub fn machine(mut self, machine: impl StateMachine) -> Self {
        self.machines.add(machine);
        self
    }

    /// The keys of a cluster that encrypts its rows. A client needs them if it has a machine, or uses maps or the store.
    pub fn encryption(mut self, keys: impl Into<Keyring>) -> Self {
        self.keys = Some(keys.into());
        self
    }

    /// Finds the cluster, for which it has ten seconds. That also works while the cluster has no majority.
    ///
    /// # Errors
    /// No instance with a cluster answers, which is transient. Or the secret or the keys are wrong, or a machine is older than
    /// the version that is active.
    #[quorate_macros::boxed]
    pub async fn connect(self) -> Result<ClusterClient> {
        let Self { access, machines, keys } = self;
        machines.check()?;
        let operator = Arc::new(access.open().await?);
        let (greeting, lineage) = find_cluster(&operator).await?;
        let OperatorClient { network, seams, .. } = &*operator;

        let remote =
            RemoteStore::start(network.clone(), lineage, operator.contacts(), SILENCE, seams);
        let raw = FailoverStore::new(seams.clone(), RETRY_TIMEOUT);
        raw.set_remote(remote.clone(), remote.clone());
        let close = CloseOnDrop(raw.clone());
        let needs_keys = keys.is_some() || !machines.is_empty();
        let keys = keys.map(|keys| Arc::new(keys.to_encryption().with_application()));
        let encryption = Participant::unannounced(raw.clone(), keys.clone(), seams);
        let proposer = Arc::new(Unannounced::new(machines.clone(), raw.clone(), raw.clone()));
        if greeting.unreadiness.is_none() && needs_keys {
            proposer.check().await?;
            encryption.check_keys().await?;
        }

        let mut encrypting = None;
        match &keys {
            Some(keys) if greeting.unreadiness.is_none() => {
                encrypting = application_encryption::begin(
                    raw.clone(),
                    (**keys).clone(),
                    seams.clock.clone(),
                )
                .await?;
            }
            Some(keys) => keys.cover_application(),
            None => {}
        }

        let transport = Arc::new(NetworkTransport(network.clone()));
        let contacts = Arc::clone(&operator);
        let calls =
            ExternalClient::new(transport, move || contacts.contacts(), seams.clock.clone());
        let (failure, failures) = watch::channel(None);
        let store = encryption.wrap(raw.clone());
        let upkeep = upkeep::Upkeep {
            operator: operator.clone(),
            lineage,
            remote,
            raw,
            proposer: proposer.clone(),
        };
        let shared = Shared {
            _upkeep: spawn(upkeep.run(failure)),
            _encrypting: encrypting,
            is_encrypted: keys.is_some(),
            _close: close,
            cluster_id: lineage.cluster,
            operator,
            machines,
            store,
            proposer,
            calls,
            failures,
        };
        Ok(ClusterClient(Arc::new(shared)))
    }
}

async fn find_cluster(operator: &OperatorClient) -> Result<(Greeting, Lineage)> {
    let clock = &operator.seams.clock;
    let deadline = clock.now() + CONNECT_TIMEOUT;
    loop {
        let error = match operator.greet().await {
            Ok(greeting @ Greeting { lineage: Some((cluster, incarnation)), .. }) => {
                return Ok((greeting, Lineage::new(ClusterId(cluster), incarnation)));
            }
            Ok(Greeting { name, .. }) => {
                StoreError::unavailable(format!("{name} has not found or founded a cluster yet"))
                    .into()
            }
            Err(error) => error,
        };
        if !crate::Error::is_transient(&error) || clock.now() >= deadline {
            return Err(error);
        }
        clock.sleep(RETRY_INTERVAL).await;
    }
}
