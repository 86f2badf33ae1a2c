//! The wording of violations.

use super::PodView;
use super::view::Container;
use crate::pod::view::CommonSecurityContext;
use std::collections::BTreeSet;
use std::fmt;

/// Why a pod is forbidden, and what exactly it does.
pub(super) struct Violation {
    reason: &'static str,
    detail: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.reason, self.detail)
    }
}

pub(super) fn violation(reason: &'static str, detail: String) -> Option<Violation> {
    Some(Violation { reason, detail })
}

/// `container "a"`, or `containers "a", "b"`.
pub(super) fn named(noun: &str, names: &[&str]) -> String {
    let plural = if names.len() == 1 { "" } else { "s" };
    format!("{noun}{plural} {}", quoted(names.iter().copied()))
}

pub(super) fn quoted<'a>(texts: impl IntoIterator<Item = &'a str>) -> String {
    let texts: Vec<String> = texts.into_iter().map(|text| format!("{text:?}")).collect();
    texts.join(", ")
}

/// The names of the containers for which something holds.
pub(super) fn containers<'p>(
    pod: &PodView<'p>,
    is_bad: impl Fn(Container<'p>) -> bool,
) -> Vec<&'p str> {
    let bad = pod.containers.iter().filter(|container| is_bad(**container));
    bad.map(|container| container.fields.name().unwrap_or_default()).collect()
}

/// The containers for which something holds, in words: `containers "a", "b"`; `None` if there are none.
pub(super) fn who<'p>(pod: &PodView<'p>, is_bad: impl Fn(Container<'p>) -> bool) -> Option<String> {
    let names = containers(pod, is_bad);
    (!names.is_empty()).then(|| named("container", &names))
}

/// Who sets something in a security context: `pod and container "a"`; `None` if nobody does.
pub(super) fn setters<'p>(
    pod: &PodView<'p>,
    is_bad: impl Fn(CommonSecurityContext<'p>) -> bool,
) -> Option<String> {
    let own = is_bad(pod.context.common()).then(|| "pod".to_owned());
    let others = who(pod, |container| is_bad(container.context.common()));
    let all: Vec<String> = own.into_iter().chain(others).collect();
    (!all.is_empty()).then(|| all.join(" and "))
}

/// The texts in a field of all security contexts, of the pod and of its containers.
pub(super) fn values<'p>(
    pod: &PodView<'p>,
    read: impl Fn(CommonSecurityContext<'p>) -> Option<&'p str>,
) -> BTreeSet<&'p str> {
    let own = std::iter::once(pod.context.common());
    let all = own.chain(pod.containers.iter().map(|container| container.context.common()));
    all.filter_map(read).collect()
}
