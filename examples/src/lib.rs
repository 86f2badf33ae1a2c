//! Examples, one idea each, and whole applications. The programs in the manual are doctests of this library.

/// The pages whose programs are doctests.
#[cfg(doctest)]
mod manual {
    #[doc = include_str!("../../README.md")]
    mod readme {}
    #[doc = include_str!("../../docs/getting-started/first-program.md")]
    mod first_program {}
    #[doc = include_str!("../../docs/getting-started/main-function.md")]
    mod main {}
    #[doc = include_str!("../../docs/workloads/images.md")]
    mod images {}
    #[doc = include_str!("../../docs/workloads/network.md")]
    mod network {}
    #[doc = include_str!("../../docs/operations/node-networking.md")]
    mod between_nodes {}
    #[doc = include_str!("../../docs/workloads/volumes.md")]
    mod volumes {}
    #[doc = include_str!("../../docs/workloads/ingress.md")]
    mod ingress {}
    #[doc = include_str!("../../docs/workloads/debugging-pods.md")]
    mod why_a_pod_does_not_run {}
    #[doc = include_str!("../../docs/extending/writing-a-kind.md")]
    mod writing_a_kind {}
    #[doc = include_str!("../../docs/extending/writing-a-reconciler.md")]
    mod writing_a_reconciler {}
    #[doc = include_str!("../../docs/extending/writing-a-scheduler-plugin.md")]
    mod writing_a_scheduler_plugin {}
    #[doc = include_str!("../../docs/extending/writing-an-executor.md")]
    mod writing_an_executor {}
    #[doc = include_str!("../../docs/operations/api-server.md")]
    mod serving_kubectl {}
    #[doc = include_str!("../../docs/extending/testing-a-controller.md")]
    mod testing_a_controller {}
    #[doc = include_str!("../../docs/operations/several-clusters-on-a-machine.md")]
    mod several_clusters_on_a_machine {}
    #[doc = include_str!("../../docs/operations/maintenance.md")]
    mod running_for_years {}
    #[doc = include_str!("../../docs/operations/scale.md")]
    mod scale {}
}
