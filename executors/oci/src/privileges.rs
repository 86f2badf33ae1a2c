//! The capabilities and devices of a container.

use quorate_executor::{DeviceNode, Security};
use quorate_types::{ContextError, ErrorContext};
use rustix::fs::{major, minor};
use rustix::thread::{CapabilitySet, capability_is_in_bounding_set};
use serde_json::{Value, json};
use std::fs::Metadata;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::Path;

/// What stock images expect, since container engines grant it.
const DEFAULT: &str = "AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD NET_BIND_SERVICE \
                       NET_RAW SETFCAP SETGID SETPCAP SETUID SYS_CHROOT";

/// The container's capabilities, as far as this process can pass them on.
pub(crate) fn capabilities(security: &Security) -> Result<CapabilitySet, ContextError> {
    let (adds_all, added) = parse(security.add_capabilities.iter().map(String::as_str))?;
    let (drops_all, dropped) = parse(security.drop_capabilities.iter().map(String::as_str))?;
    let wanted = match (drops_all, adds_all) {
        _ if security.privileged => CapabilitySet::all(),
        (true, _) => added,
        (false, true) => CapabilitySet::all() - dropped,
        (false, false) => (parse(DEFAULT.split(' '))?.1 - dropped) | added,
    };
    let each = wanted.iter_names().map(|(_, one)| one);
    Ok(each.filter(|one| capability_is_in_bounding_set(*one) == Ok(true)).collect())
}

/// Whether the names include `ALL`, and the others.
fn parse<'a>(names: impl Iterator<Item = &'a str>) -> Result<(bool, CapabilitySet), ContextError> {
    let (mut all, mut set) = (false, CapabilitySet::empty());
    for name in names {
        let unknown = || format!("capabilities: {name:?} is unknown; use a name such as NET_ADMIN");
        match name.to_ascii_uppercase().trim_start_matches("CAP_") {
            "ALL" => all = true,
            short => set |= CapabilitySet::from_name(short).ok_or_else(unknown)?,
        }
    }
    Ok((all, set))
}

/// The machine's devices below a directory, for a privileged container.
pub(crate) fn devices(dir: &Path) -> Vec<Value> {
    let mut found = Vec::new();
    for entry in dir.read_dir().into_iter().flatten().flatten() {
        let is_own =
            ["console", "mqueue", "ptmx", "pts", "shm"].iter().any(|it| entry.file_name() == *it);
        let Some(meta) = entry.metadata().ok().filter(|_| !is_own) else { continue };
        let (path, kind) = (entry.path(), meta.file_type());
        if kind.is_dir() {
            found.extend(devices(&path));
        } else if kind.is_char_device() || kind.is_block_device() {
            found.push(device(&path, &meta));
        }
    }
    found
}

fn device(path: &Path, meta: &Metadata) -> Value {
    json!({
        "path": path.to_string_lossy(), "type": if meta.file_type().is_char_device() { "c" } else { "b" },
        "major": major(meta.rdev()), "minor": minor(meta.rdev()),
        "fileMode": meta.mode() & 0o777, "uid": meta.uid(), "gid": meta.gid(),
    })
}

/// Adds an assigned device to the section `linux` of a configuration: its file, and the rule that allows it.
pub(crate) fn assign(linux: &mut Value, node: &DeviceNode) -> Result<(), ContextError> {
    let path = node.host_path.display();
    let meta = node.host_path.metadata().context(&path)?;
    if !meta.file_type().is_char_device() && !meta.file_type().is_block_device() {
        return Err(format!("{path} is not a device").into());
    }
    let file = device(&node.task_path, &meta);
    let rule = json!({ "allow": true, "access": node.permissions,
        "type": file["type"], "major": file["major"], "minor": file["minor"] });
    push(&mut linux["resources"]["devices"], rule);
    if let Some(all) = linux["devices"].as_array_mut() {
        all.retain(|other| other["path"] != file["path"]);
    }
    push(&mut linux["devices"], file);
    Ok(())
}

/// Appends to a list that may be missing.
pub(crate) fn push(list: &mut Value, item: Value) {
    match list {
        Value::Array(items) => items.push(item),
        _ => *list = json!([item]),
    }
}
