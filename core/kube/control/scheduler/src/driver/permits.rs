//! Pods that have a node and wait for a plugin's permission to be bound.

use super::binding::{Binding, changes_pod};
use super::gang;
use crate::Refusal;
use crate::cluster::ClusterState;
use crate::framework::any_plugin::Panicked;
use crate::framework::{Permit, PodView, SchedulerProfile};
use crate::planner::{FitError, FitErrorKind, Refused};
use crate::signature::Signature;
use quorate_resources::Object;
use quorate_seams::Monotonic;
use quorate_types::ObjectKey;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

/// The longest wait for permission, whatever a plugin returns.
const MAX_PERMIT_TIMEOUT: Duration = Duration::from_secs(24 * 60 * 60);

/// Pods that wait for permission.
#[derive(Debug, Default)]
pub(super) struct Permits {
    waiting: BTreeMap<ObjectKey, Binding>,
}

/// A pod that loses its reserved node.
#[derive(Debug)]
pub(super) struct RejectedPod {
    pub(super) binding: Binding,
    pub(super) verdict: Arc<FitError>,
    /// Whether it is tried again even if nothing in the cluster changes.
    pub(super) again: bool,
}

impl RejectedPod {
    fn by(plugin: &'static str, why: Refusal, binding: Binding) -> Self {
        Self { binding, verdict: FitError::of(plugin, why.0), again: false }
    }

    fn retried(plugin: &'static str, why: String, binding: Binding) -> Self {
        Self { binding, verdict: FitError::of(plugin, why), again: true }
    }
}

impl Permits {
    pub(super) fn add(&mut self, binding: Binding) {
        self.waiting.insert(binding.pod.info.key.clone(), binding);
    }

    pub(super) fn remove(&mut self, pod: &ObjectKey) -> Option<Binding> {
        self.waiting.remove(pod)
    }

    /// Makes a pod give up its node for a more important one. Returns whether it waits for permission.
    pub(super) fn preempt(&mut self, pod: &ObjectKey) -> bool {
        let Some(binding) = self.waiting.get_mut(pod) else { return false };
        binding.is_preempted = true;
        true
    }

    /// Whether this is a pod that waits, and more than its status has changed since it got its node.
    pub(super) fn is_outdated(&self, key: &ObjectKey, pod: &Object) -> bool {
        self.waiting.get(key).is_some_and(|binding| !binding.pod.is_like(pod))
    }

    pub(super) fn next_due(&self) -> Option<Monotonic> {
        self.waiting.values().filter_map(|binding| binding.until).min()
    }

    /// Asks the plugins about all waiting pods. Returns those that can be bound now, and those that
    /// lose their nodes. All pods of a gang get the same result.
    pub(super) fn ask(
        &mut self,
        profiles: &[&SchedulerProfile],
        cluster: &ClusterState,
        now: Monotonic,
    ) -> (Vec<Binding>, Vec<RejectedPod>) {
        let (mut allowed, mut waiting, mut refused) = (Vec::new(), Vec::new(), Vec::new());
        for mut binding in std::mem::take(&mut self.waiting).into_values() {
            if let Some((plugin, why)) = loss(&binding, cluster) {
                refused.push(RejectedPod::retried(plugin, why.to_owned(), binding));
                continue;
            }
            match permit(profiles[binding.lane], &mut binding) {
                Ok((_, Permit::Allow)) => allowed.push(binding),
                Ok((plugin, Permit::Deny(why))) => {
                    refused.push(RejectedPod::by(plugin, why, binding));
                }
                Err(panic) => refused.push(RejectedPod {
                    binding,
                    verdict: panic_verdict(panic),
                    again: true,
                }),
                Ok((plugin, Permit::Wait(limit))) => {
                    let until = *binding.until.get_or_insert(now + limit.min(MAX_PERMIT_TIMEOUT));
                    if until <= now {
                        let why =
                            format!("rejected due to timeout after waiting at plugin {plugin}");
                        refused.push(RejectedPod::retried(plugin, why, binding));
                    } else {
                        waiting.push(binding);
                    }
                }
            }
        }
        let allowed = refuse_whole_gangs(allowed, &mut refused);
        let waiting = refuse_whole_gangs(waiting, &mut refused);
        let gangs: HashSet<Signature> = waiting.iter().filter_map(Binding::gang).collect();
        let waits = |binding: &Binding| binding.gang().is_some_and(|gang| gangs.contains(&gang));
        let (others, allowed): (Vec<Binding>, Vec<Binding>) = allowed.into_iter().partition(waits);
        waiting.into_iter().chain(others).for_each(|binding| self.add(binding));
        let mut ready = Vec::with_capacity(allowed.len());
        for mut binding in allowed {
            match prepare(profiles[binding.lane], &mut binding) {
                Ok(()) => ready.push(binding),
                Err(verdict) => refused.push(RejectedPod { binding, verdict, again: true }),
            }
        }
        (refuse_whole_gangs(ready, &mut refused), refused)
    }
}

/// The verdict for a pod at which a plugin has panicked.
fn panic_verdict(panic: Panicked) -> Arc<FitError> {
    FitError::with_kind(FitErrorKind::Panicked, panic.0, Refusal::from(panic).0)
}

/// The reason if a pod loses its node whatever the plugins answer.
fn loss(binding: &Binding, cluster: &ClusterState) -> Option<(&'static str, &'static str)> {
    if binding.is_preempted {
        return Some(("DefaultPreemption", "preempted while waiting for permission"));
    }
    // Others of its gang may have been deleted, or have changed and found no node again.
    let member = binding.pod.gang.as_ref()?;
    let is_whole = cluster.members(member.id) >= member.gang.size;
    (!is_whole).then_some((gang::PLUGIN, "too few pods of its gang have a node"))
}

/// If one pod of a gang loses its node, all of them do. Returns the other bindings.
fn refuse_whole_gangs(bindings: Vec<Binding>, refused: &mut Vec<RejectedPod>) -> Vec<Binding> {
    let reason =
        |one: &RejectedPod| Some((one.binding.gang()?, (Arc::clone(&one.verdict), one.again)));
    let reasons: HashMap<Signature, (Arc<FitError>, bool)> =
        refused.iter().filter_map(reason).collect();
    let mut kept = Vec::with_capacity(bindings.len());
    for binding in bindings {
        match binding.gang().and_then(|gang| reasons.get(&gang).cloned()) {
            Some((verdict, again)) => refused.push(RejectedPod { binding, verdict, again }),
            None => kept.push(binding),
        }
    }
    kept
}

/// The first answer other than [`Permit::Allow`], if there is one.
fn permit(
    profile: &SchedulerProfile,
    binding: &mut Binding,
) -> Result<(&'static str, Permit), Panicked> {
    let pod = PodView::new(&binding.pod);
    for ((plugin, _), state) in profile.plugins.iter().zip(&mut binding.states) {
        let answer = plugin.permit(state, pod, &binding.node)?;
        if answer != Permit::Allow {
            return Ok((plugin.name(), answer));
        }
    }
    Ok(("", Permit::Allow))
}

/// Lets all plugins reserve what the pod needs. If one refuses, the reservations are undone.
pub(super) fn reserve(profile: &SchedulerProfile, binding: &mut Binding) -> Result<(), Refused> {
    let pod = PodView::new(&binding.pod);
    for at in 0..profile.plugins.len().min(binding.states.len()) {
        let plugin = &profile.plugins[at].0;
        if let Err(why) = plugin.reserve(&mut binding.states[at], pod, &binding.node) {
            unreserve_first(profile, binding, at);
            return Err((plugin.name(), why));
        }
    }
    Ok(())
}

/// Tells the plugins that the pod will not run on its node.
pub(super) fn unreserve(profile: &SchedulerProfile, binding: &mut Binding) {
    unreserve_first(profile, binding, binding.states.len());
}

fn unreserve_first(profile: &SchedulerProfile, binding: &mut Binding, count: usize) {
    let pod = PodView::new(&binding.pod);
    let plugins = profile.plugins.iter().zip(&mut binding.states).take(count);
    for ((plugin, _), state) in plugins {
        plugin.unreserve(state, pod, &binding.node);
    }
}

/// Tells the plugins that the pod is bound.
pub(super) fn bound(profile: &SchedulerProfile, binding: &mut Binding) {
    let pod = PodView::new(&binding.pod);
    for ((plugin, _), state) in profile.plugins.iter().zip(&mut binding.states) {
        plugin.post_bind(state, pod, &binding.node);
    }
}

/// Adds the writes of `pre_bind` to the binding, and lets plugins replace the bind itself.
fn prepare(profile: &SchedulerProfile, binding: &mut Binding) -> Result<(), Arc<FitError>> {
    let pod = PodView::new(&binding.pod);
    let mut own = None;
    let mut more = Vec::new();
    for ((plugin, _), state) in profile.plugins.iter().zip(&mut binding.states) {
        let changes = plugin.pre_bind(state, pod, &binding.node).map_err(panic_verdict)?;
        more.extend(changes.map_err(|why| FitError::of(plugin.name(), why.0))?);
        if own.is_none()
            && let Some(changes) = plugin.bind(state, pod, &binding.node).map_err(panic_verdict)?
        {
            if !changes.iter().any(|change| changes_pod(change, &pod.entry.info)) {
                let why = format!("plugin {} did not bind the pod", plugin.name());
                return Err(FitError::of(plugin.name(), why));
            }
            own = Some(changes);
        }
    }
    if let Some(own) = own {
        // The first change is the one that sets the node.
        binding.changes.splice(..1, own);
    }
    binding.changes.extend(more);
    Ok(())
}
