//! The directories of a lone instance or of a cluster, unpacked from the archive of a release.

use super::shop::{Facts, Placements};
use quorate_runtime::Instance;
use quorate_runtime::seams::unused_loopback;
use quorate_test_support::eventually;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use tempfile::TempDir;

const ARCHIVES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/releases");

pub(super) struct Recording {
    pub(super) release: &'static str,
    pub(super) dir: PathBuf,
    pub(super) facts: Facts,
    /// Others than at the time of the recording.
    pub(super) addresses: Vec<String>,
    _root: TempDir,
}

impl Recording {
    pub(super) fn unpack(release: &'static str, name: &str) -> Self {
        let root = tempfile::tempdir().unwrap();
        let archive = format!("{ARCHIVES}/{release}.tar.gz");
        let mut tar = Command::new("tar");
        tar.args(["--no-same-owner", "-xzf", &archive, "-C"]).arg(root.path()).arg(name);
        assert!(tar.status().unwrap().success());
        let dir = root.path().join(name);
        let facts = serde_json::from_slice(&fs::read(dir.join("facts.json")).unwrap()).unwrap();
        let addresses = unused_loopback(4).unwrap().iter().map(ToString::to_string).collect();
        Self { release, dir, facts, addresses, _root: root }
    }

    /// The ids in the files `instance.json`.
    pub(super) fn ids(&self) -> Vec<String> {
        let id = |number: usize| {
            let file = fs::read(self.dir.join(format!("{number}/instance.json"))).unwrap();
            let state: serde_json::Value = serde_json::from_slice(&file).unwrap();
            state["id"].as_str().unwrap().to_owned()
        };
        (0..self.facts.names.len()).map(id).collect()
    }

    pub(super) fn assert_identities(&self, instances: &[Instance], ids: &[String]) {
        assert_eq!(instances.iter().map(Instance::name).collect::<Vec<_>>(), self.facts.names);
        assert!(instances.iter().all(|instance| instance.cluster_id().0 == self.facts.cluster_id));
        assert_eq!(self.ids(), ids);
    }

    pub(super) fn remove_directories(&self) {
        for number in 0..self.facts.names.len() {
            fs::remove_dir_all(self.dir.join(number.to_string())).unwrap();
        }
    }

    /// No even spread gives one of three instances three of the six shards.
    pub(super) async fn assert_pins_and_drain(
        &self,
        instances: &[Instance],
        placements: &Placements,
    ) {
        let Placements { shards, orders, .. } = placements;
        let pinned = &self.facts.names[1];
        let drained = &self.facts.names[3];
        eventually("the pins", async || {
            let mut owners = (0..3).map(|key| shards.owner(&key)).chain([orders.owner(&1)]);
            owners.all(|owner| owner.is_ok_and(|owner| owner.name() == pinned))
        })
        .await;
        let load = || shards.loads().unwrap().into_iter().find(|it| it.instance.name == *drained);
        eventually("the drain", async || {
            load().is_some_and(|load| load.instance.draining && load.keys.is_empty())
        })
        .await;
        instances[0].undrain_instance(drained).await.unwrap();
        eventually("its end", async || load().is_some_and(|load| !load.keys.is_empty())).await;
    }
}
