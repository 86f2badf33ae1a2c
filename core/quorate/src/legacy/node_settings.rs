//! Deprecated settings of nodes that both builders have.

use std::path::PathBuf;

/// Defines them for one builder, whose method `$group` takes the settings of nodes.
macro_rules! deprecated_node_settings {
    ($builder:ty, $group:ident) => {
        impl $builder {
            /// Deprecated: call `NodeConfig::shim` within `nodes`, or within `node` of a worker.
            #[must_use]
            #[deprecated(since = "0.4.0", note = "call `NodeConfig::shim` within `nodes`, or within `node` of a worker")]
            #[doc(hidden)]
            pub fn shim(self, program: impl Into<PathBuf>) -> Self {
                self.$group(|config| config.shim(program))
            }

            /// Deprecated: call `NodeConfig::image_credential_providers` within `nodes`, or within `node` of a worker.
            #[must_use]
            #[deprecated(since = "0.4.0", note = "call `NodeConfig::image_credential_providers` within `nodes`, or within `node` of a worker")]
            #[doc(hidden)]
            pub fn image_credential_providers(self, config_path: impl Into<PathBuf>, bin_dir: impl Into<PathBuf>) -> Self {
                self.$group(|config| config.image_credential_providers(config_path, bin_dir))
            }

            /// Deprecated: call `NodeConfig::host_path` within `nodes`, or within `node` of a worker.
            #[must_use]
            #[deprecated(since = "0.4.0", note = "call `NodeConfig::host_path` within `nodes`, or within `node` of a worker")]
            #[doc(hidden)]
            pub fn host_path(self, dir: impl Into<PathBuf>) -> Self {
                self.$group(|config| config.host_path(dir))
            }

            /// Deprecated: call `NodeConfig::allowed_unsafe_sysctls` within `nodes`, or within `node` of a worker.
            #[must_use]
            #[deprecated(since = "0.4.0", note = "call `NodeConfig::allowed_unsafe_sysctls` within `nodes`, or within `node` of a worker")]
            #[doc(hidden)]
            pub fn allowed_unsafe_sysctls<S: Into<String>>(self, patterns: impl IntoIterator<Item = S>) -> Self {
                self.$group(|config| config.allowed_unsafe_sysctls(patterns))
            }

            /// Deprecated: call `NodeConfig::volume_driver` within `nodes`, or within `node` of a worker.
            #[must_use]
            #[deprecated(since = "0.4.0", note = "call `NodeConfig::volume_driver` within `nodes`, or within `node` of a worker")]
            #[doc(hidden)]
            pub fn volume_driver(self, driver: impl quorate_agent::csi::VolumeDriver) -> Self {
                self.$group(|config| config.volume_driver(driver))
            }

            /// Deprecated: call `NodeConfig::device_plugin` within `nodes`, or within `node` of a worker.
            #[must_use]
            #[deprecated(since = "0.4.0", note = "call `NodeConfig::device_plugin` within `nodes`, or within `node` of a worker")]
            #[doc(hidden)]
            pub fn device_plugin(self, plugin: impl quorate_agent::devices::DevicePlugin) -> Self {
                self.$group(|config| config.device_plugin(plugin))
            }

            /// Deprecated: call `NodeConfig::kubelet_dir` within `nodes`, or within `node` of a worker.
            #[cfg(feature = "plugins")]
            #[must_use]
            #[deprecated(since = "0.4.0", note = "call `NodeConfig::kubelet_dir` within `nodes`, or within `node` of a worker")]
            #[doc(hidden)]
            pub fn kubelet_dir(self, dir: impl Into<PathBuf>) -> Self {
                self.$group(|config| config.kubelet_dir(dir))
            }

            /// Deprecated: call `NodeConfig::pod_logs_dir` within `nodes`, or within `node` of a worker.
            #[must_use]
            #[deprecated(since = "0.4.0", note = "call `NodeConfig::pod_logs_dir` within `nodes`, or within `node` of a worker")]
            #[doc(hidden)]
            pub fn pod_logs_dir(self, dir: impl Into<PathBuf>) -> Self {
                self.$group(|config| config.pod_logs_dir(dir))
            }

            /// Deprecated: call `NodeConfig::network_backend` within `nodes`, or within `node` of a worker.
            #[must_use]
            #[deprecated(since = "0.4.0", note = "call `NodeConfig::network_backend` within `nodes`, or within `node` of a worker")]
            #[doc(hidden)]
            pub fn network_backend(self, backend: crate::Backend) -> Self {
                self.$group(|config| config.network_backend(backend))
            }

            /// Deprecated: call `NodeConfig::ports` within `nodes`, or within `node` of a worker.
            #[must_use]
            #[deprecated(since = "0.4.0", note = "call `NodeConfig::ports` within `nodes`, or within `node` of a worker")]
            #[doc(hidden)]
            pub fn ports(self, ports: quorate_agent::Ports) -> Self {
                self.$group(|config| config.ports(ports))
            }
        }
    };
}

deprecated_node_settings!(crate::ClusterBuilder, nodes);
#[cfg(feature = "worker")]
deprecated_node_settings!(crate::WorkerBuilder, node);
