//! Calculates the next sizes of a deployment's replica sets, or of a workload's versions. Pure.
//!
//! If the step is repeated while pods become ready, the new set reaches its full size and the old
//! ones become empty. A step never leaves more than `desired + max_surge` wanted pods, and never
//! reduces the available pods below `desired - max_unavailable`.
//!
//! Unstable: only for Quorate's own crates.

/// The limits of a rollout, in pods. Each number fits into 32 bits, but their sums may not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// `spec.replicas`.
    pub desired: i64,
    /// How many pods may exist above `desired`.
    pub max_surge: i64,
    /// How many pods below `desired` may be unavailable.
    pub max_unavailable: i64,
}

/// One replica set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// Wanted pods: `spec.replicas`.
    pub wanted: i64,
    /// Existing pods that are not being deleted: `status.replicas`.
    pub existing: i64,
    /// Available pods: `status.availableReplicas`.
    pub available: i64,
}

/// The next `spec.replicas` of every set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sizes {
    /// The size of the set with the current template.
    pub new: i64,
    /// The sizes of the others, in the given order.
    pub old: Vec<i64>,
}

impl Limits {
    /// How many pods must remain available.
    pub fn min_available(&self) -> i64 {
        (self.desired - self.max_unavailable).max(0)
    }

    fn max_total(&self) -> i64 {
        self.desired.saturating_add(self.max_surge)
    }
}

impl Size {
    /// The number of available pods that certainly remain after scaling: unavailable ones are
    /// deleted first. This is safe even if the status does not show the last step yet.
    fn kept_available(&self, size: i64) -> i64 {
        self.available.min(size)
    }

    /// The number of existing or wanted pods, whichever is higher.
    fn occupied(&self) -> i64 {
        self.wanted.max(self.existing)
    }
}

/// One step of `RollingUpdate`. `old` is sorted with the oldest set first.
pub fn rolling(new: Size, old: &[Size], limits: Limits) -> Sizes {
    let size = grow_new(new, old, limits);
    let old = shrink_old(new, size, old, limits);
    // Too many pods are left only if `spec.replicas` or `maxSurge` was reduced while new pods were
    // unavailable. The surplus is never higher than the number of these pods.
    let surplus = (size + old.iter().sum::<i64>() - limits.max_total()).max(0);
    Sizes { new: size - surplus, old }
}

fn grow_new(new: Size, old: &[Size], limits: Limits) -> i64 {
    if new.wanted >= limits.desired {
        return limits.desired;
    }
    let total = new.occupied() + old.iter().map(Size::occupied).sum::<i64>();
    let room = (limits.max_total() - total).max(0);
    limits.desired.min(new.wanted + room)
}

fn shrink_old(new: Size, new_size: i64, old: &[Size], limits: Limits) -> Vec<i64> {
    let mut sizes: Vec<i64> = old.iter().map(|set| set.wanted).collect();
    let new_available = new.kept_available(new_size);
    let wanted_total = new_size + sizes.iter().sum::<i64>();
    let not_yet_available = new_size - new_available;
    let mut removable = wanted_total - limits.min_available() - not_yet_available;
    if removable <= 0 {
        return sizes;
    }
    // Unavailable pods are removed first, which does not reduce availability.
    for (size, set) in sizes.iter_mut().zip(old) {
        let unavailable = *size - set.kept_available(*size);
        let taken = unavailable.min(removable).max(0);
        *size -= taken;
        removable -= taken;
    }
    // Then available pods are removed, down to the minimum.
    for (size, set) in sizes.iter_mut().zip(old) {
        let taken = set.kept_available(*size).min(removable).max(0);
        *size -= taken;
        removable -= taken;
    }
    sizes
}

/// One step of `Recreate`: no new pod is created while `old_left`, the number of old pods that have not
/// ended, is above zero.
pub fn recreate(new: Size, old: &[Size], old_left: i64, limits: Limits) -> Sizes {
    let all_gone = old_left == 0 && old.iter().all(|set| set.wanted == 0);
    let size = if all_gone { limits.desired } else { new.wanted.min(limits.desired) };
    Sizes { new: size, old: vec![0; old.len()] }
}

/// The step after `spec.replicas` was increased during a `RollingUpdate`: the additional pods that
/// the limits allow are distributed over all sets. Later steps continue the rollout.
pub fn grown(new: Size, old: &[Size], limits: Limits) -> Sizes {
    let all = || std::iter::once(&new).chain(old.iter().rev());
    let room = (limits.max_total() - all().map(Size::occupied).sum::<i64>()).max(0);
    let wanted: Vec<i64> = all().map(|set| set.wanted).collect();
    let mut sizes = shared(&wanted, room).into_iter();
    let new = sizes.next().unwrap_or(0).min(limits.desired);
    Sizes { new, old: sizes.rev().collect() }
}

/// A paused deployment follows `spec.replicas` but does not replace pods: each set keeps its share.
/// If there are no pods, the newest set gets all.
pub fn paused(new: Option<Size>, old: &[Size], limits: Limits) -> (Option<i64>, Vec<i64>) {
    let mut sizes: Vec<i64> = new.iter().chain(old.iter().rev()).map(|set| set.wanted).collect();
    let mut difference = limits.desired - sizes.iter().sum::<i64>();
    let is_rollout = sizes.iter().filter(|size| **size > 0).count() > 1;
    // During a rollout, the surge does not count as a difference.
    if difference < 0 && is_rollout && limits.desired > 0 {
        difference = (difference + limits.max_surge).min(0);
    }
    if sizes.iter().any(|size| *size > 0) {
        sizes = shared(&sizes, difference);
    } else if let Some(newest) = sizes.first_mut() {
        *newest = difference;
    }
    let mut sizes = sizes.into_iter();
    let new = new.and_then(|_| sizes.next());
    (new, sizes.rev().collect())
}

/// The sizes after adding `difference` pods (removing them if it is negative), in proportion to the
/// sizes.
fn shared(sizes: &[i64], difference: i64) -> Vec<i64> {
    let total = i128::from(sizes.iter().sum::<i64>().max(1));
    let (mut seen, mut given) = (0, 0);
    let share = |size: &i64| {
        seen += i128::from(*size);
        // Rounds to the nearest whole number; a half is left to the following sets.
        let due = (2 * i128::from(difference.abs()) * seen + total - 1) / (2 * total);
        let due = i64::try_from(due).unwrap_or(i64::MAX);
        let share = due - given;
        given = due;
        size + share * difference.signum()
    };
    sizes.iter().map(share).collect()
}
