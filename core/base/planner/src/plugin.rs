//! The application's own rules. They have the form of the scheduler's extension points for pods.

use crate::{InstanceInfo, Refusal};

/// The best score, for pods as for other items. The worst is 0.
pub const MAX_SCORE: i64 = 100;

/// Decides whether an instance can take an item. A function with the same arguments is a filter too.
pub trait Filter<T>: Send + Sync + 'static {
    /// Checks one instance for one item. The result must depend only on the arguments.
    ///
    /// # Errors
    /// Why the instance cannot take the item.
    fn filter(&self, item: &T, instance: &InstanceInfo) -> Result<(), Refusal>;
}

impl<T, F> Filter<T> for F
where
    F: Fn(&T, &InstanceInfo) -> Result<(), Refusal> + Send + Sync + 'static,
{
    fn filter(&self, item: &T, instance: &InstanceInfo) -> Result<(), Refusal> {
        self(item, instance)
    }
}

/// Ranks the instances that can take an item. A function with the same arguments is a score too.
///
/// Give the best instances [`MAX_SCORE`], which ends the search. If none has it, every plan scores
/// every instance that the item could go to.
pub trait Score<T>: Send + Sync + 'static {
    /// From 0 (worst) to 100 (best); other values are clamped. The result must depend only on the arguments.
    fn score(&self, item: &T, instance: &InstanceInfo) -> i64;
}

impl<T, F> Score<T> for F
where
    F: Fn(&T, &InstanceInfo) -> i64 + Send + Sync + 'static,
{
    fn score(&self, item: &T, instance: &InstanceInfo) -> i64 {
        self(item, instance)
    }
}
