//! How the items of one placement are placed.

use crate::resources::NeedsId;
use crate::unstable::Amounts;
use crate::{Filter, InstanceInfo, MAX_SCORE, Refusal, Score};
use std::collections::BTreeMap;
use std::fmt;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::sync::Arc;
use std::time::Duration;

/// How many planned moves may be in flight at first, unless the policy has a limit.
const INITIAL_MOVES: usize = 16;

/// The most replicas that [`Policy::replicas_by`] can give an item, whose value may say anything.
const MAX_OWN_REPLICAS: usize = 4096;

type Property<T, V = u64> = Arc<dyn Fn(&T) -> V + Send + Sync>;

/// How items of the type `T` are placed. By default each has one owner, and all weigh the same.
#[must_use]
pub struct Policy<T> {
    replicas: usize,
    replicas_by: Option<Property<T, usize>>,
    max_own_replicas: usize,
    max_moves: Option<usize>,
    prepare_timeout: Duration,
    grace_period: Duration,
    wait_for_return: Duration,
    tolerance: Option<u32>,
    has_primary: bool,
    restarts_on_change: bool,
    has_fast_failover: bool,
    pub(crate) has_strict_zones: bool,
    pub(crate) has_strict_filters: bool,
    pub(crate) packs: bool,
    pub(crate) stays: bool,
    /// The names of the instances to which an item is pinned.
    pub(crate) pins: fn(&T) -> &[String],
    is_unstable: fn(&T) -> bool,
    weight: Option<Property<T>>,
    needs: Option<Property<T, Amounts>>,
    group: Option<Property<T>>,
    filters: Vec<Arc<dyn Filter<T>>>,
    scores: Vec<(i64, Arc<dyn Score<T>>)>,
}

/// What each replica of an item needs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Demand {
    pub(crate) weight: u64,
    pub(crate) needs: NeedsId,
    /// The hash of its group.
    pub(crate) group: Option<u64>,
    /// Whether it may soon leave its owner, so that others should not make way for it.
    pub(crate) is_unstable: bool,
}

impl<T: 'static> Policy<T> {
    /// The default policy.
    pub fn new() -> Self {
        Self {
            replicas: 1,
            replicas_by: None,
            max_own_replicas: MAX_OWN_REPLICAS,
            max_moves: None,
            prepare_timeout: Duration::from_secs(300),
            grace_period: Duration::from_secs(10),
            wait_for_return: Duration::ZERO,
            tolerance: None,
            has_primary: false,
            restarts_on_change: false,
            has_fast_failover: false,
            has_strict_zones: false,
            has_strict_filters: false,
            packs: false,
            stays: false,
            pins: |_| &[],
            is_unstable: |_| false,
            weight: None,
            needs: None,
            group: None,
            filters: Vec::new(),
            scores: Vec::new(),
        }
    }

    /// How many instances own each item: at least one, which is the default. They are in different
    /// zones as far as possible.
    pub fn replicas(self, replicas: usize) -> Self {
        Self { replicas: replicas.max(1), replicas_by: None, ..self }
    }

    /// Gives each item its own number of replicas, in place of [`Policy::replicas`]. It may be 0.
    pub fn replicas_by(self, replicas: impl Fn(&T) -> usize + Send + Sync + 'static) -> Self {
        Self { replicas: 1, replicas_by: Some(Arc::new(replicas)), ..self }
    }

    /// Makes one replica of each item its primary. If that is lost, a prepared replica is promoted.
    pub fn primary(self) -> Self {
        Self { has_primary: true, ..self }
    }

    /// Leaves a replica without an owner rather than in the zone of another replica of its item.
    pub fn strict_zones(self) -> Self {
        Self { has_strict_zones: true, ..self }
    }

    /// Takes a replica from an owner that no longer passes a filter, even if no other can take it.
    pub fn strict_filters(self) -> Self {
        Self { has_strict_filters: true, ..self }
    }

    /// Revokes an item's grants when its value changes, so that its tasks start again with new epochs.
    pub fn restart_on_change(self) -> Self {
        Self { restarts_on_change: true, ..self }
    }

    /// Declares that all writes of this instance's owners are fenced. Once its connections are closed
    /// and refused, others take its items without waiting for its lease.
    ///
    /// A refusal proves no death. Two tasks may then run for one replica, and the former one may read
    /// stale state although its grant seems valid.
    pub fn fast_failover(self) -> Self {
        Self { has_fast_failover: true, ..self }
    }

    /// How much of an instance's capacity a replica takes. It is at least 1, which is the default.
    pub fn weight(self, weight: impl Fn(&T) -> u64 + Send + Sync + 'static) -> Self {
        Self { weight: Some(Arc::new(weight)), ..self }
    }

    /// The amounts of [`InstanceInfo::resources`] that each replica of an item holds, by name.
    /// Unless there is a [`Policy::weight`], they are also the load that is balanced.
    pub fn needs<I, N>(self, needs: impl Fn(&T) -> I + Send + Sync + 'static) -> Self
    where
        I: IntoIterator<Item = (N, u64)>,
        N: Into<String>,
    {
        let amounts = move |item: &T| {
            let mut amounts = Amounts::new();
            for (name, amount) in needs(item).into_iter().filter(|(_, amount)| *amount > 0) {
                let sum = amounts.entry(name.into()).or_default();
                *sum = sum.saturating_add(amount);
            }
            amounts
        };
        Self { needs: Some(Arc::new(amounts)), ..self }
    }

    /// Adds a filter that passes the instances that have all of an item's labels, with their values.
    pub fn require_labels(
        self,
        labels: impl Fn(&T) -> &BTreeMap<String, String> + Send + Sync + 'static,
    ) -> Self {
        self.filter(move |item: &T, instance: &InstanceInfo| {
            if labels(item).iter().all(|(key, value)| instance.labels.get(key) == Some(value)) {
                return Ok(());
            }
            Err("lacked a required label".into())
        })
    }

    /// Prefers the fullest instance that has room to the emptiest. Nothing then moves for balance.
    pub fn pack(self) -> Self {
        Self { packs: true, ..self }
    }

    /// Moves a replica only if its owner drains or no longer suits it, or if it is pinned elsewhere:
    /// not for balance, zones, groups or scores, and not back to a former owner.
    pub fn stay(self) -> Self {
        Self { stays: true, ..self }
    }

    /// Spreads the items of each group, such as the shards of a tenant, evenly over the zones, and
    /// over the instances of each zone.
    pub fn spread_by<G: Hash>(self, group: impl Fn(&T) -> G + Send + Sync + 'static) -> Self {
        let hasher = BuildHasherDefault::<DefaultHasher>::new();
        Self { group: Some(Arc::new(move |item| hasher.hash_one(group(item)))), ..self }
    }

    /// As [`Policy::spread_by`], unless the policy has groups already, or packs.
    #[doc(hidden)]
    pub fn or_spread_by<G: Hash>(self, group: impl Fn(&T) -> G + Send + Sync + 'static) -> Self {
        if self.group.is_some() || self.packs { self } else { self.spread_by(group) }
    }

    /// Adds a filter. An instance must pass all of them.
    pub fn filter(mut self, filter: impl Filter<T>) -> Self {
        self.filters.push(Arc::new(filter));
        self
    }

    /// Adds a score with a weight. The highest weighted sum wins, and load decides only among equals.
    pub fn score(mut self, weight: u32, score: impl Score<T>) -> Self {
        self.scores.push((weight.into(), Arc::new(score)));
        self
    }

    /// By how many percent the loads of two instances may differ before an item moves between them.
    /// The default is 0, or 5 with [`Policy::weight`] or [`Policy::needs`], which keep changing.
    pub fn tolerance(self, percent: u32) -> Self {
        Self { tolerance: Some(percent), ..self }
    }

    /// How many planned moves may be in flight: at least one. By default that is 16 at first, and up
    /// to 512 while moves are quick. Items without an owner do not count, and do not wait.
    pub fn max_moves(self, moves: usize) -> Self {
        Self { max_moves: Some(moves.max(1)), ..self }
    }

    /// How long the successor may prepare in a planned move; five minutes by default.
    pub fn prepare_timeout(self, prepare_timeout: Duration) -> Self {
        Self { prepare_timeout, ..self }
    }

    /// How long an owner may take to finish once its grant is revoked; ten seconds by default.
    pub fn grace_period(self, grace_period: Duration) -> Self {
        Self { grace_period, ..self }
    }

    /// How long the replicas of an instance that has stopped or failed stay without an owner, so that
    /// it gets them back without a move. By default others take them at once, until it returns.
    /// Nothing waits for an instance that has left for good or was drained.
    pub fn wait_for_return(self, wait_for_return: Duration) -> Self {
        Self { wait_for_return, ..self }
    }

    /// The value of [`Policy::replicas`]; 1 with [`Policy::replicas_by`].
    #[doc(hidden)]
    #[must_use]
    pub fn get_replicas(&self) -> usize {
        self.replicas
    }

    /// Whether [`Policy::primary`] is set.
    #[must_use]
    pub fn has_primary(&self) -> bool {
        self.has_primary
    }

    /// Whether [`Policy::restart_on_change`] is set.
    #[must_use]
    pub fn restarts_on_change(&self) -> bool {
        self.restarts_on_change
    }

    /// Whether [`Policy::fast_failover`] is set.
    #[doc(hidden)]
    #[must_use]
    pub fn has_fast_failover(&self) -> bool {
        self.has_fast_failover
    }

    /// The value of [`Policy::max_moves`], or the 16 with which the default begins.
    #[doc(hidden)]
    #[must_use]
    pub fn get_max_moves(&self) -> usize {
        self.max_moves.unwrap_or(INITIAL_MOVES)
    }

    /// Whether [`Policy::max_moves`] is set.
    #[doc(hidden)]
    #[must_use]
    pub fn has_max_moves(&self) -> bool {
        self.max_moves.is_some()
    }

    /// The value of [`Policy::prepare_timeout`].
    #[doc(hidden)]
    #[must_use]
    pub fn get_prepare_timeout(&self) -> Duration {
        self.prepare_timeout
    }

    /// The value of [`Policy::grace_period`].
    #[doc(hidden)]
    #[must_use]
    pub fn get_grace_period(&self) -> Duration {
        self.grace_period
    }

    /// The value of [`Policy::wait_for_return`].
    #[doc(hidden)]
    #[must_use]
    pub fn get_wait_for_return(&self) -> Duration {
        self.wait_for_return
    }

    /// The policy as text, by which instances compare theirs. Of closures it says only that they are there.
    #[doc(hidden)]
    #[must_use]
    pub fn summary(&self) -> String {
        let mut parts = vec![
            format!("replicas {}", self.replicas),
            format!("max_moves {}", self.get_max_moves()),
            format!("prepare_timeout {:?}", self.prepare_timeout),
            format!("grace_period {:?}", self.grace_period),
            format!("wait_for_return {:?}", self.wait_for_return),
        ];
        parts.extend(self.tolerance.map(|percent| format!("tolerance {percent}")));
        for (name, is_set) in [
            ("primary", self.has_primary),
            ("restart_on_change", self.restarts_on_change),
            ("fast_failover", self.has_fast_failover),
            ("strict_zones", self.has_strict_zones),
            ("strict_filters", self.has_strict_filters),
            ("weight", self.weight.is_some()),
            ("spread_by", self.group.is_some()),
            ("replicas_by", self.replicas_by.is_some()),
            ("needs", self.needs.is_some()),
            ("pack", self.packs),
            ("stay", self.stays),
        ] {
            if is_set {
                parts.push(name.to_owned());
            }
        }
        parts.extend(self.filters.iter().map(|_| "filter".to_owned()));
        parts.extend(self.scores.iter().map(|(weight, _)| format!("score {weight}")));
        parts.join(", ")
    }

    /// The weight of one replica of an item.
    #[doc(hidden)]
    pub fn weight_of(&self, item: &T) -> u64 {
        self.weight.as_ref().map_or(1, |weight| weight(item).max(1))
    }

    /// Whether [`Policy::needs`] is set.
    #[doc(hidden)]
    #[must_use]
    pub fn has_needs(&self) -> bool {
        self.needs.is_some()
    }

    /// The needs of one replica of an item. None of the amounts is 0.
    #[doc(hidden)]
    pub fn needs_of(&self, item: &T) -> Amounts {
        self.needs.as_ref().map(|needs| needs(item)).unwrap_or_default()
    }

    /// The number of replicas of every item; `None` if each has its own.
    #[doc(hidden)]
    #[must_use]
    pub fn uniform_replicas(&self) -> Option<usize> {
        self.replicas_by.is_none().then_some(self.replicas)
    }

    /// The number of replicas that an item asks for, which may be more than it gets.
    #[doc(hidden)]
    pub fn replicas_of(&self, item: &T) -> usize {
        self.replicas_by.as_ref().map_or(self.replicas, |replicas| replicas(item))
    }

    /// Sets the most replicas that [`Policy::replicas_by`] can give an item.
    #[doc(hidden)]
    pub fn max_own_replicas(self, max_own_replicas: usize) -> Self {
        Self { max_own_replicas, ..self }
    }

    /// The same policy for a type that contains the item, its pins, and whether it has failed lately.
    #[doc(hidden)]
    pub fn adapt<U: 'static>(
        self,
        item: fn(&U) -> &T,
        pins: fn(&U) -> &[String],
        is_unstable: fn(&U) -> bool,
    ) -> Policy<U> {
        let filters = self.filters.into_iter().map(|filter| -> Arc<dyn Filter<U>> {
            Arc::new(move |outer: &U, on: &InstanceInfo| filter.filter(item(outer), on))
        });
        let scores = self.scores.into_iter().map(|(weight, score)| -> (i64, Arc<dyn Score<U>>) {
            (weight, Arc::new(move |outer: &U, on: &InstanceInfo| score.score(item(outer), on)))
        });
        Policy {
            replicas: self.replicas,
            replicas_by: adapt(self.replicas_by, item),
            max_own_replicas: self.max_own_replicas,
            max_moves: self.max_moves,
            prepare_timeout: self.prepare_timeout,
            grace_period: self.grace_period,
            wait_for_return: self.wait_for_return,
            tolerance: self.tolerance,
            has_primary: self.has_primary,
            restarts_on_change: self.restarts_on_change,
            has_fast_failover: self.has_fast_failover,
            has_strict_zones: self.has_strict_zones,
            has_strict_filters: self.has_strict_filters,
            packs: self.packs,
            stays: self.stays,
            pins,
            is_unstable,
            weight: adapt(self.weight, item),
            needs: adapt(self.needs, item),
            group: adapt(self.group, item),
            filters: filters.collect(),
            scores: scores.collect(),
        }
    }

    /// The ratio of two loads that is left as it is.
    pub(crate) fn tolerated_ratio(&self) -> f64 {
        let default = if self.weight.is_some() || self.has_needs() { 5 } else { 0 };
        1.0 + f64::from(self.tolerance.unwrap_or(default)) / 100.0
    }

    /// Whether it is by their needs that items make an instance full.
    pub(crate) fn measures_needs(&self) -> bool {
        self.has_needs() && (self.packs || self.weight.is_none())
    }

    pub(crate) fn calls_application(&self) -> bool {
        self.weight.is_some()
            || self.group.is_some()
            || self.has_filters()
            || !self.scores.is_empty()
            || self.has_needs()
            || self.replicas_by.is_some()
    }

    pub(crate) fn planned_replicas(&self, item: &T) -> usize {
        self.uniform_replicas().unwrap_or_else(|| self.replicas_of(item).min(self.max_own_replicas))
    }

    /// The demand without the needs, which only a planner can name.
    pub(crate) fn demand(&self, item: &T) -> Demand {
        Demand {
            weight: self.weight_of(item),
            needs: NeedsId::default(),
            group: self.group.as_ref().map(|group| group(item)),
            is_unstable: (self.is_unstable)(item),
        }
    }

    pub(crate) fn has_filters(&self) -> bool {
        !self.filters.is_empty()
    }

    #[inline]
    pub(crate) fn run_filters(&self, item: &T, instance: &InstanceInfo) -> Result<(), Refusal> {
        self.filters.iter().try_for_each(|filter| filter.filter(item, instance))
    }

    /// How far the weighted sum of the scores is below the best possible one.
    #[inline]
    pub(crate) fn missed_score(&self, item: &T, instance: &InstanceInfo) -> i64 {
        let missed = self.scores.iter().map(|(weight, score)| {
            weight * (MAX_SCORE - score.score(item, instance).clamp(0, MAX_SCORE))
        });
        missed.sum()
    }
}

fn adapt<T: 'static, U: 'static, V: 'static>(
    property: Option<Property<T, V>>,
    item: fn(&U) -> &T,
) -> Option<Property<U, V>> {
    let of = property?;
    Some(Arc::new(move |outer| of(item(outer))))
}

impl<T: 'static> Default for Policy<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T> Clone for Policy<T> {
    fn clone(&self) -> Self {
        Self {
            replicas_by: self.replicas_by.clone(),
            weight: self.weight.clone(),
            needs: self.needs.clone(),
            group: self.group.clone(),
            filters: self.filters.clone(),
            scores: self.scores.clone(),
            ..*self
        }
    }
}

impl<T> fmt::Debug for Policy<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Policy")
            .field("replicas", &self.replicas)
            .field("max_moves", &self.max_moves)
            .finish_non_exhaustive()
    }
}
