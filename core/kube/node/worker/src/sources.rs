//! Watches the objects that pods refer to, and the volumes behind their claims. Each object has a watch of its own,
//! because a node may not read any others. The ConfigMap of the node's DNS server is watched in the same way.

use crate::reflect::reflect;
use futures::FutureExt;
use futures::future::{join_all, pending, select_all};
use quorate_api_client::{Client, Selection};
use quorate_reconcile::Feeder;
use quorate_resources::Object;
use quorate_seams::{SharedClock, Task, spawn, timeout};
use quorate_types::{GroupKind, ObjectKey};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

const CLAIM: &str = "PersistentVolumeClaim";
const VOLUME: &str = "PersistentVolume";
/// How long a pod waits for these objects. After that the agent gets it anyway, and its status says what is missing.
const SYNC_TIMEOUT: Duration = Duration::from_secs(5);

/// A ConfigMap, a Secret, a PersistentVolumeClaim, a PersistentVolume or a RuntimeClass.
pub(crate) type Source = (GroupKind, ObjectKey);

/// The objects that are being watched.
#[derive(Debug)]
pub(crate) struct Sources {
    client: Client,
    feeder: Arc<Feeder>,
    clock: SharedClock,
    followed: BTreeMap<Source, Followed>,
}

#[derive(Debug)]
struct Followed {
    listed: watch::Receiver<bool>,
    _task: Task<()>,
}

impl Sources {
    pub(crate) fn new(client: Client, feeder: Arc<Feeder>, clock: SharedClock) -> Self {
        Self { client, feeder, clock, followed: BTreeMap::new() }
    }

    /// Watches these objects too, and the volumes of all claims. Returns once all of them have been read, or after a
    /// time limit.
    pub(crate) async fn fetch(&mut self, wanted: BTreeSet<Source>) {
        self.follow_all(wanted).await;
        self.follow_all(self.claimed()).await;
    }

    /// Watches the ConfigMap `coredns-custom` from now on. Returns once it has been read, so that the DNS server never
    /// denies its names, or after a time limit.
    pub(crate) async fn fetch_custom_dns(&mut self) {
        let source = custom_dns();
        if !self.followed.contains_key(&source) {
            self.follow_all([source].into()).await;
        }
    }

    async fn follow_all(&mut self, wanted: BTreeSet<Source>) {
        for source in &wanted {
            if !self.followed.contains_key(source) {
                let followed = self.follow(source);
                self.followed.insert(source.clone(), followed);
            }
        }
        let known = wanted.iter().filter_map(|source| self.followed.get(source));
        let known = known.map(|followed| {
            let mut listed = followed.listed.clone();
            // The sender lives for as long as the object is watched.
            async move { drop(listed.wait_for(|listed| *listed).await) }
        });
        if timeout(&*self.clock, SYNC_TIMEOUT, join_all(known)).await.is_none() {
            tracing::warn!(?wanted, "timed out reading the objects that pods refer to");
        }
    }

    fn follow(&self, source: &Source) -> Followed {
        let (kind, key) = source.clone();
        self.feeder.expect(kind, key.clone());
        let selection = selection(source);
        let (client, feeder) = (self.client.clone(), Arc::clone(&self.feeder));
        let (sender, listed) = watch::channel(false);
        let task = spawn(reflect(client, feeder, selection, move |other| *other == key, sender));
        Followed { listed, _task: task }
    }

    /// The volumes to which the claims are bound.
    fn claimed(&self) -> BTreeSet<Source> {
        let snapshot = self.feeder.snapshot();
        let named = |claim: Arc<Object>| {
            let name = claim.pointer("/spec/volumeName")?.as_str()?;
            (!name.is_empty()).then(|| volume(name))
        };
        snapshot.objects(&core(CLAIM)).filter_map(named).collect()
    }

    /// Waits until any claim changes, because it may have been bound to a volume.
    pub(crate) async fn claim_changed(&mut self) {
        let claims = self.followed.iter_mut().filter(|((kind, _), _)| kind.kind == CLAIM);
        let changes: Vec<_> = claims.map(|(_, it)| it.listed.changed().boxed()).collect();
        match changes.is_empty() {
            true => pending().await,
            false => drop(select_all(changes).await),
        }
    }

    /// Whether a volume is or may be a directory on the node. The node needs the object until it has removed the
    /// directory.
    fn is_kept(&self, (kind, key): &Source) -> bool {
        let snapshot = self.feeder.snapshot();
        let is_local = |volume: Arc<Object>| volume.pointer("/spec/local").is_some();
        kind.kind == VOLUME
            && (!snapshot.has_synced(kind, key) || snapshot.object(kind, key).is_some_and(is_local))
    }

    /// Stops watching all other objects.
    pub(crate) fn retain(&mut self, wanted: &BTreeSet<Source>) {
        let mut implied = self.claimed();
        implied.insert(custom_dns());
        let is_gone = |source: &&Source| {
            !wanted.contains(source) && !implied.contains(source) && !self.is_kept(source)
        };
        let gone: Vec<Source> = self.followed.keys().filter(is_gone).cloned().collect();
        for source in gone {
            self.followed.remove(&source);
            self.feeder.remove(&source.0, source.1);
        }
    }
}

fn selection((kind, key): &Source) -> Selection {
    let selection = Selection::of(kind.clone()).field("metadata.name", &key.name);
    selection.namespace(key.namespace.clone().unwrap_or_default())
}

fn custom_dns() -> Source {
    (core("ConfigMap"), ObjectKey::namespaced("kube-system", "coredns-custom"))
}

/// A kind of the core API group.
fn core(kind: &str) -> GroupKind {
    GroupKind::new("", kind)
}

fn volume(name: &str) -> Source {
    (core(VOLUME), ObjectKey::cluster(name))
}

/// The volumes that have a directory in that of the node's agent, including those that are being removed.
pub(crate) fn volumes_in(dir: &Path) -> BTreeSet<Source> {
    let entries = std::fs::read_dir(dir.join("volumes")).into_iter().flatten().flatten();
    let names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
    let names = names.filter(|name| !name.starts_with('.'));
    names.map(|name| volume(name.strip_suffix(".deleted").unwrap_or(&name))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_api_client::ClientOptions;
    use quorate_reconcile::Cache;
    use quorate_seams::{Seams, unused_loopback};

    #[tokio::test]
    async fn a_volume_that_is_not_known_yet_stays_watched() {
        let (clock, registry) = (Seams::system().clock, Arc::new(quorate_kinds::registry()));
        let nobody = format!("http://{}", unused_loopback(1).unwrap()[0]);
        let options = ClientOptions::new([nobody]).unwrap();
        let client = Client::new(options, Arc::clone(&registry), clock.clone()).unwrap();
        let (cache, feeder) = Cache::builder().synced(registry, []);
        let feeder = Arc::new(feeder);
        let (mut sources, left) =
            (Sources::new(client, Arc::clone(&feeder), clock), volume("left"));
        sources.followed.insert(left.clone(), sources.follow(&left));
        sources.retain(&BTreeSet::new());
        assert!(
            sources.followed.contains_key(&left) && !cache.snapshot().has_synced(&left.0, &left.1)
        );
        feeder.replace(&left.0, |_| true, Vec::new());
        sources.retain(&BTreeSet::new());
        assert!(sources.followed.is_empty(), "it does not exist");
    }

    #[test]
    fn orphaned_volumes_are_found_by_their_directories() {
        let dir = tempfile::tempdir().unwrap();
        assert!(volumes_in(dir.path()).is_empty());
        for name in [".new", "pvc-1", "pvc-2.deleted"] {
            std::fs::create_dir_all(dir.path().join("volumes").join(name)).unwrap();
        }
        let found = volumes_in(dir.path());
        let names: Vec<_> = found.iter().map(|(_, key)| key.name.as_str()).collect();
        assert_eq!(names, ["pvc-1", "pvc-2"]);
    }
}
