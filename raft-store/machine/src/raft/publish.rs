//! A member tells the cluster which versions it supports.

use super::activation::{self, Activation, RETRY_INTERVAL};
use super::old_instances::OldInstances;
use crate::keys::MEMBERS;
use crate::schema::{check_indexes, superseded};
use crate::versions::{EXACT, READ_BACK, Versions};
use crate::{Error, Machines, Proposer, cluster_version};
use quorate_coordination::while_leading;
use quorate_member::MemberStore;
use quorate_seams::{Seams, SharedClock, Task, spawn};
use quorate_store::{Error as StoreError, SharedStore, Store, Txn};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// How long publishing is repeated while there is no leader.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(30);

impl Machines {
    /// Publishes the versions that a member supports. Call it once at every start, after the member
    /// is ready and before it asks for a vote; also without machines, to withdraw what an earlier
    /// release has published. It writes only if something has changed.
    ///
    /// Keep the returned task as long as the member runs. While the member leads, it activates the
    /// versions that all members support, fires timers, builds indexes and runs migrations.
    ///
    /// # Errors
    /// As [`Machines::check`] and [`crate::check_versions`], or [`Error::Incompatible`]. The member must not continue.
    pub async fn publish(&self, member: &MemberStore, seams: &Seams) -> Result<Task<()>, Error> {
        self.check()?;
        let clock = Arc::clone(&seams.clock);
        let is_starting = self.has_started.as_ref().is_some_and(|it| !*it.borrow());
        let deadline = clock.now() + PUBLISH_TIMEOUT;
        let mut is_published = loop {
            match self.check_and_publish(member, is_starting).await {
                Ok(()) => break !is_starting,
                // A member must be able to start, so that somebody can make room.
                Err(Error::Store(StoreError::NoSpace)) => break false,
                Err(error) if error.is_transient() && clock.now() < deadline => {}
                Err(error) => return Err(error),
            }
            clock.sleep(RETRY_INTERVAL).await;
        };
        if !self.is_empty() {
            member.update_cluster_version().await;
        }
        let machines = self.clone();
        let member = member.clone();
        Ok(spawn(async move {
            if let Some(mut has_started) = machines.has_started.clone()
                && has_started.wait_for(|has_started| *has_started).await.is_err()
            {
                return;
            }
            let _tasks = machines.lead(&member, &clock);
            while !is_published {
                is_published = publish(&member, &machines.versions(), false).await.is_ok();
                if !is_published {
                    clock.sleep(RETRY_INTERVAL).await;
                }
            }
            drop(member);
            std::future::pending::<()>().await;
        }))
    }

    async fn check_and_publish(
        &self,
        member: &MemberStore,
        is_starting: bool,
    ) -> Result<(), Error> {
        let supported = self.versions();
        Versions::read(member).await?.check(&supported)?;
        self.check_keys(&*self.decrypting(Arc::new(member.clone()))).await?;
        publish(member, &supported, is_starting).await
    }

    /// The tasks that activate versions and maintain the machines whenever the member leads, and those that prepare it to lead.
    fn lead(&self, member: &MemberStore, clock: &SharedClock) -> [Task<()>; 5] {
        let store: SharedStore = Arc::new(member.clone());
        let decrypting = self.decrypting(Arc::clone(&store));
        let proposer: Arc<dyn Proposer> = Arc::new(member.clone());
        let old_instances = OldInstances::default();
        let observation = spawn(old_instances.clone().observe(member.clone(), Arc::clone(clock)));
        let activation = Activation {
            machines: self.clone(),
            member: member.clone(),
            clock: Arc::clone(clock),
            old_instances,
        };
        let activation =
            while_leading(Arc::clone(&store), move |term| activation.clone().run(term));
        let check = spawn(check_indexes_early(
            self.clone(),
            Arc::clone(&decrypting),
            Arc::clone(&proposer),
        ));
        let machines = self.clone();
        let maintenance = while_leading(Arc::clone(&store), move |_| {
            machines.maintain(&store, &decrypting, &proposer)
        });
        let handover =
            spawn(decline_once_superseded(self.clone(), member.clone(), Arc::clone(clock)));
        [observation, activation, check, maintenance, handover]
    }
}

/// A leader that cannot maintain an index would refuse all writes to its table.
async fn decline_once_superseded(machines: Machines, member: MemberStore, clock: SharedClock) {
    superseded(&machines).await;
    loop {
        member.decline_leadership().await;
        clock.tick(RETRY_INTERVAL).await;
    }
}

/// Checks all indexes before this member leads. Whatever fails here is done when the index is needed.
async fn check_indexes_early(machines: Machines, store: SharedStore, proposer: Arc<dyn Proposer>) {
    for machine in &machines.all {
        if let Err(error) = check_indexes(&*store, Some(&*proposer), machine).await {
            tracing::debug!(%error, "cannot compare the indexes with their functions yet");
        }
    }
}

/// While the start may be refused, it only takes back what an earlier release has published and this one lacks.
async fn publish(
    member: &MemberStore,
    supported: &BTreeMap<String, u32>,
    is_starting: bool,
) -> Result<(), Error> {
    let id = activation::text(member.id());
    let mut own = supported.clone();
    if own.keys().any(|name| name != cluster_version::NAME) {
        own.extend([READ_BACK, EXACT].map(|check| (check.to_owned(), 0)));
    }
    loop {
        let versions = Versions::read(member).await?;
        versions.check(supported)?;
        let published = versions.members().find(|(own, _)| *own == id).map(|(_, kv)| &kv.value[..]);
        let earlier: BTreeMap<String, u32> =
            published.and_then(|json| serde_json::from_slice(json).ok()).unwrap_or_default();
        let mut wanted = own.clone();
        if is_starting {
            wanted.retain(|name, _| earlier.contains_key(name));
            for (name, version) in &mut wanted {
                *version = earlier[name].min(*version);
            }
        }
        if wanted == earlier {
            return Ok(());
        }
        let key = format!("{MEMBERS}{id}");
        let txn = if wanted.is_empty() {
            Txn::delete(key)
        } else {
            Txn::put(key, serde_json::json!(wanted).to_string())
        };
        if member.txn(txn.when(versions.none_raised())).await?.succeeded {
            return Ok(());
        }
    }
}
