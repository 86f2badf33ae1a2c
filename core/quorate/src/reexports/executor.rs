//! How pods run. Add an [`Executor`] with [`ClusterBuilder::executor`](crate::ClusterBuilder::executor), and test it with
//! the crate `quorate-conformance`. The manual's `docs/extending/writing-an-executor.md` has a whole one.

#[doc(inline)]
pub use quorate_executor::{
    AppArmor, Call, Capabilities, Child, ClusterAddresses, Console, Descriptor, DeviceNode, Error,
    Event, ExecConfig, ExecEvent, ExecInput, ExecResize, ExecSession, Executor, ExitCause,
    ExitRecord, ExitStatus, FnExecutor, Found, Health, Job, JobControl, JobError, JobErrorKind,
    JobEvent, JobSession, JobSpec, Ledger, LogFile, Login, Mount, MountPropagation, NamespaceMode,
    NodeServices, Observed, OciHook, Output, PipeReader, PipeWriter, PodResources, Pull,
    PullPolicy, Resources, Runner, SeLinux, Seccomp, Security, SharedExecutor, Started, Stop,
    Sysctl, SysctlNamespace, TaskConfig, TaskId, TaskMount, TaskRef, TaskResources, TerminalSize,
    Traffic, Uid, Usage, Wrapper, is_plain_name, memory,
};
