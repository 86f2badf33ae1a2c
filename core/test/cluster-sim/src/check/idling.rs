//! What has to hold for the Deployment that is scaled to zero when it is idle.

use crate::cluster::State;
use crate::history::number;
use crate::workload::IDLING;
use quorate_kinds::idling::PREVIOUS_REPLICAS;
use quorate_resources::Object;

impl State {
    fn idling(&self) -> Option<&Object> {
        self.history.get("Deployment", IDLING).map(|it| &**it)
    }

    pub(crate) fn is_asleep(&self) -> bool {
        self.idling().is_some_and(|it| number(it, "/spec/replicas") == 0)
    }

    fn writers(&self) -> impl Iterator<Item = &String> {
        self.running().map(|(_, _, task)| &task.pod).filter(|pod| pod.starts_with(IDLING))
    }

    /// Records and checks a new version of any object.
    pub(crate) fn check_idling(&mut self, old: Option<&Object>, new: &Object) {
        let name = &new.metadata.name;
        match (new.kind.as_str(), old) {
            _ if !name.starts_with(IDLING) || self.history.is_ending => {}
            ("Deployment", Some(old)) => self.check_scale(old, new),
            ("Pod", None) => {
                self.history.wakings.insert(name.clone(), self.counts.wakings);
            }
            ("Pod", Some(_)) => {
                let strategy = self.idling().and_then(|it| it.pointer("/spec/strategy/type"));
                if strategy.is_some_and(|it| it != "Recreate")
                    && new.pointer("/status/reason").is_some_and(|it| it == "NodeUnreachable")
                {
                    self.history.wakings.remove(name);
                }
            }
            _ => {}
        }
    }

    /// It falls asleep only when it is ready, and remembers its replicas for as long as it sleeps.
    fn check_scale(&mut self, old: &Object, new: &Object) {
        let remembered = |it: &Object| it.metadata.annotations.get(PREVIOUS_REPLICAS).cloned();
        match [old, new].map(|it| number(it, "/spec/replicas")) {
            [0, 0] if remembered(old) != remembered(new) => {
                self.violation(&format!("{IDLING} forgets its replicas while it sleeps"));
            }
            [0, woken] if woken > 0 => self.counts.wakings += 1,
            [wanted, 0] if number(old, "/status/readyReplicas") < wanted => {
                self.violation(&format!("{IDLING} is scaled to zero before it is ready"));
            }
            _ => {}
        }
    }

    /// Waking adds no second writer: pods from before and after a sleep never run together.
    pub(super) fn check_writers(&mut self, pod: &str) {
        let wakings = &self.history.wakings;
        let Some(own) = wakings.get(pod) else { return };
        let other = self.writers().find(|it| wakings.get(*it).is_some_and(|it| it != own)).cloned();
        if let Some(other) = other {
            self.violation(&format!("waking adds a second writer: {pod} starts beside {other}"));
        }
    }

    pub(crate) fn has_fallen_asleep(&self) -> Result<(), String> {
        let is_reached = self.is_asleep() && self.writers().next().is_none();
        is_reached.then_some(()).ok_or_else(|| format!("{IDLING} keeps its pods"))
    }

    pub(crate) fn has_woken(&self) -> Result<(), String> {
        let wanted = self.idling().map_or(0, |it| number(it, "/spec/replicas"));
        let running = self.writers().count() as u64;
        let is_reached = wanted > 0 && running == wanted;
        is_reached.then_some(()).ok_or_else(|| format!("{IDLING} runs {running} of {wanted} pods"))
    }
}
