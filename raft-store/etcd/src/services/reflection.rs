//! gRPC reflection: lists the services and their messages for tools.

use crate::proto::DESCRIPTORS;
use tonic_reflection::server::Builder;
use tonic_reflection::server::v1::{ServerReflection, ServerReflectionServer};
use tonic_reflection::server::v1alpha;

/// The service in both versions; tools from before 2023 know only the older one.
pub(crate) fn services() -> Option<(
    ServerReflectionServer<impl ServerReflection>,
    v1alpha::ServerReflectionServer<impl v1alpha::ServerReflection>,
)> {
    let builder = || Builder::configure().register_encoded_file_descriptor_set(DESCRIPTORS);
    // The build script writes these descriptors, and a test calls the service.
    Some((builder().build_v1().ok()?, builder().build_v1alpha().ok()?))
}
