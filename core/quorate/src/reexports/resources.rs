//! Objects of built-in kinds and of your own: [`Api`] reads and writes those of one [`Kind`].
//!
//! ```
//! use quorate::kinds::ConfigMap;
//! # #[tokio::main] async fn main() -> quorate::Result<()> {
//! let cluster = quorate::Cluster::builder().start().await?;
//! cluster.load("shop.yaml", "{apiVersion: v1, kind: ConfigMap, metadata: {name: shop}}").await?;
//! let maps = cluster.handle().api::<ConfigMap>(Some("default"));
//! assert_eq!(maps.get("shop").await?.data, None);
//! # cluster.shutdown().await }
//! ```

#[doc(inline)]
pub use quorate_resources::*;
