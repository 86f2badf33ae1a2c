//! Decides whether an instance has room for a job. Pure.
//!
//! Invariant: a job leaves room for each heavier one that has waited since before it, so light jobs starve no heavy one.
//! That holds for the weight, and for each resource.

use crate::InstanceInfo;
use quorate_planner::unstable::Amounts;
use std::collections::BTreeMap;

/// Each job takes up to two streams of a connection that also carries requests to the store.
const MAX_JOBS: usize = 1024;
const MAX_RESERVATIONS: usize = 256;

/// The jobs of one pool on one instance.
#[derive(Default)]
pub(super) struct Admission {
    /// The weights of the admitted jobs, by their ids.
    running: BTreeMap<u64, u64>,
    /// The oldest first.
    waiting: Vec<Reservation>,
}

#[derive(Clone, PartialEq, Eq)]
pub(super) struct Reservation {
    /// Identifies the job among those that wait.
    pub(super) ticket: u64,
    pub(super) weight: u64,
    pub(super) needs: Amounts,
}

impl Admission {
    pub(super) fn load(&self) -> u64 {
        self.running.values().fold(0, |sum, weight| sum.saturating_add(*weight))
    }

    /// Whether a job fits into the capacity.
    pub(super) fn has_room(&self, weight: u64, ticket: u64, capacity: Option<u64>) -> bool {
        let heaviest = self.ahead_of(ticket).map(|it| it.weight).max().unwrap_or(0);
        let reserved = if (1..heaviest).contains(&weight) { heaviest } else { 0 };
        let needed = self.load().saturating_add(reserved).saturating_add(weight);
        capacity.is_none_or(|capacity| needed <= capacity) && self.running.len() < MAX_JOBS
    }

    /// What a job has to leave free of the resources that it needs.
    pub(super) fn spare(&self, needs: &Amounts, ticket: u64) -> Amounts {
        let spare = needs.iter().filter_map(|(resource, own)| {
            let most = self.ahead_of(ticket).filter_map(|it| it.needs.get(resource)).max()?;
            (most > own).then(|| (resource.clone(), *most))
        });
        spare.collect()
    }

    /// Takes the room for a job until [`release`](Self::release).
    pub(super) fn admit(&mut self, id: u64, weight: u64, ticket: u64) {
        self.waiting.retain(|it| it.ticket != ticket);
        self.running.insert(id, weight);
    }

    pub(super) fn release(&mut self, id: u64) {
        self.running.remove(&id);
    }

    /// Keeps room for a job until it is admitted or [cancelled](Self::cancel), unless it could never fit.
    pub(super) fn reserve(&mut self, reservation: Reservation, instance: &InstanceInfo) -> bool {
        let needs = reservation.needs.iter().map(|(name, need)| (instance.limit_of(name), *need));
        let limits = needs.chain([(instance.capacity, reservation.weight)]);
        let limited: Vec<_> = limits.filter_map(|(limit, need)| Some((limit?, need))).collect();
        let is_kept = !limited.is_empty()
            && limited.iter().all(|(limit, need)| need <= limit)
            && self.waiting.len() < MAX_RESERVATIONS;
        if is_kept {
            self.waiting.push(reservation);
        }
        is_kept
    }

    pub(super) fn cancel(&mut self, reservation: &Reservation) {
        self.waiting.retain(|it| it != reservation);
    }

    fn ahead_of(&self, ticket: u64) -> impl Iterator<Item = &Reservation> {
        self.waiting.iter().take_while(move |it| it.ticket != ticket)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The ticket of a job that has no reservation.
    const UNRESERVED: u64 = 0;

    fn cpu(amount: u64) -> Amounts {
        Amounts::from([("cpu".into(), amount)])
    }

    fn admit(admission: &mut Admission, id: u64, weight: u64, ticket: u64) -> bool {
        let has_room = admission.has_room(weight, ticket, Some(8));
        if has_room {
            admission.admit(id, weight, ticket);
        }
        has_room
    }

    #[test]
    fn only_lighter_and_later_jobs_leave_room_for_one_that_waits() {
        let instance = InstanceInfo::new("a").with_capacity(8);
        let waiting = |weight| Reservation { ticket: weight, weight, needs: Amounts::new() };
        let admission = &mut Admission::default();
        assert!(admit(admission, 1, 4, UNRESERVED));
        assert!(!admission.reserve(waiting(9), &instance), "it never fits");
        for weight in [2, 6] {
            assert!(admission.reserve(waiting(weight), &instance));
        }
        assert!(!admit(admission, 2, 1, UNRESERVED) && !admit(admission, 2, 2, UNRESERVED));
        assert!(admit(admission, 2, 0, UNRESERVED) && admit(admission, 3, 2, 2));
        admission.release(1);
        assert!(!admit(admission, 4, 1, UNRESERVED));
        assert!(admit(admission, 4, 6, 6));
        admission.release(3);
        assert!(admit(admission, 5, 1, UNRESERVED));
    }

    #[test]
    fn a_later_job_spares_the_resources_of_which_it_needs_less() {
        let instance = InstanceInfo::new("a").with_resource("cpu", 8);
        let waiting = |amount| Reservation { ticket: amount, weight: 1, needs: cpu(amount) };
        let mut admission = Admission::default();
        assert!(!admission.reserve(waiting(9), &instance), "it never fits");
        assert!(!admission.reserve(waiting(6), &InstanceInfo::new("b")), "nothing is limited");
        assert!(
            admission.reserve(waiting(2), &instance) && admission.reserve(waiting(6), &instance)
        );
        assert_eq!(admission.spare(&cpu(1), UNRESERVED), cpu(6));
        assert_eq!(admission.spare(&cpu(6), UNRESERVED), Amounts::new());
        assert_eq!(admission.spare(&cpu(2), 2), Amounts::new());
    }
}
