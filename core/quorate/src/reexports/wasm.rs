//! Pods, jobs and plugins as WebAssembly.

#[doc(inline)]
pub use quorate_wasm::{
    Blobs, CompilerKey, ComponentGuest, CoreGuest, Egress, Endpoint, InvalidEgress, Network,
    Plugin, PluginError, PluginOptions, WasmExecutor, WasmHost, WasmOptions, WasmWorkers,
};
#[doc(no_inline)]
pub use quorate_wasm::{wasmtime, wasmtime_wasi};
