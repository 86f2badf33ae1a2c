//! Gangs: pods that run together or not at all.

/// Pods that run together or not at all, as [`Plugin::gang`](crate::Plugin::gang) names them.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Gang {
    /// Its name, unique among the gangs of a namespace.
    pub name: String,
    /// How many of its pods have to run at least.
    pub size: usize,
}

impl Gang {
    /// A gang of which at least `size` pods run, or none.
    #[must_use]
    pub fn new(name: impl Into<String>, size: usize) -> Self {
        Self { name: name.into(), size }
    }
}
