//! Tells a second instance of a name from a restart.
//!
//! Both find an older record with their name. An instance that still runs objects to the newer
//! record, which a dead one cannot do.

use crate::follow::{find, until};
use crate::instance::{Instance, State};
use crate::records::Record;
use crate::{Error, keys, writes};
use bytes::Bytes;
use quorate_seams::timeout;
use quorate_store::{Compare, Txn};
use quorate_types::{LeaseId, Revision};
use std::time::Duration;

/// How long a start waits for an objection.
const OBJECTION_TIMEOUT: Duration = Duration::from_secs(1);

impl State {
    /// The other records with this instance's name. One at the same address is from before a restart.
    fn namesakes(&self, lease: LeaseId) -> impl Iterator<Item = &Record> {
        let address = &self.info.address;
        self.instances.named(&self.info.name).filter(move |other| {
            other.lease != lease && (address.is_empty() || other.info.address != *address)
        })
    }
}

impl Instance {
    /// Fails if a running instance objects to this one's name.
    pub(crate) async fn check_name(&self, lease: LeaseId) -> Result<(), Error> {
        let namesake = self.state.borrow().namesakes(lease).min_by_key(|it| it.created).cloned();
        let Some(Record { info, .. }) = namesake else { return Ok(()) };
        if timeout(self.clock(), OBJECTION_TIMEOUT, self.objection(lease)).await.is_none() {
            return Ok(());
        }
        Err(Error::DuplicateName { name: info.name.clone(), address: info.address.clone() })
    }

    /// Objects to newer instances of this name, and logs the objection of an older one.
    pub(crate) async fn defend_name(&self, lease: LeaseId) {
        let report = async {
            self.objection(lease).await;
            let name = &self.options.info.name;
            tracing::error!(name, "a running instance already has this name: rename one of them");
        };
        futures::future::join(report, self.object(lease)).await;
    }

    async fn objection(&self, lease: LeaseId) {
        until(&self.state, |state| state.duplicates.contains(&lease)).await;
    }

    async fn object(&self, lease: LeaseId) {
        let mut seen = Revision::NONE;
        loop {
            let newer = find(&self.state, |state| {
                let after = seen.max(state.instances.get(lease)?.created);
                let newer = state.namesakes(lease).filter(|other| other.created > after);
                newer.min_by_key(|other| other.created).cloned()
            })
            .await;
            seen = newer.created;
            let name = &newer.info.name;
            let address = &newer.info.address;
            tracing::error!(name, address, "another instance uses this name: rename one of them");
            let put = writes::put(keys::duplicate(newer.lease), Bytes::new(), newer.lease);
            self.write(Txn::ops([put]).when(Compare::present(keys::instance(newer.lease)))).await;
        }
    }
}
