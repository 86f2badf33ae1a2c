//! The wasmtime engine, and the host functions that guests can import.
//!
//! Invariant: one configuration determines the format of compiled programs; its hash is part of the
//! name of cached ones.

use crate::guest::{ComponentGuest, CoreGuest};
use crate::limiter::INSTANCES;
use crate::ticker::Ticker;
use crate::{WasmHost, bind, interfaces, lookup};
use ring::digest::{Context, Digest, SHA256};
use std::hash::{Hash, Hasher};
use std::sync::Arc;
use wasmtime::component::Linker as ComponentLinker;
use wasmtime::{
    Caller, Config, Enabled, Engine, InstanceAllocationStrategy, Linker, ModuleVersionStrategy,
    PoolingAllocationConfig, StoreContextMut,
};
use wasmtime_wasi::{I32Exit, p1, p2, p3};

/// The interface through which a guest learns that it should stop.
const CONTROL: &str = "quorate:task/control@0.1.0";
const STOP_REQUESTED: &str = "stop-requested";

/// Tables per component: besides its own, it needs some for adapters and shims.
const TABLES_PER_COMPONENT: u32 = 4;

/// Stacks per component: one for its call, and one on which the host calls back into it.
const STACKS_PER_COMPONENT: u32 = 2;

/// This many bytes of what an instance has written are reset in place, which spares the next one
/// its page faults. They stay with the pool. The larger amount needs a kernel that tells which
/// pages were written (Linux 6.7).
const KEEP_RESIDENT: usize = 64 << 10;
const KEEP_RESIDENT_WITH_PAGEMAP: usize = 1 << 20;

/// Maximum number of entries in a table.
const TABLE_ENTRIES: usize = 100_000;

/// Maximum size of what the engine keeps about an instance: 32 bytes for each function in a table, among others. Only the
/// size that is needed is allocated.
const INSTANCE_BYTES: usize = 16 << 20;

/// Maximum numbers of memories and tables per module.
const MODULE_MEMORIES: u32 = 8;
const MODULE_TABLES: u32 = 16;

/// Address space reserved for each memory if address space is scarce.
const SMALL_MEMORY_RESERVATION: u64 = 16 << 20;

/// An engine with its linkers.
pub(crate) struct Host {
    pub(crate) engine: Engine,
    pub(crate) core: Linker<CoreGuest>,
    pub(crate) component: ComponentLinker<ComponentGuest>,
    /// Whether instances are allocated from a pool.
    pub(crate) pooled: bool,
    pub(crate) ticker: Arc<Ticker>,
}

impl Host {
    pub(crate) fn new(pool: u32, offered: &WasmHost) -> wasmtime::Result<Self> {
        let (engine, pooled) = engine(pool)?;
        let mut core = link_core(&engine)?;
        for define in &offered.for_modules {
            define(core.allow_shadowing(true))?;
        }
        let mut component = link_component(&engine)?;
        for define in &offered.for_components {
            define(component.allow_shadowing(true))?;
        }
        component.allow_shadowing(false);
        let ticker = Arc::new(Ticker::start(&engine)?);
        Ok(Self { engine, core, component, pooled, ticker })
    }

    /// A hash of everything besides the module that a compiled program depends on.
    pub(crate) fn fingerprint(&self) -> String {
        fingerprint(&self.engine)
    }
}

/// An engine, and whether it has a pool of this many memories. Without enough address space for
/// the pool, instances are allocated on demand.
fn engine(pool: u32) -> wasmtime::Result<(Engine, bool)> {
    match Engine::new(&pooling(pool)) {
        Ok(engine) => Ok((engine, true)),
        Err(_) => Ok((Engine::new(&on_demand())?, false)),
    }
}

fn fingerprint(engine: &Engine) -> String {
    let mut hasher = Sha(Context::new(&SHA256));
    engine.precompile_compatibility_hash().hash(&mut hasher);
    hex::encode(hasher.0.finish())
}

/// A digest of wasmtime's full version. When it loads machine code, it compares only the major one.
pub(crate) fn version_digest() -> Digest {
    let mut hasher = Sha(Context::new(&SHA256));
    ModuleVersionStrategy::WasmtimeVersion.hash(&mut hasher);
    hasher.0.finish()
}

fn common() -> Config {
    let mut config = Config::new();
    config.epoch_interruption(true);
    config
}

fn pooling(size: u32) -> Config {
    let mut pool = PoolingAllocationConfig::new();
    let has_pagemap = PoolingAllocationConfig::is_pagemap_scan_available();
    let resident = if has_pagemap { KEEP_RESIDENT_WITH_PAGEMAP } else { KEEP_RESIDENT };
    pool.pagemap_scan(Enabled::Auto)
        .linear_memory_keep_resident(resident)
        .table_keep_resident(KEEP_RESIDENT);
    // Core instances are only counted. A component has one for each library that it links.
    pool.total_core_instances(size.saturating_mul(INSTANCES.into()))
        .total_component_instances(size)
        .total_memories(size)
        .total_tables(size.saturating_mul(TABLES_PER_COMPONENT))
        .total_gc_heaps(size)
        .total_stacks(size.saturating_mul(STACKS_PER_COMPONENT))
        .max_memories_per_module(MODULE_MEMORIES)
        .max_tables_per_module(MODULE_TABLES)
        .max_core_instance_size(INSTANCE_BYTES)
        .max_component_instance_size(INSTANCE_BYTES)
        .table_elements(TABLE_ENTRIES);
    let mut config = common();
    config.allocation_strategy(InstanceAllocationStrategy::Pooling(pool));
    config
}

fn on_demand() -> Config {
    let mut config = common();
    config.memory_reservation(SMALL_MEMORY_RESERVATION).memory_guard_size(64 << 10);
    config.memory_reservation_for_growth(SMALL_MEMORY_RESERVATION);
    config.gc_heap_reservation(SMALL_MEMORY_RESERVATION).gc_heap_guard_size(64 << 10);
    config.gc_heap_reservation_for_growth(SMALL_MEMORY_RESERVATION);
    config
}

fn link_core(engine: &Engine) -> wasmtime::Result<Linker<CoreGuest>> {
    let mut linker = Linker::new(engine);
    p1::add_to_linker_async(&mut linker, |guest: &mut CoreGuest| &mut guest.wasi)?;
    linker.allow_shadowing(true);
    // The library's own function rejects exit codes of 126 and above.
    linker.func_wrap("wasi_snapshot_preview1", "proc_exit", |code: i32| {
        Err::<(), _>(wasmtime::Error::from(I32Exit(code)))
    })?;
    linker.allow_shadowing(false);
    linker.func_wrap(CONTROL, STOP_REQUESTED, |caller: Caller<'_, CoreGuest>| {
        i32::from(caller.data().common.control.asked())
    })?;
    Ok(linker)
}

fn link_component(engine: &Engine) -> wasmtime::Result<ComponentLinker<ComponentGuest>> {
    let mut linker = ComponentLinker::new(engine);
    p2::add_to_linker_async(&mut linker)?;
    wasmtime_wasi_http::p2::add_only_http_to_linker_async(&mut linker)?;
    p3::add_to_linker(&mut linker)?;
    wasmtime_wasi_http::p3::add_to_linker(&mut linker)?;
    bind::link(&mut linker)?;
    lookup::link(&mut linker)?;
    crate::outbound::link(&mut linker)?;
    interfaces::link(&mut linker)?;
    let asked = |store: StoreContextMut<'_, ComponentGuest>, (): ()| {
        Ok((store.data().common.control.asked(),))
    };
    linker.instance(CONTROL)?.func_wrap(STOP_REQUESTED, asked)?;
    Ok(linker)
}

/// A SHA-256 hasher. Unlike the standard library's hasher, it guarantees the same result in every
/// run.
struct Sha(Context);

impl Hasher for Sha {
    fn write(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    fn finish(&self) -> u64 {
        0
    }
}

// A unit test that creates a `Host` would compile all of WASI a second time.
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_digest_is_that_of_the_full_version() {
        let lock =
            std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../Cargo.lock"));
        let lock = lock.unwrap();
        let (_, locked) = lock.split_once("name = \"wasmtime\"\nversion = \"").unwrap();
        let mut hasher = Sha(Context::new(&SHA256));
        locked.split_once('"').unwrap().0.hash(&mut hasher);
        assert_eq!(hasher.0.finish().as_ref(), version_digest().as_ref());
    }

    #[test]
    fn where_address_space_is_scarce_instances_are_made_on_demand() {
        let (small, pooled) = engine(4).unwrap();
        assert!(pooled);
        // A million memories of 4 GiB each, which is more than a process can address.
        let (large, pooled) = engine(1 << 20).unwrap();
        assert!(!pooled);
        assert_ne!(fingerprint(&small), fingerprint(&large));
        assert_eq!(fingerprint(&small), fingerprint(&engine(4).unwrap().0));
    }
}
