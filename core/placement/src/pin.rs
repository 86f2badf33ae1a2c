//! Pins items to instances. The controller deletes the pin of a removed item.

use crate::Error;
use crate::context::Context;
use crate::keys::MAX_REPLICAS;
use crate::records::encode;
use quorate_coordination::retry::commit;
use quorate_store::{Compare, Error as StoreError, Txn};
use quorate_types::Revision;
use serde::{Deserialize, Serialize};

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Pin {
    pub(crate) instances: Vec<String>,
    #[serde(skip)]
    pub(crate) modified: Revision,
}

impl Context {
    pub(crate) async fn pin(&self, key: &[u8], instances: Vec<String>) -> Result<(), Error> {
        self.check_pin(key, &instances)?;
        let pin = encode(&Pin { instances, modified: Revision::NONE });
        let put = Txn::put(self.keys.pin(key), pin).when(Compare::present(self.keys.item(key)));
        match commit(&self.instance.store, put).await.map_err(quorate_store::Error::of_write) {
            Ok(response) if !response.succeeded => Err(self.not_found(key)),
            Ok(_) | Err(StoreError::AlreadyApplied { .. }) => self.catch_up(key).await,
            Err(error) => Err(error.into()),
        }
    }

    pub(crate) async fn unpin(&self, key: &[u8]) -> Result<(), Error> {
        self.instance.commit(Txn::delete(self.keys.pin(key))).await.map(drop)
    }

    fn check_pin(&self, key: &[u8], instances: &[String]) -> Result<(), Error> {
        let refuse = |reason: String| {
            Err(Error::invalid_input(format!(
                "cannot pin an item of placement {}: {reason}",
                self.name
            )))
        };
        let replicas = self.asked_replicas(key).unwrap_or(usize::MAX).min(MAX_REPLICAS);
        if !(1..=replicas).contains(&instances.len()) {
            return refuse(format!("name at least one instance, and at most {replicas}"));
        }
        let view = self.current()?;
        for (at, name) in instances.iter().enumerate() {
            if instances[..at].contains(name) {
                return refuse(format!("{name:?} is named twice"));
            }
            if view.servers.named(name).next().is_none() {
                return refuse(format!("no instance named {name:?} serves it"));
            }
        }
        Ok(())
    }
}
