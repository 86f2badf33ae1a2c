//! Erases the application's types, so that the rest of the crate is compiled only once.

use crate::item::{Failure, Item, Row};
use crate::keys::{MAX_KEY_BYTES, MAX_REPLICAS};
use crate::{InstanceInfo, Policy};
use quorate_codec::shape::KeyType;
use quorate_codec::{Key, key};
use quorate_metrics::guard::Call;
use quorate_planner::unstable::{Amounts, too_little};
use quorate_planner::{MAX_SCORE, Refusal};
use quorate_seams::Moment;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::any::{Any, TypeId};
use std::sync::Arc;
use std::time::Duration;

/// Longer timeouts, such as `Duration::MAX`, would overflow a clock.
const FOREVER: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// For how long after its last back-off an item is expected to fail again.
const UNSTABLE_FOR: Duration = Duration::from_secs(60);

/// The decoded value of an item.
pub(crate) type Value = Arc<dyn Any + Send + Sync>;

/// Takes a key and a value.
type Decode = fn(&[u8], &[u8]) -> Result<Value, quorate_codec::Error>;

/// An item as the planner gets it.
pub(crate) struct Candidate {
    /// What the policy sees: the value, or the key and the value.
    value: Value,
    /// The names of the instances that keep it off, with their reasons.
    failed_on: Vec<(String, Refusal)>,
    /// See [`crate::backoff::FailureBackoff::avoided`]. It is empty while the item has an owner.
    avoided: Vec<String>,
    pinned_to: Vec<String>,
    /// Whether it has failed lately, so that no other item should make way for it.
    pub(crate) is_unstable: bool,
}

#[derive(Clone)]
pub(crate) struct ItemType {
    pub(crate) id: TypeId,
    pub(crate) policy: Policy<Candidate>,
    pub(crate) key_type: Arc<KeyType>,
    decode: Decode,
    decode_for_policy: Decode,
    describe: fn(&[u8]) -> Option<String>,
    is_same: fn(&[u8], &[u8]) -> bool,
    check_key: fn(&[u8]) -> Result<(), quorate_codec::Error>,
}

impl ItemType {
    pub(crate) fn of<K: Key, T: Serialize + DeserializeOwned + Send + Sync + 'static>(
        policy: Policy<T>,
    ) -> Self {
        Self::new::<K, T, T>(policy, decode_value::<K, T>)
    }

    /// For a policy that sees the keys, too.
    pub(crate) fn with_keys<K: Key, T: Serialize + DeserializeOwned + Send + Sync + 'static>(
        policy: Policy<(K, T)>,
    ) -> Self {
        Self::new::<K, T, (K, T)>(policy, |key, value| {
            Ok(Arc::new((key::from_slice::<K>(key)?, quorate_codec::from_slice::<T>(value)?)))
        })
    }

    fn new<K: Key, T: Serialize + DeserializeOwned + Send + Sync + 'static, Seen: 'static>(
        policy: Policy<Seen>,
        decode_for_policy: Decode,
    ) -> Self {
        let policy = policy.max_own_replicas(MAX_REPLICAS).adapt(
            |candidate: &Candidate| {
                candidate.value.downcast_ref::<Seen>().expect("`decode_for_policy` has made it")
            },
            |candidate| &candidate.pinned_to,
            |candidate| candidate.is_unstable,
        );
        Self {
            id: TypeId::of::<(K, T)>(),
            policy: policy.filter(has_not_failed).score(u32::MAX, failed_least_recently),
            key_type: Arc::new(KeyType::of::<K>()),
            decode: decode_value::<K, T>,
            decode_for_policy,
            describe: |key| Some(format!("{:?}", key::from_slice::<K>(key).ok()?)),
            is_same: quorate_codec::unstable::is_same::<T>,
            check_key: |key| key::from_slice::<K>(key).map(drop),
        }
    }

    /// The value of an item, or why it cannot be placed.
    pub(crate) fn decode(&self, key: &[u8], value: &[u8]) -> Result<Value, String> {
        decode_with(self.decode, key, value)
    }

    /// Whether two encoded values are equal, whatever the order of their hash maps.
    pub(crate) fn is_same(&self, first: &[u8], second: &[u8]) -> bool {
        first == second || guard("decode").run(|| (self.is_same)(first, second)).unwrap_or(false)
    }

    /// `None` if the item is removed.
    pub(crate) fn candidate(&self, key: &[u8], item: &Item) -> Result<Option<Candidate>, String> {
        let Some(row) = &item.row else { return Ok(None) };
        let backoff = if item.grants.is_empty() { item.backoff.as_ref() } else { None };
        Ok(Some(Candidate {
            value: decode_with(self.decode_for_policy, key, &row.value)?,
            avoided: backoff.map(|backoff| backoff.avoided().to_vec()).unwrap_or_default(),
            failed_on: item.failures.iter().map(|it| (it.instance.clone(), refusal(it))).collect(),
            pinned_to: item.pinned_to().to_vec(),
            is_unstable: item.failed_at.is_some_and(|at| Moment::now() < at + UNSTABLE_FOR),
        }))
    }

    /// A key as it appears in messages.
    pub(crate) fn describe(&self, key: &[u8]) -> String {
        let described = guard("describe").run(|| (self.describe)(key));
        described.ok().flatten().unwrap_or_else(|| key.escape_ascii().to_string())
    }

    /// Fails if a key that another program has encoded is not of this type.
    pub(crate) fn check_key(&self, key: &[u8]) -> Result<(), String> {
        let decoded = guard("decode").run(|| (self.check_key)(key));
        decoded.map_err(|panic| panic.to_string())?.map_err(|error| error.to_string())
    }

    /// Zero if the policy panics: the planner then reports the item as unplaced.
    pub(crate) fn weight(&self, candidate: &Candidate) -> u64 {
        guard("weight").run(|| self.policy.weight_of(candidate)).unwrap_or(0)
    }

    /// The number of replicas that an item asks for. `None` if the policy panics.
    pub(crate) fn replicas(&self, candidate: &Candidate) -> Option<usize> {
        let own = || guard("replicas").run(|| self.policy.replicas_of(candidate)).ok();
        self.policy.uniform_replicas().or_else(own)
    }

    /// What each replica of an item needs, or how the policy has panicked.
    pub(crate) fn needs(&self, candidate: &Candidate) -> Result<Amounts, String> {
        if !self.policy.has_needs() {
            return Ok(Amounts::new());
        }
        guard("needs").run(|| self.policy.needs_of(candidate)).map_err(|panic| panic.to_string())
    }

    /// As [`ItemType::needs`]. The row is decoded only if the policy has needs.
    pub(crate) fn needs_of_row(&self, key: &[u8], row: &Row) -> Result<Amounts, String> {
        if !self.policy.has_needs() {
            return Ok(Amounts::new());
        }
        let item = Item { row: Some(row.clone()), ..Item::default() };
        self.candidate(key, &item)?.map_or_else(|| Ok(Amounts::new()), |it| self.needs(&it))
    }

    pub(crate) fn prepare_timeout(&self) -> Duration {
        self.policy.get_prepare_timeout().min(FOREVER)
    }

    pub(crate) fn wait_for_return(&self) -> Duration {
        self.policy.get_wait_for_return().min(FOREVER)
    }

    pub(crate) fn grace_period(&self) -> Duration {
        self.policy.get_grace_period().min(FOREVER)
    }
}

fn decode_value<K: Key, T: DeserializeOwned + Send + Sync + 'static>(
    key: &[u8],
    value: &[u8],
) -> Result<Value, quorate_codec::Error> {
    key::from_slice::<K>(key)?;
    Ok(Arc::new(quorate_codec::from_slice::<T>(value)?))
}

fn decode_with(decode: Decode, key: &[u8], value: &[u8]) -> Result<Value, String> {
    if key.len() > MAX_KEY_BYTES {
        return Err(format!("its key has {} bytes, the limit is {MAX_KEY_BYTES}", key.len()));
    }
    let decoded = guard("decode").run(|| decode(key, value));
    let decoded = decoded.map_err(|panicked| panicked.to_string())?;
    decoded.map_err(|error| format!("it cannot be decoded: {error}"))
}

/// Broken instances are the least loaded ones, so an item that backs off would otherwise try only them.
fn failed_least_recently(candidate: &Candidate, instance: &InstanceInfo) -> i64 {
    let failed = candidate.avoided.iter().zip(1..).find(|(name, _)| **name == instance.name);
    MAX_SCORE - failed.map_or(0, |(_, recency)| recency)
}

fn has_not_failed(candidate: &Candidate, instance: &InstanceInfo) -> Result<(), Refusal> {
    let failed = candidate.failed_on.iter().find(|(name, _)| *name == instance.name);
    failed.map_or(Ok(()), |(_, refusal)| Err(refusal.clone()))
}

fn refusal(failure: &Failure) -> Refusal {
    failure.lacking.as_deref().map_or_else(|| "had recently failed to run it".into(), too_little)
}

fn guard(method: &'static str) -> Call<'static> {
    Call::new("placement", "item", method).stuck_after(Duration::MAX)
}
