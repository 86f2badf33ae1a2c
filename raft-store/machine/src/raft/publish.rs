//! A member tells the cluster which versions it supports.

use super::activation::{self, RETRY_INTERVAL};
use crate::keys::MEMBERS;
use crate::versions::{EXACT, READ_BACK, Versions};
use crate::{Error, Machines, Proposer};
use quorate_coordination::while_leading;
use quorate_member::MemberStore;
use quorate_seams::{Seams, Task, spawn};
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
    /// As [`Machines::check`] and [`crate::check_versions`]. The member must not continue.
    pub async fn publish(&self, member: &MemberStore, seams: &Seams) -> Result<Task<()>, Error> {
        self.check()?;
        let (member, clock, supported) =
            (member.clone(), Arc::clone(&seams.clock), self.versions());
        let deadline = clock.now() + PUBLISH_TIMEOUT;
        let mut is_published = loop {
            match publish(&member, &supported).await {
                Ok(()) => break true,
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
        // A leader without machines has none to activate.
        let leading = (!self.is_empty()).then(|| {
            let (member, clock) = (member.clone(), Arc::clone(&clock));
            while_leading(Arc::new(member.clone()), move |term| {
                activation::run(member.clone(), Arc::clone(&clock), term)
            })
        });
        let maintenance = (!self.is_empty()).then(|| {
            let machines = self.clone();
            let store: SharedStore = Arc::new(member.clone());
            let proposer: Arc<dyn Proposer> = Arc::new(member.clone());
            while_leading(Arc::clone(&store), move |_| machines.maintain(&store, &proposer))
        });
        Ok(spawn(async move {
            let _tasks = [leading, maintenance];
            while !is_published {
                clock.sleep(RETRY_INTERVAL).await;
                is_published = publish(&member, &supported).await.is_ok();
            }
            drop(member);
            std::future::pending::<()>().await;
        }))
    }
}

async fn publish(member: &MemberStore, supported: &BTreeMap<String, u32>) -> Result<(), Error> {
    let id = activation::text(member.id());
    let mut json = serde_json::json!(supported);
    json[READ_BACK] = 0.into();
    json[EXACT] = 0.into();
    let json = (!supported.is_empty()).then(|| json.to_string());
    loop {
        let versions = Versions::read(member).await?;
        versions.check(supported)?;
        let published = versions.members().find(|(own, _)| *own == id).map(|(_, kv)| &kv.value[..]);
        if published == json.as_deref().map(str::as_bytes) {
            return Ok(());
        }
        let key = format!("{MEMBERS}{id}");
        let txn = match &json {
            Some(json) => Txn::put(key, json.clone()),
            None => Txn::delete(key),
        };
        if member.txn(txn.when(versions.none_raised())).await?.succeeded {
            return Ok(());
        }
    }
}
