//! A subscriber that keeps the spans of all clusters in this process.

use quorate::seams::sync::Mutex;
use quorate_test_support::eventually;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Once;
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Level, Subscriber};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::{Context, Layer};
use tracing_subscriber::prelude::*;
use tracing_subscriber::registry::LookupSpan;

static SPANS: Mutex<Vec<Recorded>> = Mutex::new(Vec::new());

#[derive(Clone, Debug)]
pub(crate) struct Recorded {
    /// Its position among all spans.
    pub(crate) at: usize,
    pub(crate) parent: Option<usize>,
    pub(crate) name: &'static str,
    pub(crate) level: Level,
    pub(crate) fields: BTreeMap<&'static str, String>,
    pub(crate) is_closed: bool,
}

impl Recorded {
    fn is(&self, name: &str, fields: &[(&str, &str)]) -> bool {
        let has = |(key, value): &(&str, &str)| self.fields.get(key).is_some_and(|it| it == value);
        self.is_closed && self.name == name && fields.iter().all(has)
    }

    /// Waits until a child with this name and these fields has ended.
    pub(crate) async fn child(&self, name: &str, fields: &[(&str, &str)]) -> Self {
        let is_it = |it: &&Self| it.parent == Some(self.at) && it.is(name, fields);
        let what = format!("{name} {fields:?} in {self:?}");
        eventually(&what, async || SPANS.lock().iter().find(is_it).cloned()).await
    }
}

impl Visit for Recorded {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.fields.insert(field.name(), value.to_owned());
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.fields.insert(field.name(), format!("{value:?}"));
    }
}

/// Begins to record, unless another test has done so.
pub(crate) fn start() {
    static ONCE: Once = Once::new();
    let filter = Targets::new().with_target("quorate::span", Level::TRACE);
    ONCE.call_once(|| tracing_subscriber::registry().with(Recorder.with_filter(filter)).init());
}

pub(crate) fn all() -> Vec<Recorded> {
    SPANS.lock().clone()
}

/// Waits until a span with this name and these fields has ended.
pub(crate) async fn ended(name: &str, fields: &[(&str, &str)]) -> Recorded {
    let what = format!("{name} {fields:?}");
    eventually(&what, async || SPANS.lock().iter().find(|it| it.is(name, fields)).cloned()).await
}

struct Recorder;

/// The position of a span, among its extensions.
struct At(usize);

fn position<S: Subscriber + for<'a> LookupSpan<'a>>(id: &Id, cx: &Context<'_, S>) -> usize {
    cx.span(id).unwrap().extensions().get::<At>().unwrap().0
}

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for Recorder {
    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, cx: Context<'_, S>) {
        let span = cx.span(id).unwrap();
        let parent = span.parent().map(|parent| position(&parent.id(), &cx));
        let mut spans = SPANS.lock();
        let (at, name, level) = (spans.len(), span.name(), *span.metadata().level());
        let fields = BTreeMap::new();
        let mut recorded = Recorded { at, parent, name, level, fields, is_closed: false };
        attributes.record(&mut recorded);
        spans.push(recorded);
        span.extensions_mut().insert(At(at));
    }

    fn on_record(&self, id: &Id, values: &Record<'_>, cx: Context<'_, S>) {
        let at = position(id, &cx);
        values.record(&mut SPANS.lock()[at]);
    }

    fn on_close(&self, id: Id, cx: Context<'_, S>) {
        let at = position(&id, &cx);
        SPANS.lock()[at].is_closed = true;
    }
}
