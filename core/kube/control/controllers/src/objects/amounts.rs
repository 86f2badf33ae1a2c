//! The requests and limits of containers and pods.

use crate::objects::field;
use quorate_resources::Object;
use quorate_resources::pod::{self, view};
use quorate_types::Quantity;
use serde_json::Value;
use std::collections::BTreeMap;

/// Amounts by resource name.
pub(crate) type Amounts = BTreeMap<String, Quantity>;

/// Parses a map of quantities. Invalid ones are ignored.
pub(crate) fn read(value: Option<&Value>) -> Amounts {
    let entries = value.and_then(Value::as_object).into_iter().flatten();
    entries.filter_map(|(name, amount)| Some((name.clone(), pod::quantity(amount)?))).collect()
}

/// The containers or init containers of a pod.
pub(crate) fn containers<'o>(pod: &'o Object, list: &str) -> impl Iterator<Item = &'o Value> {
    field::items(pod, &format!("/spec/{list}"))
}

/// The total requests of a pod for every resource.
pub(crate) fn requests(pod: &Object) -> Amounts {
    named(pod::requests(view::spec(pod).json(), |_| true))
}

/// The limits of a pod.
pub(crate) fn limits(pod: &Object) -> Amounts {
    named(pod::limits(view::spec(pod).json(), |_| true))
}

fn named(amounts: pod::Amounts<'_>) -> Amounts {
    amounts.into_iter().map(|(name, amount)| (name.to_owned(), amount)).collect()
}

/// Adds amounts to a total.
pub(crate) fn add(total: &mut Amounts, more: &Amounts) {
    for (name, amount) in more {
        let sum = total.entry(name.clone()).or_insert(Quantity::ZERO);
        *sum = sum.plus(*amount);
    }
}
