//! Prints results. Every figure is a row in Markdown, which `make bench-page` reads.

use std::fmt::Display;

/// Prints the median of a figure's values, and their range if there are several. Without values,
/// there is no line.
pub(crate) fn print(name: impl AsRef<str>, unit: &str, values: impl AsRef<[f64]>) {
    if !values.as_ref().is_empty() {
        println!("| {:<84} | {} |", name.as_ref(), summary(unit, values.as_ref()));
    }
}

/// Prints how many of all had some property.
pub(crate) fn print_count(name: impl AsRef<str>, count: usize, all: usize) {
    println!("| {:<84} | {count} of {all} |", name.as_ref());
}

/// A number of things, for the name of a figure: "1 writer", "10,000 rows".
pub(crate) fn counted(count: impl Display, thing: &str) -> String {
    let mut text = count.to_string();
    for at in (1..text.len()).rev().skip(2).step_by(3) {
        text.insert(at, ',');
    }
    let plural = if text == "1" { "" } else { "s" };
    format!("{text} {thing}{plural}")
}

fn summary(unit: &str, values: &[f64]) -> String {
    let [least, median, most] = [0.0, 0.5, 1.0].map(|share| number(quantile(values, share)));
    match values.len() {
        1 => format!("{median} {unit}"),
        _ => format!("{median} {unit} ({least} to {most})"),
    }
}

fn number(value: f64) -> String {
    match value.abs() {
        100.0.. => format!("{value:.0}"),
        10.0.. => format!("{value:.1}"),
        _ => format!("{value:.2}"),
    }
}

/// A quantile of values in any order.
#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "an index")]
pub(crate) fn quantile(values: &[f64], share: f64) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let last = sorted.len().saturating_sub(1);
    sorted.get((last as f64 * share).round() as usize).copied().unwrap_or(f64::NAN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn several_values_have_a_median_and_a_range() {
        assert_eq!(summary("ms", &[999.6, -0.123, 21.04]), "21.0 ms (-0.12 to 1000)");
        assert_eq!(summary("s", &[3.0]), "3.00 s");
    }

    #[test]
    fn counts_have_separators_and_plurals() {
        let names = [1, 256, 1000, 1_000_000].map(|count| counted(count, "row"));
        assert_eq!(names, ["1 row", "256 rows", "1,000 rows", "1,000,000 rows"]);
    }
}
