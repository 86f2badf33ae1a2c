//! Chooses the controller among the servers of a placement.
//!
//! The controller acknowledges every change of the servers by writing its key again. If it does not,
//! another server takes the key, which fences the former controller. So a failover never waits for
//! the lease of a dead controller, and nothing is written at rest.

use super::run::control;
use super::undecodable::relieve;
use crate::context::Context;
use crate::follow::{find, until};
use crate::view::View;
use crate::writes;
use quorate_seams::{spawn, timeout};
use quorate_store::{Compare, Txn};
use quorate_types::{LeaseId, Revision};
use std::sync::Arc;
use std::time::Duration;

/// How long the servers wait for those ahead of them.
const TURN: Duration = Duration::from_millis(500);

/// Runs the controller whenever this instance is elected.
pub(crate) async fn campaign(context: Arc<Context>, lease: LeaseId) {
    let _claims = spawn(claim(context.clone(), lease));
    let _relief = spawn(relieve(context.clone(), lease));
    loop {
        until(&context.view, |view| view.is_controller(lease)).await;
        tracing::debug!(placement = &*context.name, "this instance is now the controller");
        tokio::select! {
            biased;
            () = until(&context.view, |view| !view.is_controller(lease)) => {}
            // It ends only if planning has panicked.
            _ = control(&context, lease) => context.instance.clock().sleep(TURN).await,
        }
    }
}

async fn claim(context: Arc<Context>, lease: LeaseId) {
    let Context { instance, keys, view, .. } = &*context;
    loop {
        let (turn, seen) = find(view, |view| Some((turn(view, lease)?, view.controller))).await;
        let replaced = until(view, |view| view.controller != seen);
        if turn > 0 && timeout(instance.clock(), TURN * turn, replaced).await.is_some() {
            continue;
        }
        let revision = view.borrow().control.revision;
        if view.borrow().controller != seen {
            continue;
        }
        let name = instance.options.info.name.clone();
        let modified = seen.map_or(Revision::NONE, |claim| claim.modified);
        let txn = Txn::ops([writes::put(keys.controller.clone(), name.into(), lease)])
            .when(Compare::mod_revision(keys.controller.clone(), modified));
        instance.write(txn).await;
        until(view, |view| view.control.revision > revision).await;
    }
}

/// After how many turns an instance writes the key; `None` if there is no need. The controller goes
/// first, then the oldest server, and in each further turn twice as many as before.
fn turn(view: &View, lease: LeaseId) -> Option<u32> {
    let own = view.servers.get(lease)?;
    let controller = view.controller.filter(|claim| view.servers.get(claim.lease).is_some());
    if controller.is_some_and(|claim| claim.modified >= view.servers_revision) {
        return None;
    }
    if view.is_controller(lease) {
        return Some(0);
    }
    let older = view.servers.iter().filter(|server| server.created < own.created);
    let ahead = older.filter(|server| !view.is_controller(server.lease)).count();
    Some(u32::from(controller.is_some()) + (ahead + 1).ilog2())
}
