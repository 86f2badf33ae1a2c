//! Instances with different keys on one store. Each of them rewrites, as if it led.

use super::{Participant, RECORD, Writer};
use crate::{Encryption, Error, Keyring, Marker, count_outdated, seal, start_as};
use quorate_coordination::unstable::Presence;
use quorate_seams::{RuntimeClock, Seams, Task, timeout};
use quorate_store::{KeyRange, MemoryStore, Op, RangeRequest, SharedStore, Txn};
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;

const ITEM: &str = "/quorate/placement/items/a/1";
const SECRET: &str = "/registry/core/secrets/default/door";
const MAP: &str = "/registry/core/configmaps/default/sign";

struct World {
    raw: SharedStore,
    seams: Seams,
}

/// Dropping it is a crash.
#[derive(Debug)]
struct Instance {
    store: SharedStore,
    participant: Arc<Participant>,
    tasks: Vec<Task<()>>,
}

/// A keyring in which a hexadecimal digit stands for a key.
fn keys(text: &str) -> Option<Encryption> {
    let word = |word: &str| if word == "none" { word.to_owned() } else { word.repeat(64) };
    let words: Vec<_> = text.split_terminator(',').map(word).collect();
    Some(words.join(",").parse::<Keyring>().ok()?.to_encryption())
}

/// Kubernetes' configuration with one rule, whose keys are names and the letters that their secrets consist of.
fn config(resources: &[&str], keys: &[(&str, &str)]) -> Encryption {
    let key =
        |(name, letter): &(&str, &str)| json!({ "name": name, "secret": letter.repeat(43) + "=" });
    let keys: Vec<_> = keys.iter().map(key).collect();
    let providers = json!([{ "aesgcm": { "keys": keys } }, { "identity": {} }]);
    let config = json!({
        "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
        "resources": [{ "resources": resources, "providers": providers }],
    });
    Encryption::parse(&config).unwrap()
}

impl World {
    fn new() -> Self {
        let seams = Seams { clock: RuntimeClock::shared(), ..Seams::system() };
        Self { raw: MemoryStore::new(seams.clock.clone()), seams }
    }

    async fn try_start(&self, name: &str, own: Option<Encryption>) -> Result<Instance, Error> {
        let clock = self.seams.clock.clone();
        let (presence, renewal) = Presence::start(self.raw.clone(), name, Duration::MAX, clock);
        let participant =
            Participant::new(self.raw.clone(), own.map(Arc::new), Some(presence), &self.seams);
        let (store, upkeep) = start_as(&participant, self.raw.clone()).await?;
        Ok(Instance { store, participant, tasks: vec![renewal, upkeep] })
    }

    async fn start(&self, name: &str, text: &str) -> Instance {
        self.try_start(name, keys(text)).await.unwrap()
    }

    /// Lets all leases of the dead expire, and all changes and rewrites finish.
    async fn settle(&self) {
        self.seams.clock.sleep(Duration::from_secs(60)).await;
    }

    async fn stored(&self, key: &'static str) -> Vec<u8> {
        self.raw.range(RangeRequest::key(key)).await.unwrap().kvs[0].value.to_vec()
    }

    /// Whether an instance writes a key as a configuration would, before any rewrite.
    async fn writes_as(&self, instance: &Instance, key: &'static str, with: &Encryption) -> bool {
        let revision = instance.store.txn(Txn::put(key, "value")).await.unwrap().revision;
        let found = self.raw.range(RangeRequest::key(key).at(revision)).await.unwrap();
        with.is_current(key.as_bytes(), &found.kvs[0].value)
    }

    /// Asserts that the stored values, and what these instances write, have the first key of a keyring.
    async fn assert_key(&self, text: &str, instances: &[&Instance]) {
        let with = keys(text).unwrap();
        assert_eq!(count_outdated(&self.raw, &with).await.unwrap(), 0, "{text}");
        for instance in instances {
            assert!(self.writes_as(instance, ITEM, &with).await, "{text}");
        }
    }

    /// Writes as a release without the agreement does.
    async fn write_as_earlier_release(&self, text: &str) {
        let with = keys(text).unwrap();
        Marker::announce(&self.raw, &with).await.unwrap();
        let put = |key: &'static str| {
            Op::put(key, seal(&with, &self.seams.random, key.as_bytes(), b"").unwrap())
        };
        self.raw.txn(Txn::ops([put(ITEM), put(crate::start::KEY_CHECK)])).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_key_is_used_once_all_live_instances_have_it() {
    let world = World::new();
    let behind = world.start("behind", "1").await;
    let ahead = world.start("ahead", "2,1").await;
    world.settle().await;
    world.assert_key("1", &[&behind, &ahead]).await;

    drop(behind);
    world.settle().await;
    world.assert_key("2", &[&ahead]).await;
    let error = world.try_start("behind", keys("1")).await.unwrap_err();
    assert!(matches!(error, Error::WrongKeys(_)), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_retired_key_does_not_return_with_an_instance_that_missed_a_step() {
    let world = World::new();
    let running = world.start("running", "1,2").await;
    let ahead = world.start("ahead", "2,1").await;
    world.settle().await;
    world.assert_key("2", &[&running, &ahead]).await;

    // It is left alone, but nobody has asked for the old key since.
    drop(ahead);
    world.settle().await;
    world.assert_key("2", &[&running]).await;

    // After a stop of all, it may be the first to start.
    drop(running);
    world.settle().await;
    let late = world.start("late", "1,2").await;
    world.seams.clock.sleep(Duration::from_secs(5)).await;
    let ahead = world.start("ahead", "2,1").await;
    world.settle().await;
    world.assert_key("2", &[&late, &ahead]).await;
}

#[tokio::test(start_paused = true)]
async fn a_cluster_goes_back_when_all_instances_are_told_to() {
    let world = World::new();
    let mut a = world.start("a", "1").await;
    let mut b = world.start("b", "1").await;
    for (text, halfway) in [("2,1", "1"), ("1,2", "2"), ("none,1", "1"), ("1", "1")] {
        drop(a);
        a = world.start("a", text).await;
        world.settle().await;
        world.assert_key(halfway, &[&a, &b]).await;
        drop(b);
        b = world.start("b", text).await;
        world.settle().await;
        world.assert_key(text, &[&a, &b]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn plain_text_is_no_fallback() {
    let world = World::new();
    let keyless = world.start("keyless", "").await;
    let error = world.try_start("eager", keys("1")).await.unwrap_err();
    assert!(matches!(error, Error::Disagreement { .. }), "{error}");
    assert!(error.to_string().contains("keyless lacks the key"), "{error}");
    world.start("another", "").await;

    // The start waits for the announcements of the dead to expire.
    drop(keyless);
    let eager = world.start("eager", "1").await;
    let late = world.start("late", "none,1").await;
    world.settle().await;
    world.assert_key("1", &[&eager, &late]).await;
    assert!(matches!(world.try_start("keyless", None).await, Err(Error::NoKeys)));
}

#[tokio::test(start_paused = true)]
async fn an_instance_that_was_paused_during_a_change_follows_it_or_writes_nothing() {
    for (text, next, can_follow) in [("1,2", "2,1", true), ("1", "2,1", false), ("", "2", false)] {
        let world = World::new();
        let mut paused = world.start("paused", text).await;
        paused.store.txn(Txn::put(ITEM, "value")).await.unwrap();
        paused.tasks.clear();
        let _ahead = world.start("ahead", next).await;
        world.settle().await;
        if can_follow {
            world.assert_key("2", &[&paused]).await;
            continue;
        }
        let error = paused.store.txn(Txn::put(ITEM, "value")).await.unwrap_err();
        assert!(error.to_string().contains("the cluster encrypts with the key"), "{error}");

        let leader = Writer::new(keys(text).map(Arc::new));
        leader.under(Some(&world.stored(RECORD).await)).unwrap_err();
    }
}

#[tokio::test(start_paused = true)]
async fn an_instance_that_has_lost_its_lease_announces_again_or_is_refused() {
    let world = World::new();
    let mut behind = world.start("behind", "1").await;
    for lease in world.raw.leases().await.unwrap() {
        world.raw.lease_revoke(lease).await.unwrap();
    }
    let ahead = world.start("ahead", "2,1").await;
    world.settle().await;
    world.assert_key("1", &[&behind, &ahead]).await;

    // Only its renewals stop.
    drop(behind.tasks.remove(0));
    let refused =
        timeout(&*world.seams.clock, Duration::from_secs(60), behind.participant.refused());
    assert!(refused.await.unwrap().to_string().contains("which this instance lacks"));
}

#[tokio::test(start_paused = true)]
async fn the_values_of_an_earlier_release_say_which_key_is_current() {
    let world = World::new();
    world.write_as_earlier_release("2").await;
    let late = world.start("late", "1,2").await;
    let ahead = world.start("ahead", "2,1").await;
    world.settle().await;
    world.assert_key("2", &[&late, &ahead]).await;

    // A rollback, a rotation, and another upgrade.
    drop((late, ahead));
    world.write_as_earlier_release("3").await;
    let upgraded = world.start("ahead", "3").await;
    world.assert_key("3", &[&upgraded]).await;
}

#[tokio::test(start_paused = true)]
async fn servers_agree_on_secrets_and_resources_and_not_only_on_names() {
    let world = World::new();
    let narrow = config(&["secrets"], &[("one", "A")]);
    let wide = config(&["*."], &[("one", "A")]);
    let first = world.try_start("first", Some(narrow.clone())).await.unwrap();
    first.store.txn(Txn::put(SECRET, "value")).await.unwrap();
    assert!(world.writes_as(&first, MAP, &narrow).await);
    let mistyped = config(&["secrets"], &[("one", "E")]);
    let error = world.try_start("mistyped", Some(mistyped)).await.unwrap_err();
    assert!(matches!(error, Error::WrongKeys(_)), "{error}");

    let _second = world.try_start("second", Some(wide.clone())).await.unwrap();
    world.settle().await;
    assert_eq!(count_outdated(&world.raw, &wide).await.unwrap(), 0);
    assert!(world.writes_as(&first, MAP, &wide).await);
    assert!(world.writes_as(&first, "/registry/apps/deployments/default/web", &narrow).await);
}

#[tokio::test(start_paused = true)]
async fn the_store_has_ids_and_no_part_of_a_key() {
    let world = World::new();
    let _instance = world.start("a", "a,b").await;
    let all = world.raw.range(RangeRequest::new(KeyRange::all())).await.unwrap().kvs;
    let text: String = all.iter().map(|kv| String::from_utf8_lossy(&kv.value)).collect();
    assert!(keys("a,b").unwrap().key_ids().iter().all(|id| text.contains(id)), "{text}");
    assert!(!text.contains("aaaaaa") && !text.contains("bbbbbb"), "{text}");
}
