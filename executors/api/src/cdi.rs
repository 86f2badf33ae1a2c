//! The Container Device Interface: files of the node that say what a container needs for a device. Blocks.

use crate::{DeviceNode, Error, Mount, OciHook, TaskConfig, nvidia};
use quorate_types::ContextError;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The directories of the specification.
const DIRS: [&str; 2] = ["/etc/cdi", "/var/run/cdi"];

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Spec {
    kind: String,
    devices: Vec<NamedDevice>,
    /// For a container that has any of the devices.
    #[serde(default)]
    container_edits: SpecEdits,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct NamedDevice {
    /// YAML may have it as a number.
    name: serde_json::Value,
    container_edits: SpecEdits,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct SpecEdits {
    env: Vec<String>,
    device_nodes: Vec<Node>,
    mounts: Vec<Bind>,
    hooks: Vec<OciHook>,
    additional_gids: Vec<u32>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Node {
    path: PathBuf,
    host_path: Option<PathBuf>,
    permissions: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Bind {
    host_path: PathBuf,
    container_path: PathBuf,
    #[serde(default)]
    options: Vec<String>,
}

/// What a task needs for some devices.
#[derive(Debug, Default)]
pub struct Edits {
    pub env: BTreeMap<String, String>,
    pub mounts: Vec<Mount>,
    pub devices: Vec<DeviceNode>,
    pub hooks: Vec<OciHook>,
    pub groups: Vec<u32>,
}

impl Edits {
    /// The edits for the [`cdi_devices`](TaskConfig::cdi_devices) of a task.
    pub fn of(task: &TaskConfig) -> Result<Self, Error> {
        let found = Self::find(&DIRS.map(PathBuf::from), &task.cdi_devices);
        found.map_err(|error| task.invalid("devices", error.message()))
    }

    /// Looks devices up by their qualified names. A later directory takes precedence.
    pub fn find(dirs: &[PathBuf], names: &[String]) -> Result<Self, ContextError> {
        let mut missing = BTreeSet::from_iter(names);
        let mut edits = Self::default();
        let mut faults = Vec::new();
        let list = |dir| {
            BTreeSet::from_iter(
                fs::read_dir(dir).into_iter().flatten().flatten().map(|it| it.path()),
            )
        };
        let files = dirs.iter().rev().flat_map(list);
        for file in files.filter(|it| it.extension().is_some_and(|it| it == "json" || it == "yaml"))
        {
            if missing.is_empty() {
                break;
            }
            let Ok(spec) =
                read(&file).map_err(|error| faults.push(format!("; {}: {error}", file.display())))
            else {
                continue;
            };
            let name = |it: &NamedDevice| {
                format!("{}={}", spec.kind, it.name.to_string().trim_matches('"'))
            };
            let found: Vec<_> =
                spec.devices.iter().filter(|it| missing.remove(&name(it))).collect();
            if !found.is_empty() {
                edits.add(&spec.container_edits);
            }
            found.iter().for_each(|device| edits.add(&device.container_edits));
        }
        match missing.first() {
            Some(name) => {
                Err(format!("no CDI spec in {dirs:?} has the device {name}{}", faults.concat())
                    .into())
            }
            None => Ok(edits),
        }
    }

    /// Gives a task the devices. It sees no others, so GPUs that are named by their numbers count from 0 for the task.
    pub fn apply(mut self, task: &mut TaskConfig) {
        let gpus: Vec<_> = task.cdi_devices.iter().filter_map(|it| nvidia::name_in(it)).collect();
        if gpus.iter().any(|name| name.parse::<u32>().is_ok()) {
            let numbers: Vec<_> = (0..gpus.len()).map(|number| number.to_string()).collect();
            self.env.entry(nvidia::VISIBLE_DEVICES.to_owned()).or_insert(numbers.join(","));
        }
        task.env.retain(|(name, _)| !self.env.contains_key(name));
        task.env.extend(self.env);
        for mount in self.mounts {
            task.mounts.retain(|other| other.task_path != mount.task_path);
            task.mounts.push(mount.into());
        }
        for device in self.devices {
            task.devices.retain(|other| other.task_path != device.task_path);
            task.devices.push(device);
        }
        task.hooks.extend(self.hooks);
        task.security.groups.extend(self.groups);
    }

    fn add(&mut self, edits: &SpecEdits) {
        let variables = edits.env.iter().filter_map(|it| it.split_once('='));
        self.env.extend(variables.map(|(name, value)| (name.into(), value.into())));
        self.mounts.extend(edits.mounts.iter().map(|it| Mount {
            read_only: it.options.iter().any(|option| option == "ro"),
            ..Mount::new(&it.host_path, &it.container_path)
        }));
        for Node { path, host_path, permissions } in &edits.device_nodes {
            let mut device = DeviceNode::new(host_path.as_ref().unwrap_or(path), path);
            device.permissions =
                permissions.clone().filter(|it| !it.is_empty()).unwrap_or(device.permissions);
            self.devices.push(device);
        }
        self.hooks.extend_from_slice(&edits.hooks);
        self.groups.extend(edits.additional_gids.iter().filter(|group| **group != 0));
    }
}

fn read(file: &Path) -> Result<Spec, ContextError> {
    let bytes = fs::read(file)?;
    let text = encoding_rs::UTF_8.decode(&bytes).0;
    if file.extension().is_some_and(|it| it == "json") {
        return serde_json::from_str(&text).map_err(ContextError::wrap);
    }
    serde_saphyr::from_str(&text).map_err(|error| ContextError::new(error.to_string()))
}
