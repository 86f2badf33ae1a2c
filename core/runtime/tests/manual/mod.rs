//! The pages of the manual whose programs are doctests of this crate.

#[doc = include_str!("../../../../docs/control-plane/instances.md")]
mod instances {}
#[doc = include_str!("../../../../docs/control-plane/membership.md")]
mod membership {}
#[doc = include_str!("../../../../docs/control-plane/stopping.md")]
mod stopping {}
#[doc = include_str!("../../../../docs/control-plane/secret.md")]
mod secret {}
#[doc = include_str!("../../../../docs/control-plane/tables.md")]
mod tables {}
#[doc = include_str!("../../../../docs/control-plane/key-order.md")]
mod key_order {}
#[doc = include_str!("../../../../docs/control-plane/open-tables.md")]
mod open_tables {}
#[doc = include_str!("../../../../docs/control-plane/releases.md")]
mod releases {}
#[doc = include_str!("../../../../docs/control-plane/mirrors.md")]
mod mirrors {}
#[doc = include_str!("../../../../docs/control-plane/reconcilers.md")]
mod reconcilers {}
#[doc = include_str!("../../../../docs/control-plane/placement.md")]
mod placement {}
#[doc = include_str!("../../../../docs/control-plane/ownership.md")]
mod ownership {}
#[doc = include_str!("../../../../docs/control-plane/encryption.md")]
mod encryption {}
