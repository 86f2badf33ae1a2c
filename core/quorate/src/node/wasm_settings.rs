//! The settings for WebAssembly. The plain ones exist without the feature, so that a program can offer
//! them however it is built.

#[cfg(feature = "wasm")]
type Change = std::sync::Arc<dyn Fn(&mut quorate_wasm::WasmOptions) + Send + Sync>;

#[derive(Clone, Default)]
#[cfg_attr(not(feature = "wasm"), allow(dead_code, reason = "there is no executor to read them"))]
pub(crate) struct WasmSettings {
    pub(crate) in_workers: bool,
    pub(crate) egress: Vec<String>,
    #[cfg(feature = "wasm")]
    pub(crate) host: quorate_wasm::WasmHost,
    #[cfg(feature = "wasm")]
    pub(crate) changes: Vec<Change>,
}

/// If this process was started as the worker of a WebAssembly pod, runs it and never returns. Call it
/// first in `main` if you use [`wasm_workers`](crate::NodeConfig::wasm_workers). Without the feature
/// `wasm` it does nothing.
pub fn maybe_wasm_worker() {
    #[cfg(feature = "wasm")]
    quorate_wasm::maybe_worker();
}
