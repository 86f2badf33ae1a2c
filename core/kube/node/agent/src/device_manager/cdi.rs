//! The Container Device Interface: files of the node that say what a container needs for a device. Blocks.

use crate::devices::{Allocation, Result};
use quorate_executor::{DeviceNode, Mount, OciHook};
use quorate_resources::manifest;
use serde::Deserialize;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Spec {
    kind: String,
    devices: Vec<NamedDevice>,
    /// For a container that has any of the devices.
    #[serde(default)]
    container_edits: Edits,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct NamedDevice {
    /// YAML may have it as a number.
    name: serde_json::Value,
    container_edits: Edits,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Edits {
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

/// An allocation in which the edits have replaced the names of CDI devices.
#[derive(Debug)]
pub(super) struct Resolved {
    pub(super) allocation: Allocation,
    pub(super) hooks: Vec<OciHook>,
    pub(super) groups: Vec<u32>,
}

impl Resolved {
    fn add(&mut self, edits: &Edits) {
        let Allocation { envs, mounts, devices, .. } = &mut self.allocation;
        envs.extend(
            edits
                .env
                .iter()
                .filter_map(|it| it.split_once('='))
                .map(|(name, value)| (name.into(), value.into())),
        );
        mounts.extend(edits.mounts.iter().map(|it| Mount {
            read_only: it.options.iter().any(|option| option == "ro"),
            ..Mount::new(&it.host_path, &it.container_path)
        }));
        for Node { path, host_path, permissions } in &edits.device_nodes {
            let mut device = DeviceNode::new(host_path.as_ref().unwrap_or(path), path);
            device.permissions =
                permissions.clone().filter(|it| !it.is_empty()).unwrap_or(device.permissions);
            devices.push(device);
        }
        self.hooks.extend_from_slice(&edits.hooks);
        self.groups.extend(edits.additional_gids.iter().filter(|group| **group != 0));
    }
}

fn read(file: &Path) -> Result<Spec> {
    let text = manifest::text(&file.to_string_lossy(), fs::read(file)?)?;
    Ok(serde_json::from_value(manifest::value(&text)?)?)
}

/// Looks up the CDI devices of an allocation. A later directory takes precedence.
pub(super) fn resolve(dirs: &[PathBuf], mut allocation: Allocation) -> Result<Resolved> {
    let mut missing = BTreeSet::from_iter(std::mem::take(&mut allocation.cdi_devices));
    let (mut resolved, mut faults) =
        (Resolved { allocation, hooks: Vec::new(), groups: Vec::new() }, Vec::new());
    let list = |dir| {
        BTreeSet::from_iter(fs::read_dir(dir).into_iter().flatten().flatten().map(|it| it.path()))
    };
    let files = dirs.iter().rev().flat_map(list);
    for file in files.filter(|it| it.extension().is_some_and(|it| it == "json" || it == "yaml")) {
        if missing.is_empty() {
            break;
        }
        let Ok(spec) =
            read(&file).map_err(|error| faults.push(format!("; {}: {error}", file.display())))
        else {
            continue;
        };
        let name =
            |it: &NamedDevice| format!("{}={}", spec.kind, it.name.to_string().trim_matches('"'));
        let found: Vec<_> = spec.devices.iter().filter(|it| missing.remove(&name(it))).collect();
        if !found.is_empty() {
            resolved.add(&spec.container_edits);
        }
        found.iter().for_each(|device| resolved.add(&device.container_edits));
    }
    match missing.first() {
        Some(name) => {
            Err(format!("no CDI spec in {dirs:?} has the device {name}{}", faults.concat()).into())
        }
        None => Ok(resolved),
    }
}
