//! The planned owners of all items, and which items are not with them yet. Pure.

use super::claims::Liveness;
use super::primaries::Primaries;
use super::room::Room;
use super::servers::Servers;
use super::step::{Step, claims_txn};
use super::target::{Priority, Target};
use super::undecodable::MAX_LISTED;
use crate::holdings::HeldByOthers;
use crate::item::Item;
use crate::item_type::{Candidate, ItemType};
use crate::keys::Keys;
use crate::records::Records;
use crate::roster::Absences;
use crate::view::View;
use bytes::Bytes;
use quorate_planner::unstable::Memory;
use quorate_planner::{Planner, plan};
use quorate_seams::Monotonic;
use quorate_store::Txn;
use quorate_types::Revision;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// What a plan is made from.
pub(crate) struct Snapshot {
    servers: Records,
    absences: Absences,
    held: HeldByOthers,
    items: Vec<(Bytes, Arc<Item>)>,
}

impl Snapshot {
    pub(crate) fn of(view: &View, absences: Absences) -> Self {
        let items = view.items.iter().map(|(key, item)| (key.clone(), item.clone()));
        Self {
            servers: view.servers.clone(),
            absences,
            held: HeldByOthers::new(),
            items: items.collect(),
        }
    }

    /// Adds what others hold on the servers.
    pub(crate) fn beside(self, held: HeldByOthers) -> Self {
        Self { held, ..self }
    }
}

/// What a plan cannot mend, by item.
#[derive(Default)]
pub(crate) struct Problems {
    pub(crate) unplaced: BTreeMap<Bytes, String>,
    /// For whom replicas wait.
    pub(crate) waiting: BTreeMap<Bytes, String>,
    /// The reasons, by the names of the owners.
    pub(crate) misplaced: BTreeMap<Bytes, BTreeMap<String, String>>,
}

pub(crate) struct Targets {
    item_type: ItemType,
    servers: Servers,
    absences: Absences,
    planner: Planner<Candidate>,
    primaries: Primaries,
    targets: BTreeMap<Bytes, Target>,
    /// The items with a replica that can be granted.
    to_grant: BTreeSet<Bytes>,
    /// Those of them that back off instead, by the end of their wait.
    to_retry: BTreeSet<(Monotonic, Bytes)>,
    /// The items with a replica that can begin to move, by [`Target::priority`].
    to_move: BTreeSet<(Priority, Bytes)>,
    /// The items whose claims are outdated, and have no grant or move to go along with.
    to_remember: BTreeSet<Bytes>,
    /// The items that this release cannot decode, by when they were written.
    undecodable: BTreeSet<(Revision, Bytes)>,
    /// By create revision.
    moves_in_flight: BTreeSet<(Revision, Bytes)>,
    /// The number of items with a replica that cannot go where it should.
    unplaced: usize,
    /// The number of replicas that have their planned owners for want of better ones.
    pub(super) misplaced: usize,
    /// Whether the planned loads have changed, so that a new plan may be a better one.
    pub(super) is_outdated: bool,
}

impl Targets {
    /// Plans all items. Moves in flight count as done.
    pub(crate) fn plan(item_type: ItemType, snapshot: Snapshot) -> Self {
        let servers = Servers::new(&snapshot.servers, &snapshot.held);
        let absences = snapshot.absences;
        let liveness = Liveness { servers: &servers, absences: &absences };
        let mut targets = Vec::with_capacity(snapshot.items.len());
        for (key, item) in snapshot.items {
            let target = Target::new(&key, item, &item_type, liveness);
            targets.push((key, target));
        }
        let mut planned: Vec<&mut Target> = targets.iter_mut().map(|(_, target)| target).collect();
        planned.retain(|target| target.candidate.is_some());
        // Balance moves the first items first, and those of stand-ins have less reason to stay.
        planned.sort_by_key(|target| !target.has_stand_in);
        let items = planned.iter().filter_map(|target| {
            let item = quorate_planner::Item::new(target.candidate.as_ref()?);
            Some(item.owned_by(&target.owners).remembering(target.memory()))
        });
        let plan = plan(&item_type.policy, &servers.infos, &items.collect::<Vec<_>>());
        for (at, target) in planned.iter_mut().enumerate() {
            plan.owners(at).clone_into(&mut target.owners);
            target.unplaced = plan.unplaced(at).map(ToString::to_string);
        }
        for (position, step) in plan.moves().iter().enumerate() {
            planned[step.item].priority.get_or_insert((step.reason, position));
        }
        let mut this = Self {
            item_type,
            primaries: Primaries::new(&servers),
            unplaced: 0,
            misplaced: 0,
            servers,
            absences,
            planner: plan.into_planner(),
            targets: BTreeMap::new(),
            to_grant: BTreeSet::new(),
            to_retry: BTreeSet::new(),
            to_move: BTreeSet::new(),
            to_remember: BTreeSet::new(),
            undecodable: BTreeSet::new(),
            moves_in_flight: BTreeSet::new(),
            is_outdated: false,
        };
        if this.item_type.policy.has_primary() {
            this.plan_primaries(&mut planned);
        }
        for (key, target) in &mut targets {
            if let Some(candidate) = &target.candidate {
                target.misplaced = this.planner.misplaced(candidate, &target.owners);
                // Other items may move once this one has proved stable.
                this.is_outdated |= candidate.is_unstable;
            }
            target.update_claims(this.liveness());
            this.track(key, target);
        }
        Self { targets: targets.into_iter().collect(), ..this }
    }

    /// After the first round, each change evens out the numbers of primaries, so the rounds end.
    fn plan_primaries(&mut self, targets: &mut [&mut Target]) {
        for target in &mut *targets {
            let preferred = target.preferred_primary(self.liveness());
            target.primary = preferred.filter(|server| target.owners.contains(&Some(*server)));
            self.primaries.add(target.primary);
        }
        // Roles that have to move anyway fill the gaps first.
        targets.sort_by_key(|target| target.primary.is_some());
        let mut has_changed = true;
        while std::mem::take(&mut has_changed) {
            for target in &mut *targets {
                let before = target.primary;
                self.primaries.remove(before);
                target.primary =
                    self.primaries.choose(&target.item, &target.owners, before, &self.servers);
                has_changed |= target.primary != before;
            }
        }
    }

    pub(crate) fn into_problems(self) -> Problems {
        let mut problems = Problems::default();
        for (key, target) in self.targets {
            if target.awaited > 0 {
                let names = target.claimants.awaited.join(" and ");
                let names = if names.is_empty() { "other instances" } else { &names };
                problems.waiting.insert(key.clone(), format!("it waits for {names} to return"));
            }
            for (server, reason) in target.misplaced {
                let name = self.servers.infos[server].name.clone();
                problems.misplaced.entry(key.clone()).or_default().insert(name, reason.0);
            }
            problems.unplaced.extend(target.unplaced.map(|reason| (key, reason)));
        }
        problems
    }

    /// Takes from the previous plan the sizes of removed items whose tasks still run.
    pub(super) fn inherit_sizes(&mut self, previous: &Self) {
        for (key, target) in &mut self.targets {
            if target.candidate.is_none()
                && let Some(known) = previous.targets.get(key)
            {
                target.size = known.size.clone();
                self.servers.add_load(&target.item, &target.size);
            }
        }
    }

    /// Takes a change of what others hold. That calls for a new plan only if it may leave room for an
    /// item that lacks it, or may take the room that a step is waiting for.
    pub(super) fn set_held_by_others(&mut self, all: &HeldByOthers) {
        let wants_room = self.unplaced > 0 || self.misplaced > 0;
        let has_steps =
            !self.to_grant.is_empty() || !self.to_retry.is_empty() || !self.to_move.is_empty();
        for (server, record) in self.servers.records.iter().enumerate() {
            let held = all.get(&record.lease).cloned().unwrap_or_default();
            let known = &mut self.servers.infos[server].held_by_others;
            if held == *known {
                continue;
            }
            let has_freed = known.iter().any(|(name, amount)| held.get(name) < Some(amount));
            self.is_outdated |= has_steps || (has_freed && wants_room);
            known.clone_from(&held);
            self.planner.set_held_by_others(server, held);
        }
    }

    pub(super) fn len(&self) -> usize {
        self.targets.len()
    }

    /// The keys of the latest items that this release cannot decode.
    pub(super) fn undecodable(&self) -> Vec<Vec<u8>> {
        self.undecodable.iter().rev().take(MAX_LISTED).map(|(_, key)| key.to_vec()).collect()
    }

    /// Takes the change of one item, without looking at the others.
    pub(super) fn update(&mut self, key: Bytes, item: Arc<Item>) {
        let old = self.targets.remove(&key).unwrap_or_default();
        self.untrack(&key, &old);
        let planned_primary = old.primary;
        let mut new = if self.has_left_plan(&old, &item) {
            self.place(&key, item, &old, None)
        } else if item.row != old.item.row
            || item.failures != old.item.failures
            || item.pin != old.item.pin
        {
            self.place(&key, item, &old, Some(&old.owners))
        } else {
            Target { item, ..old }
        };
        if self.item_type.policy.has_primary() {
            self.primaries.remove(planned_primary);
            let present = new.preferred_primary(self.liveness()).or(planned_primary);
            new.primary = self.primaries.choose(&new.item, &new.owners, present, &self.servers);
            self.is_outdated |= new.primary != planned_primary;
        }
        if !new.item.is_empty() {
            new.update_claims(self.liveness());
            self.track(&key, &new);
            self.targets.insert(key, new);
        }
    }

    /// The next transactions that create grants.
    pub(super) fn grants(&self, keys: &Keys, limit: usize) -> Vec<Txn> {
        self.grants_for(self.to_grant.iter(), keys, limit)
    }

    /// The next transactions that create grants for items whose back-off has ended.
    pub(super) fn retries(&self, keys: &Keys, limit: usize, now: Monotonic) -> Vec<Txn> {
        let due = self.to_retry.iter().take_while(|(at, _)| *at <= now);
        self.grants_for(due.map(|(_, key)| key), keys, limit)
    }

    pub(super) fn next_retry(&self) -> Option<Monotonic> {
        self.to_retry.first().map(|(at, _)| *at)
    }

    pub(super) fn moves_in_flight(&self) -> usize {
        self.moves_in_flight.len()
    }

    /// The create revision of the oldest move in flight.
    pub(super) fn oldest_move(&self) -> Option<Revision> {
        self.moves_in_flight.first().map(|(created, _)| *created)
    }

    /// Whether any move is planned or in flight.
    pub(super) fn has_moves(&self) -> bool {
        !self.to_move.is_empty() || !self.moves_in_flight.is_empty()
    }

    /// The next transactions that create moves. A move waits until others have made room for it.
    pub(super) fn moves(&self, keys: &Keys, limit: usize, now: Monotonic) -> Vec<Txn> {
        let txns = self.moves_within(Some(self.servers.room()), keys, limit, now);
        if txns.is_empty() && self.moves_in_flight.is_empty() {
            // Items that trade places between full servers would wait for each other.
            return self.moves_within(None, keys, 1, now);
        }
        txns
    }

    /// The next transactions that write only claims.
    pub(super) fn claims(&self, keys: &Keys, limit: usize) -> Vec<Txn> {
        let txns = self.to_remember.iter().map(|key| {
            let Target { item, new_claims, .. } = &self.targets[key];
            claims_txn(key, item, new_claims.clone(), keys)
        });
        txns.take(limit).collect()
    }

    fn liveness(&self) -> Liveness<'_> {
        Liveness { servers: &self.servers, absences: &self.absences }
    }

    fn grants_for<'a>(
        &self,
        items: impl Iterator<Item = &'a Bytes>,
        keys: &Keys,
        limit: usize,
    ) -> Vec<Txn> {
        let mut room = self.servers.room();
        let txns = items.filter_map(|key| {
            let target @ Target { item, owners, primary, size, .. } = &self.targets[key];
            let step = Step::grant(item, owners, &self.servers)?.reserve(&mut room, size)?;
            let txn = step.with_primary(item, *primary).txn(key, item, &self.servers, keys);
            Some(target.with_claims(txn, key, keys))
        });
        txns.take(limit).collect()
    }

    /// Without `room`, every move fits.
    fn moves_within(
        &self,
        mut room: Option<Room<'_>>,
        keys: &Keys,
        limit: usize,
        now: Monotonic,
    ) -> Vec<Txn> {
        let txns = self.to_move.iter().filter_map(|(_, key)| {
            let target @ Target { item, size, .. } = &self.targets[key];
            if item.retry_at().is_some_and(|at| now < at) {
                return None;
            }
            let mut step = target.relocation(&self.servers)?;
            if let Some(room) = &mut room {
                step = step.reserve(room, size)?;
            }
            Some(target.with_claims(step.txn(key, item, &self.servers, keys), key, keys))
        });
        txns.take(limit).collect()
    }

    /// Whether a replica has gone to another server than planned, or has left one on which it
    /// was kept for want of a better one, or on which others may now take its resources.
    fn has_left_plan(&self, old: &Target, item: &Item) -> bool {
        let is_unplanned = item.grants.iter().any(|grant| {
            let planned = old.owners.get(usize::from(grant.replica));
            !old.item.grants.contains(grant) && planned != Some(&self.servers.position(grant.lease))
        });
        let has_lost_room = old.size.needs.is_some()
            && old.item.holders().any(|lease| {
                let server = self.servers.position(lease);
                server.is_some() && old.owners.contains(&server) && item.replica_of(lease).is_none()
            });
        is_unplanned
            || has_lost_room
            || (old.unplaced.is_some() && !item.holders().eq(old.item.holders()))
    }

    /// Plans one item again. It keeps the `preferred` owners if they still suit it, and otherwise
    /// starts from its present ones.
    fn place(
        &mut self,
        key: &[u8],
        item: Arc<Item>,
        old: &Target,
        preferred: Option<&[Option<usize>]>,
    ) -> Target {
        if let Some(candidate) = &old.candidate {
            self.planner.remove(candidate, &old.owners);
        }
        let mut new = Target::new(key, item, &self.item_type, self.liveness());
        let Some(candidate) = &new.candidate else {
            self.is_outdated |= old.candidate.is_some();
            // It takes up room until its tasks have ended.
            return Target { size: old.size.clone(), ..new };
        };
        if let Some(preferred) = preferred
            && self.place_at(candidate, preferred, new.awaited)
        {
            new.owners = preferred.to_vec();
            new.priority = old.priority;
        } else {
            let mut owners = new.owners.clone();
            let placed = self.planner.place_remembering(candidate, &mut owners, new.memory());
            new.unplaced = placed.err().map(|unplaced| unplaced.to_string());
            new.owners = owners;
        }
        new.misplaced = self.planner.misplaced(candidate, &new.owners);
        self.is_outdated |= new.size != old.size
            || new.item.pin != old.item.pin
            || new.owners != old.owners
            || new.item.failures != old.item.failures;
        new
    }

    /// Adds an item to the planned loads only if the planner leaves it with these owners.
    fn place_at(
        &mut self,
        candidate: &Candidate,
        wanted: &[Option<usize>],
        awaited: usize,
    ) -> bool {
        if wanted.is_empty() {
            return false;
        }
        let mut owners = wanted.to_vec();
        let memory = Memory { awaited, ..Memory::default() };
        let placed = self.planner.place_remembering(candidate, &mut owners, memory);
        let stays = placed.is_ok() && owners == wanted;
        if !stays {
            self.planner.remove(candidate, &owners);
        }
        stays
    }

    fn track(&mut self, key: &Bytes, target: &Target) {
        let Target { item, owners, .. } = target;
        self.servers.add_load(item, &target.size);
        self.unplaced += usize::from(target.unplaced.is_some());
        self.misplaced += target.misplaced.len();
        self.moves_in_flight.extend(item.moving.map(|moving| (moving.created, key.clone())));
        let grant = Step::grant(item, owners, &self.servers);
        let needs_grant = grant.is_some();
        let needs_move = target.relocation(&self.servers).is_some();
        if let Some(row) = &item.row
            && target.candidate.is_none()
        {
            self.undecodable.insert((row.modified, key.clone()));
        }
        if let Some(Step::Grant(_)) = grant
            && let Some(at) = item.retry_at()
        {
            self.to_retry.insert((at, key.clone()));
        } else if needs_grant {
            self.to_grant.insert(key.clone());
        }
        if needs_move {
            self.to_move.insert((target.priority, key.clone()));
        }
        if !needs_grant && !needs_move && target.has_outdated_claims() {
            self.to_remember.insert(key.clone());
        }
    }

    fn untrack(&mut self, key: &Bytes, target: &Target) {
        self.servers.remove_load(&target.item, &target.size);
        self.unplaced -= usize::from(target.unplaced.is_some());
        self.misplaced -= target.misplaced.len();
        if let Some(moving) = target.item.moving {
            self.moves_in_flight.remove(&(moving.created, key.clone()));
        }
        if let Some(at) = target.item.retry_at() {
            self.to_retry.remove(&(at, key.clone()));
        }
        if let Some(row) = &target.item.row {
            self.undecodable.remove(&(row.modified, key.clone()));
        }
        self.to_grant.remove(key);
        self.to_remember.remove(key);
        self.to_move.remove(&(target.priority, key.clone()));
    }
}
