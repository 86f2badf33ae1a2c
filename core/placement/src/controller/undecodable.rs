//! A controller that cannot decode an item yields to a server that can.
//!
//! The controller lists such items under its lease, and the other servers try them. The list outlasts its term.
//!
//! Invariant: a server that has a list of its own takes over only once for each version of an item and of the servers. So two
//! releases that each lack something do not take turns for ever.

use crate::context::Context;
use crate::follow::{find, until};
use crate::records::encode;
use crate::view::View;
use crate::writes;
use bytes::Bytes;
use quorate_store::{Compare, Txn};
use quorate_types::{LeaseId, Revision};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The most items in a list. It has the latest, so that old ones which nobody decodes hide none.
pub(super) const MAX_LISTED: usize = 16;

/// An item as of a revision of its row and one of the servers.
type Occasion = (Bytes, Revision, Revision);

/// Makes the controller's list what it should be.
pub(super) async fn publish(context: &Context, lease: LeaseId, items: Vec<Vec<u8>>) {
    let is_current = |view: &View| {
        view.undecodable.get(&lease).map_or(items.is_empty(), |listed| *listed == items)
    };
    if is_current(&context.view.borrow()) {
        return;
    }
    let key = context.keys.undecodable_by(lease);
    let txn = if items.is_empty() {
        Txn::delete(key)
    } else {
        Txn::ops([writes::put(key, encode(&items), lease)])
    };
    // Placing the other items matters more, and the next round tries again.
    if let Ok(done) = context.instance.store.txn(txn).await {
        until(&context.view, |view| is_current(view) || view.control.revision >= done.revision)
            .await;
    }
}

/// Takes the controller's key whenever this server can decode an item that the controller cannot.
pub(super) async fn relieve(context: Arc<Context>, lease: LeaseId) {
    let Context { instance, keys, view, item_type, .. } = &*context;
    let mut undecodable = BTreeSet::new();
    let mut tried = BTreeSet::new();
    loop {
        let (claim, occasion, value) = find(view, |view| {
            view.servers.get(lease)?;
            let claim = view.controller.filter(|claim| claim.lease != lease)?;
            let has_own_list = view.undecodable.contains_key(&lease);
            view.undecodable.get(&claim.lease)?.iter().find_map(|key| {
                let (key, item) = view.items.get_key_value(&key[..])?;
                let row = item.row.as_ref()?;
                let occasion: Occasion = (key.clone(), row.modified, view.servers_revision);
                let is_spent =
                    undecodable.contains(&occasion) || (has_own_list && tried.contains(&occasion));
                (!is_spent).then(|| (claim, occasion, row.value.clone()))
            })
        })
        .await;
        for known in [&mut undecodable, &mut tried] {
            known.retain(|(key, modified, servers): &Occasion| {
                *servers == occasion.2 && (*key != occasion.0 || *modified == occasion.1)
            });
        }
        if item_type.decode(&occasion.0, &value).is_err() {
            undecodable.insert(occasion);
            continue;
        }
        let name = instance.options.info.name.clone();
        let txn = Txn::ops([writes::put(keys.controller.clone(), name.into(), lease)])
            .when(Compare::mod_revision(keys.controller.clone(), claim.modified));
        if instance.write(txn).await.succeeded {
            let item = item_type.describe(&occasion.0);
            tracing::info!(
                placement = &*context.name,
                item,
                "this instance takes over from a controller that cannot decode an item"
            );
            tried.insert(occasion);
        }
        until(view, |view| view.controller != Some(claim)).await;
    }
}
