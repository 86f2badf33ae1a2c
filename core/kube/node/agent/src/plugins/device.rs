//! A device plugin behind a socket.

use super::{MAX_MESSAGE_BYTES, Plugins, call, messages, start};
use crate::device_manager::DeviceManager;
use crate::devices::{Allocation, Device, DevicePlugin, Result};
use quorate_executor::{DeviceNode, Mount};
use quorate_macros::async_impl;
use quorate_seams::spawn;
use quorate_seams::sync::Mutex;
use quorate_types::ContextError;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

pub(super) const VERSION: &str = "v1beta1";
const RECONNECT_INTERVAL: Duration = Duration::from_secs(2);

// `Ids` stands for all messages that only list devices, and `ByContainer` for those with one such list for each container.
messages! {
    Options {
        #[prost(bool, tag = "1")] pre_start_required: bool,
        #[prost(bool, tag = "2")] get_preferred_allocation_available: bool,
    }
    Listed {
        #[prost(string, tag = "1")] id: String,
        #[prost(string, tag = "2")] health: String,
    }
    List {
        #[prost(message, repeated, tag = "1")] devices: Vec<Listed>,
    }
    Ids {
        #[prost(string, repeated, tag = "1")] ids: Vec<String>,
    }
    ByContainer {
        #[prost(message, repeated, tag = "1")] containers: Vec<Ids>,
    }
    Choice {
        #[prost(string, repeated, tag = "1")] available: Vec<String>,
        #[prost(int64, tag = "3")] allocation_size: i64,
    }
    PreferredRequest {
        #[prost(message, repeated, tag = "1")] containers: Vec<Choice>,
    }
    Bind {
        #[prost(string, tag = "1")] container_path: String,
        #[prost(string, tag = "2")] host_path: String,
        #[prost(bool, tag = "3")] read_only: bool,
    }
    DeviceSpec {
        #[prost(string, tag = "1")] container_path: String,
        #[prost(string, tag = "2")] host_path: String,
        #[prost(string, tag = "3")] permissions: String,
    }
    CdiDevice {
        #[prost(string, tag = "1")] name: String,
    }
    Allocated {
        #[prost(btree_map = "string, string", tag = "1")] envs: BTreeMap<String, String>,
        #[prost(message, repeated, tag = "2")] mounts: Vec<Bind>,
        #[prost(message, repeated, tag = "3")] devices: Vec<DeviceSpec>,
        #[prost(btree_map = "string, string", tag = "4")] annotations: BTreeMap<String, String>,
        #[prost(message, repeated, tag = "5")] cdi_devices: Vec<CdiDevice>,
    }
    AllocateResponse {
        #[prost(message, repeated, tag = "1")] containers: Vec<Allocated>,
    }
}

#[derive(Debug)]
struct SocketPlugin {
    resource: String,
    socket: PathBuf,
    options: Mutex<Options>,
    /// What it has listed last, or why it is not connected.
    devices: Mutex<std::result::Result<Vec<Device>, ContextError>>,
}

/// Makes the plugin at a socket that of a resource.
pub(super) fn register(plugins: &Plugins, resource: &str, socket: &Path) -> Result<()> {
    DeviceManager::check_name(resource)?;
    let (options, devices) =
        (Mutex::default(), Mutex::new(Err("the plugin has not answered yet".into())));
    let plugin = Arc::new(SocketPlugin {
        resource: resource.to_owned(),
        socket: socket.to_owned(),
        options,
        devices,
    });
    let (offered, clock) =
        (plugins.devices.offer(plugin.clone()), plugins.node.seams.clock.clone());
    let followed = async move {
        loop {
            let Err(error) = plugin.follow().await;
            *plugin.devices.lock() = Err(ContextError::wrap(error));
            clock.tick(RECONNECT_INTERVAL).await;
        }
    };
    let watch = spawn(async { futures::future::join(offered, followed).await.0 });
    plugins.watches.lock().insert(resource.to_owned(), watch);
    Ok(())
}

impl SocketPlugin {
    async fn follow(&self) -> Result<Infallible> {
        let options = call(&self.socket, "v1beta1.DevicePlugin/GetDevicePluginOptions", ()).await?;
        *self.options.lock() = options;
        let mut lists = start(&self.socket, "v1beta1.DevicePlugin/ListAndWatch", &[]).await?;
        loop {
            let List { devices } =
                lists.next(MAX_MESSAGE_BYTES).await?.ok_or("the plugin has stopped")?;
            *self.devices.lock() = Ok(devices
                .into_iter()
                .map(|it| Device::new(it.id, it.health == "Healthy"))
                .collect());
        }
    }
}

#[async_impl]
impl DevicePlugin for SocketPlugin {
    fn resource_name(&self) -> &str {
        &self.resource
    }

    async fn list(&self) -> Result<Vec<Device>> {
        Ok(self.devices.lock().clone()?)
    }

    async fn preferred_allocation(
        &self,
        available: &[String],
        count: usize,
    ) -> Result<Vec<String>> {
        if !self.options.lock().get_preferred_allocation_available {
            return Ok(Vec::new());
        }
        let containers =
            vec![Choice { available: available.to_vec(), allocation_size: count.try_into()? }];
        let method = "v1beta1.DevicePlugin/GetPreferredAllocation";
        let mut answer: ByContainer =
            call(&self.socket, method, PreferredRequest { containers }).await?;
        Ok(answer.containers.pop().unwrap_or_default().ids)
    }

    async fn allocate(&self, ids: &[String]) -> Result<Allocation> {
        let request = ByContainer { containers: vec![Ids { ids: ids.to_vec() }] };
        let mut answer: AllocateResponse =
            call(&self.socket, "v1beta1.DevicePlugin/Allocate", request).await?;
        let given = answer.containers.pop().ok_or("the response is for no container")?;
        let mount = |it: Bind| Mount {
            read_only: it.read_only,
            ..Mount::new(it.host_path, it.container_path)
        };
        let device = |it: DeviceSpec| {
            let mut node = DeviceNode::new(it.host_path, it.container_path);
            node.permissions =
                Some(it.permissions).filter(|it| !it.is_empty()).unwrap_or(node.permissions);
            node
        };
        // The older way to name CDI devices.
        let annotated = given.annotations.iter().filter(|(key, _)| key.starts_with("cdi.k8s.io/"));
        let annotated = annotated.flat_map(|(_, names)| names.split(',').map(str::to_owned));
        Ok(Allocation {
            envs: given.envs,
            mounts: given.mounts.into_iter().map(mount).collect(),
            devices: given.devices.into_iter().map(device).collect(),
            cdi_devices: given.cdi_devices.into_iter().map(|it| it.name).chain(annotated).collect(),
        })
    }

    async fn pre_start_container(&self, ids: &[String]) -> Result<()> {
        if !self.options.lock().pre_start_required {
            return Ok(());
        }
        call(&self.socket, "v1beta1.DevicePlugin/PreStartContainer", Ids { ids: ids.to_vec() })
            .await
    }
}
