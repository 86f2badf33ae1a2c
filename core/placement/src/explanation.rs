//! Says where an item is, and why. Nothing is stored for that: the planner runs on the local view.

use crate::context::Context;
use crate::controller::{Problems, Snapshot, Targets};
use crate::follow::until;
use crate::holdings::HeldByOthers;
use crate::item::Item;
use crate::roster::Absences;
use crate::view::View;
use crate::{Error, Owner};
use quorate_types::Revision;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// The state of an item. `Display` gives it in one line.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Explanation {
    /// Its owners, in the order of [`crate::Placement::owners`].
    pub owners: Vec<Owner>,
    /// The name of the instance that is preparing to take over a replica.
    pub moving_to: Option<String>,
    /// Why a replica has no owner, or stays with one that it should leave.
    pub unplaced: Option<String>,
    /// What is wrong with the owners that have it only for want of better ones, by their names.
    pub misplaced: BTreeMap<String, String>,
    /// The names that were given to [`crate::Placement::pin`].
    pub pinned_to: Vec<String>,
    /// The errors of its tasks, by the names of the instances that are backing off from it.
    pub failures: BTreeMap<String, String>,
    /// How often it has failed lately on those instances.
    pub failure_count: u32,
}

impl fmt::Display for Explanation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.owners.is_empty() {
            f.write_str("no owner")?;
        }
        let mut separator = "owned by ";
        for owner in &self.owners {
            write!(f, "{separator}{} (epoch {})", owner.name(), owner.epoch())?;
            if owner.is_primary() {
                f.write_str(" as primary")?;
            }
            separator = ", ";
        }
        if let Some(successor) = &self.moving_to {
            write!(f, "; moving to {successor}")?;
        }
        if !self.pinned_to.is_empty() {
            write!(f, "; pinned to {}", self.pinned_to.join(", "))?;
        }
        for (instance, reason) in &self.misplaced {
            write!(f, "; misplaced on {instance}, which {reason}")?;
        }
        for (instance, message) in &self.failures {
            write!(f, "; failed on {instance}: {message}")?;
        }
        self.unplaced.iter().try_for_each(|reason| write!(f, "; {reason}"))
    }
}

/// The result of the last plan, so that explaining all items costs only one.
#[derive(Default)]
pub(crate) struct ReasonCache(tokio::sync::Mutex<Reasons>);

#[derive(Default)]
struct Reasons {
    revisions: [Revision; 2],
    absences: Absences,
    held: HeldByOthers,
    by_item: Arc<Problems>,
}

impl Context {
    pub(crate) async fn explain(&self, key: &[u8]) -> Result<Explanation, Error> {
        let lease = self.instance.state.borrow().registered()?.clone();
        self.view.borrow().check()?;
        self.check_shape(&self.view.borrow())?;
        self.catch_up(key).await?;
        // A call of `serve` takes one write to show.
        let is_pending =
            |view: &View| view.should_serve(lease.id) && view.servers.get(lease.id).is_none();
        tokio::select! {
            biased;
            () = lease.lost() => {}
            () = until(&self.view, |view| !is_pending(view)) => {}
        }
        let problems = self.problems().await?;
        let misplaced = problems.misplaced.get(key).cloned().unwrap_or_default();
        let unplaced = if self.instance.state.borrow().is_on_hold {
            Some("the cluster was restored, and grants nothing for one lease".to_owned())
        } else if self.view.borrow().servers.iter().next().is_none() {
            Some("no instance serves this placement: call `serve`".to_owned())
        } else {
            let problem = problems.waiting.get(key).or_else(|| problems.unplaced.get(key));
            problem.cloned().or_else(|| self.backing_off(key)).or_else(|| self.excess_replicas(key))
        };
        let view = self.current()?;
        Ok(Explanation { unplaced, misplaced, ..describe(&view, &view.item(key)) })
    }

    fn backing_off(&self, key: &[u8]) -> Option<String> {
        let item = self.view.borrow().item(key);
        let wait = item.retry_at()? - self.instance.clock().now();
        let error = &item.backoff.as_ref()?.last_error;
        let seconds = wait.as_secs() + 1;
        (!wait.is_zero()).then(|| {
            format!("it has failed on several instances, and is tried again within {seconds} s; it last {error}")
        })
    }

    /// The items that cannot go where they should, with the reasons.
    pub(crate) async fn problems(&self) -> Result<Arc<Problems>, Error> {
        let mut reasons = self.reasons.0.lock().await;
        let held = self.held_by_others();
        let (revisions, absences, snapshot) = {
            let (view, absences) = self.view_with_absences();
            let revisions = view.progress().map(|progress| progress.revision);
            let is_current = reasons.revisions == revisions
                && reasons.absences.has_same_waits(&absences)
                && reasons.held == held;
            let snapshot =
                (!is_current).then(|| Snapshot::of(&view, absences.clone()).beside(held.clone()));
            (revisions, absences, snapshot)
        };
        if let Some(snapshot) = snapshot {
            let item_type = self.item_type.clone();
            let plan = move || Targets::plan(item_type, snapshot).into_problems();
            let by_item = quorate_seams::spawn_blocking(plan).await.ok_or(Error::Stopped)?;
            *reasons = Reasons { revisions, absences, held, by_item: Arc::new(by_item) };
        }
        Ok(reasons.by_item.clone())
    }

    pub(crate) fn unsettled(&self) -> Vec<String> {
        let counts = self.replica_counts();
        let lease = self.instance.state.borrow().registered().map(|lease| lease.id);
        let (view, lease) = match lease.and_then(|lease| Ok((self.current()?, lease))) {
            Ok(current) => current,
            Err(error) => return vec![format!("{}: {error}", self.name)],
        };
        let acquired = self.acquired.read();
        let mut unsettled = Vec::new();
        for (key, item) in &view.items {
            let wanted = counts.of(key, item);
            let is_preparing = item.grant_of(lease).is_some() && !acquired.contains_key(key);
            let lacks_primary =
                wanted > 0 && self.item_type.policy.has_primary() && item.primary.is_none();
            if view.owners(item).len() != wanted
                || lacks_primary
                || item.moving.is_some()
                || is_preparing
            {
                let key = self.item_type.describe(key);
                unsettled.push(format!("{} {key}: {}", self.name, describe(&view, item)));
            }
        }
        unsettled
    }
}

fn describe(view: &View, item: &Item) -> Explanation {
    let moving = item.moving.filter(|moving| item.grant_of(moving.lease).is_none());
    let successor = moving.and_then(|moving| view.servers.get(moving.lease));
    let failures = || item.failures.iter().filter(|failure| !failure.is_refusal());
    Explanation {
        owners: view.owners(item),
        moving_to: successor.map(|server| server.info.name.clone()),
        unplaced: None,
        misplaced: BTreeMap::new(),
        pinned_to: item.pinned_to().to_vec(),
        failure_count: failures().map(|it| it.count).fold(0, u32::saturating_add),
        failures: failures().map(|it| (it.instance.clone(), it.message.clone())).collect(),
    }
}
