//! Prometheus' text format.

use crate::Buckets;
use std::borrow::Cow;
use std::fmt::{self, Write};

/// The media type of a page: Prometheus' text format, version 0.0.4.
pub const FORMAT: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The type of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Type {
    /// A value that only grows.
    Counter,
    /// A value that goes up and down.
    Gauge,
    /// Counts of durations, see [`Buckets`].
    Histogram,
}

/// Names and values of labels.
pub type Labels<'a> = &'a [(&'a str, &'a str)];

/// A page of metrics that is being written.
#[derive(Debug, Default)]
pub struct Page {
    text: String,
}

impl Page {
    /// Adds a metric without labels.
    pub fn one(&mut self, name: &str, kind: Type, help: &str, value: impl fmt::Display) {
        self.head(name, kind, help);
        self.value(name, &[], value);
    }

    /// Starts a metric; add its values next. An empty `help` leaves out the `HELP` line.
    pub fn head(&mut self, name: &str, kind: Type, help: &str) {
        let kind = match kind {
            Type::Counter => "counter",
            Type::Gauge => "gauge",
            Type::Histogram => "histogram",
        };
        if !help.is_empty() {
            self.push(format_args!("# HELP {name} {help}\n"));
        }
        self.push(format_args!("# TYPE {name} {kind}\n"));
    }

    /// Adds a value to the metric that was started last.
    pub fn value(&mut self, name: &str, labels: Labels<'_>, value: impl fmt::Display) {
        self.push(format_args!("{name}"));
        for (at, (label, value)) in labels.iter().enumerate() {
            let open = if at == 0 { '{' } else { ',' };
            self.push(format_args!("{open}{label}=\"{}\"", escape(value)));
        }
        let close = if labels.is_empty() { "" } else { "}" };
        self.push(format_args!("{close} {value}\n"));
    }

    /// Formats labels once, for all [`Page::sample`]s that have them.
    #[must_use]
    pub fn format_labels(labels: Labels<'_>) -> String {
        let mut text = String::new();
        for (label, value) in labels {
            text.extend([
                if text.is_empty() { "" } else { "," },
                label,
                "=\"",
                &escape(value),
                "\"",
            ]);
        }
        text
    }

    /// Like [`Page::value`], with formatted labels and the time of the measurement in milliseconds since the Unix epoch.
    pub fn sample(&mut self, name: &str, labels: &str, value: impl fmt::Display, at_ms: i64) {
        let (open, close) = if labels.is_empty() { ("", " ") } else { ("{", "} ") };
        self.text.extend([name, open, labels, close]);
        self.push(format_args!("{value} {at_ms}\n"));
    }

    /// Adds a histogram without labels.
    pub fn histogram(&mut self, name: &str, help: &str, buckets: &Buckets) {
        self.head(name, Type::Histogram, help);
        self.buckets(name, &[], buckets);
    }

    /// Adds the buckets of the histogram that was started last.
    pub fn buckets(&mut self, name: &str, labels: Labels<'_>, buckets: &Buckets) {
        let bucket = format!("{name}_bucket");
        let mut below = |bound: &str, count: u64| {
            let labels: Vec<_> = labels.iter().copied().chain([("le", bound)]).collect();
            self.value(&bucket, &labels, count);
        };
        for (bound, count) in &buckets.below {
            below(&bound.to_string(), *count);
        }
        below("+Inf", buckets.count);
        self.value(&format!("{name}_sum"), labels, buckets.sum_seconds);
        self.value(&format!("{name}_count"), labels, buckets.count);
    }

    /// The text of the page.
    #[must_use]
    pub fn into_text(self) -> String {
        self.text
    }

    fn push(&mut self, text: fmt::Arguments<'_>) {
        // Writing to a string cannot fail.
        let _ = self.text.write_fmt(text);
    }
}

fn escape(value: &str) -> Cow<'_, str> {
    if !value.contains(['\\', '"', '\n']) {
        return Cow::Borrowed(value);
    }
    value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n").into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_is_in_the_prometheus_text_format() {
        let mut page = Page::default();
        page.one("a_total", Type::Counter, "What it counts.", 7);
        page.one("plain", Type::Gauge, "", 1);
        page.head("b", Type::Gauge, "What it is.");
        page.value("b", &[("x", "1"), ("y", "q\"\\\n")], 2);
        let buckets = Buckets { below: vec![(0.001, 1), (8.192, 2)], sum_seconds: 1.5, count: 3 };
        page.histogram("c_seconds", "How long.", &buckets);
        page.buckets("c_seconds", &[("x", "1")], &Buckets { below: Vec::new(), ..buckets });
        assert_eq!(
            page.into_text(),
            "# HELP a_total What it counts.\n# TYPE a_total counter\na_total 7\n\
             # TYPE plain gauge\nplain 1\n\
             # HELP b What it is.\n# TYPE b gauge\nb{x=\"1\",y=\"q\\\"\\\\\\n\"} 2\n\
             # HELP c_seconds How long.\n# TYPE c_seconds histogram\n\
             c_seconds_bucket{le=\"0.001\"} 1\nc_seconds_bucket{le=\"8.192\"} 2\n\
             c_seconds_bucket{le=\"+Inf\"} 3\nc_seconds_sum 1.5\nc_seconds_count 3\n\
             c_seconds_bucket{x=\"1\",le=\"+Inf\"} 3\n\
             c_seconds_sum{x=\"1\"} 1.5\nc_seconds_count{x=\"1\"} 3\n"
        );
    }
}
