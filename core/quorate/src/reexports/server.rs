//! The API server: users and roles, the audit log, and the parts for serving the API yourself.

#[cfg(feature = "kube")]
#[doc(no_inline)]
pub use quorate_server::kube;
#[doc(inline)]
pub use quorate_server::{
    Aggregator, AggregatorError, Api, Duplex, Kubeconfig, KubeconfigUser, LogQuery, NodeTunnels,
    PathReply, PathRequest, Paths, PodCommand, PodConnection, PodInput, PodLogs, PodOutput,
    PodResize, PodSession, PodStreamError, PodStreams, ResponseBody, Server, ServerOptions,
    ServerTls, TlsError, TunnelRequest, TunnelSession, abort_on_error, access, audit, pki,
};
