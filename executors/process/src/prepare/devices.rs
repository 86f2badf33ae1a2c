//! Finds the device files of the devices that an instance has assigned to a task.

use quorate_executor::cdi::Edits;
use quorate_executor::{DeviceNode, Error, TaskConfig, nvidia};
use std::path::Path;

/// Adds the files to a confined task, and tells CUDA of any task which GPUs to use. Blocks.
pub(crate) fn resolve(spec: &mut TaskConfig) -> Result<(), Error> {
    let is_gpu = |device: &mut String| nvidia::name_in(device).is_some();
    let gpus: Vec<_> = spec.cdi_devices.extract_if(.., is_gpu).collect();
    let present = nvidia::gpus();
    let find = |device: &String| {
        let name = nvidia::name_in(device)?;
        let numbered = name.parse().ok().and_then(|number: usize| present.get(number));
        numbered.or_else(|| present.iter().find(|gpu| gpu.uuid == name))
    };
    match gpus.iter().map(find).collect::<Option<Vec<_>>>() {
        Some(own) if own.is_empty() => {}
        Some(own) => give_gpus(spec, &own),
        // Without the driver, the names may stand for anything.
        None if present.is_empty() => {
            let mut probe = spec.clone();
            probe.cdi_devices = gpus;
            if Edits::of(&probe).is_ok() {
                spec.cdi_devices.append(&mut probe.cdi_devices);
            }
        }
        None => spec.cdi_devices.extend(gpus),
    }
    if spec.confined {
        Edits::of(spec)?.apply(spec);
    }
    Ok(())
}

/// CUDA numbers only the GPUs that it can open, and in an order of its own, so it is told their UUIDs.
fn give_gpus(spec: &mut TaskConfig, own: &[&nvidia::Gpu]) {
    let uuids: Vec<_> = own.iter().map(|gpu| gpu.uuid.as_str()).collect();
    spec.env.retain(|(name, _)| name != nvidia::VISIBLE_DEVICES);
    spec.env.push((nvidia::VISIBLE_DEVICES.to_owned(), uuids.join(",")));
    let shared = nvidia::SHARED_NODES.into_iter().map(Path::new).filter(|node| node.exists());
    let nodes = own.iter().map(|gpu| gpu.node.as_path()).chain(shared);
    spec.devices.extend(nodes.map(|node| DeviceNode::new(node, node)));
}
