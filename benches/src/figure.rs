//! A measured figure, and how to print it.

use crate::report::{self, Saved, Side};

/// The values of one quantity in the same unit.
pub(crate) struct Figure {
    pub(crate) name: &'static str,
    pub(crate) unit: &'static str,
    pub(crate) target: &'static str,
    pub(crate) values: Vec<f64>,
}

impl Figure {
    pub(crate) fn heading() {
        println!("{:<44} {:>10} {:>22} {:>4}  target", "figure", "median", "least..most", "n");
    }

    pub(crate) fn print(mut self) {
        self.values.sort_by(f64::total_cmp);
        let Self { name, unit, target, values } = &self;
        let (least, most) = (quantile(values, 0.0), quantile(values, 1.0));
        let median = format!("{:.1} {unit}", quantile(values, 0.5));
        let spread = format!("{least:.1}..{most:.1} {unit}");
        println!("{name:<44} {median:>10} {spread:>22} {:>4}  {target}", values.len());
        report::save([self.saved()]);
    }

    /// Converts this to a figure for the report. The values must be sorted.
    fn saved(self) -> Saved {
        let Self { name, unit, target, values } = self;
        let missed = misses(target, quantile(&values, 0.5));
        let ours = Side { name: "ours".to_owned(), values, promise: target.to_owned(), missed };
        Saved { figure: name.to_owned(), unit: unit.to_owned(), sides: vec![ours] }
    }
}

/// Whether a value misses a target such as `p99 <= 1,000 ms`.
fn misses(target: &str, value: f64) -> bool {
    let bound = |relation| {
        let text = target.split_once(relation)?.1.trim_start().replace(',', "");
        let end = text.find(|one: char| !one.is_ascii_digit() && one != '.').unwrap_or(text.len());
        text[..end].parse::<f64>().ok()
    };
    bound("<=").is_some_and(|most| value > most) || bound(">=").is_some_and(|least| value < least)
}

/// A quantile of sorted values.
#[allow(
    clippy::cast_precision_loss,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "an index into a list of samples"
)]
pub(crate) fn quantile(sorted: &[impl Copy + Into<f64>], share: f64) -> f64 {
    let last = sorted.len().saturating_sub(1);
    sorted.get((last as f64 * share).round() as usize).map_or(f64::NAN, |value| (*value).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_is_compared_with_the_target() {
        for (target, value, missed) in [
            ("<= 2 election timeouts (ET, 1 s)", 2.5, true),
            ("p99 <= 1,000 ms", 999.0, false),
            (">= 150 /s", 149.0, true),
            ("", 1.0, false),
        ] {
            assert_eq!(misses(target, value), missed, "{target}");
        }
    }
}
