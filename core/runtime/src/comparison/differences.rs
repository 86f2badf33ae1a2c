//! Publishes this instance's settings, and compares them with those of the other live instances.
//!
//! Invariants: only settings that both instances have are compared. Each differing value of a setting is logged once, however
//! many instances have it.

use super::Settings;
use futures::future::join;
use quorate_coordination::unstable::Presence;
use quorate_coordination::{Changes, RangeWatcher};
use quorate_machine::Machines;
use quorate_metrics::{Page, Type};
use quorate_seams::sync::Mutex;
use quorate_seams::{SharedClock, Task, spawn};
use quorate_store::{EventKind, KeyRange, SharedStore};
use quorate_types::Revision;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// Followed by an instance's name: its settings as a JSON object of texts, under a lease.
const PREFIX: &str = "/quorate/instance-settings/";
/// Published among the settings, but not compared.
const VERSION_KEY: &str = "quorate";
/// Published too, and not compared: the reconcilers that the instance has started, one on each line.
const RECONCILERS_KEY: &str = "reconcilers";
/// How often an instance looks whether these have changed.
const RECONCILERS_INTERVAL: Duration = Duration::from_secs(5);
/// Precedes the name of a placement among the settings.
const PLACEMENT: &str = "placement ";
pub(crate) const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The pause after an error that ends a watch.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

type Values = BTreeMap<String, String>;

/// The settings of all live instances.
pub(crate) struct Comparison {
    presence: Arc<Presence>,
    /// Older records have come with a backup. Their instances are gone, although their leases have not ended yet.
    restored_at: Revision,
    state: Mutex<State>,
    /// Wakes the task that publishes.
    has_grown: Notify,
}

#[derive(Default)]
struct State {
    own: Values,
    /// By the name of the instance.
    others: BTreeMap<String, Values>,
    /// Settings, each with a value of another instance.
    logged: BTreeSet<(String, String)>,
}

impl Comparison {
    /// Compares until the task is dropped.
    pub(crate) fn start(
        store: SharedStore,
        presence: Arc<Presence>,
        own: Settings,
        machines: Machines,
        restored_at: Revision,
        clock: SharedClock,
    ) -> (Arc<Self>, Task<()>) {
        let state = Mutex::new(State { own: own.0, ..State::default() });
        let comparison = Arc::new(Self { presence, restored_at, state, has_grown: Notify::new() });
        let shared = Arc::clone(&comparison);
        let task = spawn(async move {
            join(shared.publish(&machines, clock.clone()), shared.follow(store, clock)).await;
        });
        (comparison, task)
    }

    /// Adds the policy of a placement. One that is already open keeps its policy.
    pub(crate) fn add_placement(&self, name: &str, policy: String) {
        let setting = format!("{PLACEMENT}{name}");
        let mut state = self.state.lock();
        if state.own.contains_key(&setting) {
            return;
        }
        state.own.insert(setting, policy);
        let names: Vec<_> = state.others.keys().cloned().collect();
        for other in names {
            state.log_differences(self.presence.name(), &other);
        }
        self.has_grown.notify_one();
    }

    /// The releases of Quorate that the other instances run, by their names.
    pub(crate) fn versions(&self) -> BTreeMap<String, String> {
        let state = self.state.lock();
        let others = state.others.iter();
        others.filter_map(|(name, it)| Some((name.clone(), it.get(VERSION_KEY)?.clone()))).collect()
    }

    pub(crate) fn write_metrics(&self, page: &mut Page) {
        let name = "quorate_setting_differences";
        page.head(name, Type::Gauge, "Live instances that have another value of a setting.");
        let state = self.state.lock();
        for (setting, own) in &state.own {
            let values = state.others.values().filter_map(|other| other.get(setting));
            page.value(name, &[("setting", setting)], values.filter(|value| *value != own).count());
        }
    }

    /// Each reconciler that another instance has started, with the name of such an instance.
    pub(crate) fn reconcilers(&self) -> BTreeMap<String, String> {
        let mut all = BTreeMap::new();
        for (instance, values) in &self.state.lock().others {
            let names = values.get(RECONCILERS_KEY).into_iter().flat_map(|text| text.lines());
            all.extend(names.map(|name| (name.to_owned(), instance.clone())));
        }
        all
    }

    /// Each placement for which another instance has another policy, with the name of such an instance.
    pub(crate) fn differing_policies(&self) -> BTreeMap<String, String> {
        let state = self.state.lock();
        let policies = state.own.iter().filter(|(setting, _)| setting.starts_with(PLACEMENT));
        let difference = |(setting, own): (&String, &String)| {
            let mut others = state.others.iter();
            let (name, _) =
                others.find(|(_, other)| other.get(setting).is_some_and(|it| it != own))?;
            Some((setting.clone(), name.clone()))
        };
        policies.filter_map(difference).collect()
    }

    async fn publish(&self, machines: &Machines, clock: SharedClock) {
        loop {
            let reconcilers = machines.started_reconcilers();
            let mut values = self.state.lock().own.clone();
            values.insert(VERSION_KEY.to_owned(), VERSION.to_owned());
            if !reconcilers.is_empty() {
                values.insert(
                    RECONCILERS_KEY.to_owned(),
                    Vec::from_iter(reconcilers.clone()).join("\n"),
                );
            }
            let text = serde_json::json!(values).to_string();
            if let Err(error) = self.presence.publish(PREFIX, text.into()).await {
                tracing::debug!(%error, "the settings will be published later");
            }
            let has_started_others = async {
                while machines.started_reconcilers() == reconcilers {
                    clock.tick(RECONCILERS_INTERVAL).await;
                }
            };
            tokio::select! {
                biased;
                () = self.has_grown.notified() => {}
                () = has_started_others => {}
            }
        }
    }

    async fn follow(&self, store: SharedStore, clock: SharedClock) {
        loop {
            let mut watcher = RangeWatcher::new(store.clone(), KeyRange::prefix(PREFIX));
            while let Some(next) = watcher.next().await {
                match next {
                    Ok(changes) => self.apply(&changes),
                    Err(error) => tracing::debug!(%error, "cannot read the settings of others"),
                }
            }
            self.state.lock().others.clear();
            clock.sleep(RETRY_INTERVAL).await;
        }
    }

    fn apply(&self, changes: &Changes) {
        let mut state = self.state.lock();
        for (kind, kv) in &changes.events {
            let name = String::from_utf8_lossy(&kv.key[PREFIX.len()..]).into_owned();
            if *kind == EventKind::Delete {
                state.others.remove(&name);
            } else if name != self.presence.name() && kv.mod_revision >= self.restored_at {
                let values = serde_json::from_slice(&kv.value).unwrap_or_default();
                state.others.insert(name.clone(), values);
                state.log_differences(self.presence.name(), &name);
            }
        }
    }
}

impl State {
    fn log_differences(&mut self, name: &str, other: &str) {
        for (setting, theirs) in self.others.get(other).into_iter().flatten() {
            if let Some(ours) = self.own.get(setting)
                && ours != theirs
                && self.logged.insert((setting.clone(), theirs.clone()))
            {
                tracing::warn!(
                    "the setting `{setting}` differs: {name} has {ours:?}, and {other} has \
                     {theirs:?}. Outside of a rollout, all instances should have the same"
                );
            }
        }
    }
}
