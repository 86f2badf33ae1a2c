//! Instances whose exports the application calls.

use crate::failure::said;
use crate::guest::{ComponentGuest, CoreGuest};
use crate::job::Unrecorded;
use crate::launch::Launcher;
use crate::output::Sink;
use crate::program::{Linked, Program};
use crate::quota::Meter;
use crate::run::{End, Guest, end_of, store};
use crate::sessions::Sessions;
use crate::{PluginOptions, WasmExecutor, invoke};
use futures::future::{BoxFuture, FutureExt};
use quorate_executor::{Pull, TaskConfig};
use quorate_seams::{panic_message, timeout};
use std::any::Any;
use std::fmt;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;
use wasmtime::component::{self, Component, ComponentNamedList, Lift, Lower};
use wasmtime::{Store, WasmParams, WasmResults};

/// An instance of a module or a component. It keeps its state from one call to the next.
///
/// Calls run on the caller's task, and yield every millisecond. After a call has trapped, exceeded a
/// limit or been cancelled, the instance is gone: load the plugin again, which does not compile it again.
pub struct Plugin {
    /// `None` during a call, and after one that has not returned.
    instance: Option<Instance>,
    limits: Limits,
    _program: Arc<Program>,
    _files: Unrecorded,
}

enum Instance {
    Module(Store<CoreGuest>, wasmtime::Instance),
    Component(Store<ComponentGuest>, component::Instance, Component),
}

struct Limits {
    meter: Arc<Meter>,
    timeout: Duration,
}

/// Why a plugin could not be loaded or called.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PluginError {
    /// It cannot be fetched, compiled or linked.
    #[error(transparent)]
    Load(#[from] quorate_executor::Error),
    /// It has no such export, or one of another type. The instance can still be used.
    #[error("export {name:?}: {reason}")]
    Export {
        /// The name that was asked for.
        name: String,
        /// What is wrong.
        reason: String,
    },
    /// It needs more memory than this limit in bytes.
    #[error("the memory limit of {0} bytes is reached")]
    OutOfMemory(u64),
    /// It has not returned within this time.
    #[error("no result within {0:?}")]
    TimedOut(Duration),
    /// It has trapped or exited, or a host function has failed.
    #[error("{}", said(.0))]
    Trap(wasmtime::Error),
    /// An earlier call has ended the instance.
    #[error("an earlier call has ended this instance; load the plugin again")]
    Ended,
}

impl WasmExecutor {
    /// Fetches, compiles and instantiates a plugin.
    ///
    /// # Errors
    /// [`PluginError::Load`], or the failure of the code that initializes it.
    pub fn plugin(
        self: &Arc<Self>,
        options: PluginOptions,
    ) -> BoxFuture<'static, Result<Plugin, PluginError>> {
        let this = Arc::clone(self);
        Box::pin(async move {
            let launcher = this.launcher()?;
            let mut spec = options.task(&this.shared);
            let (program, files) = this.prepare_unrecorded(&mut spec, &Pull::default()).await?;
            let (instance, limits) = launcher.instantiate(&program, spec, &options).await?;
            Ok(Plugin { instance: Some(instance), limits, _program: program, _files: files })
        })
    }
}

impl Launcher {
    async fn instantiate(
        &self,
        program: &Program,
        spec: TaskConfig,
        options: &PluginOptions,
    ) -> Result<(Instance, Limits), PluginError> {
        let sink = if options.inherits_output { Sink::Streams } else { Sink::Nowhere };
        let sessions = Sessions::new(spec.console);
        let context = self.context(Arc::new(spec), sink, sessions).map_err(PluginError::Trap)?;
        let host = self.shared.programs.host().map_err(PluginError::Trap)?;
        let limits = Limits { meter: self.meter(&host, &context, 1), timeout: options.timeout };
        let instantiate = async {
            Ok(match &program.linked {
                Linked::Core(pre) => {
                    let mut store = store(&host.engine, context.core()?);
                    let instance = invoke::initialize(pre, &mut store).await?;
                    Instance::Module(store, instance)
                }
                Linked::Component { pre, .. } => {
                    let mut store = store(&host.engine, context.component(context.held.limiter())?);
                    let instance = pre.instantiate_async(&mut store).await?;
                    Instance::Component(store, instance, pre.component().clone())
                }
            })
        };
        let instance = limits.apply(instantiate.boxed()).await?;
        Ok((instance, limits))
    }
}

impl Plugin {
    /// Calls a function of a component: `NAME`, or `INTERFACE#NAME`. Parameters and results are tuples.
    ///
    /// # Errors
    /// See [`PluginError`].
    pub async fn call<P, R>(&mut self, name: &str, params: P) -> Result<R, PluginError>
    where
        P: ComponentNamedList + Lower + Send + Sync,
        R: ComponentNamedList + Lift + Send + Sync + 'static,
    {
        let Instance::Component(store, instance, component) = self.instance()? else {
            return Err(export(name, "the plugin is a core module; use call_module"));
        };
        let index =
            invoke::find(component, name).ok_or_else(|| export(name, "no such function"))?;
        let function =
            instance.get_typed_func::<P, R>(store, index).map_err(|it| export(name, said(&it)))?;
        let mut taken = self.instance.take();
        let Some(Instance::Component(store, ..)) = &mut taken else {
            return Err(PluginError::Ended);
        };
        let call = async move {
            let result = function.call_async(&mut *store, params).await;
            result.map_err(|error| store.data_mut().limiter().explain(error))
        };
        let result = self.limits.apply(call.boxed()).await?;
        self.instance = taken;
        Ok(result)
    }

    /// Calls a function of a core module. For one without results, such as `_start`, an exit with code
    /// 0 counts as a return.
    ///
    /// # Errors
    /// See [`PluginError`].
    pub async fn call_module<P, R>(&mut self, name: &str, params: P) -> Result<R, PluginError>
    where
        P: WasmParams + Sync,
        R: WasmResults + Sync + 'static,
    {
        let Instance::Module(store, instance) = self.instance()? else {
            return Err(export(name, "the plugin is a component; use call"));
        };
        let function =
            instance.get_typed_func::<P, R>(store, name).map_err(|it| export(name, said(&it)))?;
        let mut taken = self.instance.take();
        let Some(Instance::Module(store, _)) = &mut taken else { return Err(PluginError::Ended) };
        let call = async move {
            let result = function.call_async(&mut *store, params).await.or_else(accept_clean_exit);
            result.map_err(|error| store.data_mut().limiter().explain(error))
        };
        let result = self.limits.apply(call.boxed()).await?;
        self.instance = taken;
        Ok(result)
    }

    /// The memory that a core module exports as `memory`, for passing bytes in and out.
    ///
    /// # Errors
    /// It exports none, or has ended.
    pub fn memory(&mut self) -> Result<&mut [u8], PluginError> {
        let missing = || export("memory", "no such memory");
        let Instance::Module(store, instance) = self.instance()? else { return Err(missing()) };
        let memory = instance.get_memory(&mut *store, "memory").ok_or_else(missing)?;
        Ok(memory.data_mut(store))
    }

    fn instance(&mut self) -> Result<&mut Instance, PluginError> {
        self.instance.as_mut().ok_or(PluginError::Ended)
    }
}

impl fmt::Debug for Plugin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Plugin")
            .field("has_ended", &self.instance.is_none())
            .finish_non_exhaustive()
    }
}

impl Limits {
    async fn apply<T>(&self, call: BoxFuture<'_, wasmtime::Result<T>>) -> Result<T, PluginError> {
        let call = AssertUnwindSafe(self.meter.around(call)).catch_unwind();
        let ended = timeout(&*self.meter.clock, self.timeout, call).await;
        let result = ended.ok_or(PluginError::TimedOut(self.timeout))?.unwrap_or_else(|panic| {
            Err(wasmtime::format_err!("the host panicked: {}", panic_message(&*panic)))
        });
        result.map_err(|error| match end_of(&error) {
            End::OutOfMemory(limit) => PluginError::OutOfMemory(limit),
            _ => PluginError::Trap(error),
        })
    }
}

fn accept_clean_exit<R: 'static>(error: wasmtime::Error) -> wasmtime::Result<R> {
    let nothing: Box<dyn Any> = Box::new(());
    match (end_of(&error), nothing.downcast()) {
        (End::Code(0), Ok(nothing)) => Ok(*nothing),
        _ => Err(error),
    }
}

fn export(name: &str, reason: impl Into<String>) -> PluginError {
    PluginError::Export { name: name.to_owned(), reason: reason.into() }
}
