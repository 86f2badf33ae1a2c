//! The counts of panics and of stuck calls in this process.

use crate::guard::watchdog;
use crate::{Page, Type};
use quorate_seams::sync::Mutex;
use std::collections::BTreeMap;

/// The kind of extension, its name and the method.
pub(crate) type Labels = (&'static str, String, &'static str);

static PANICS: Mutex<BTreeMap<Labels, u64>> = Mutex::new(BTreeMap::new());

pub(crate) fn count_panic(labels: Labels) {
    *PANICS.lock().entry(labels).or_default() += 1;
}

/// Writes `quorate_extension_panics_total` and `quorate_extension_stuck_calls`.
pub fn write_metrics(page: &mut Page) {
    let mut write = |metric: &str, kind: Type, help: &str, counts: &BTreeMap<Labels, u64>| {
        page.head(metric, kind, help);
        for ((extension, name, method), count) in counts {
            let labels = [("extension", *extension), ("name", name.as_str()), ("method", *method)];
            page.value(metric, &labels, count);
        }
    };
    let help = "Calls of extensions that panicked.";
    write("quorate_extension_panics_total", Type::Counter, help, &PANICS.lock());
    let help = "Calls of extensions that should have returned by now.";
    write("quorate_extension_stuck_calls", Type::Gauge, help, &watchdog::stuck());
}
