//! The proxy that serves Ingresses: see [`Component::Ingress`](crate::Component::Ingress).

#[doc(inline)]
pub use quorate_ingress::{IngressAdmission, IngressOptions, IngressProxy};
