//! The table of results and targets, in Markdown.

use crate::report::{Saved, Side};

/// The unit of a figure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unit {
    Seconds,
    Milliseconds,
    PerSecond,
    /// Of one core.
    Percent,
    Mebibytes,
    Times,
    Pods,
}

impl Unit {
    fn write(self, value: f64) -> String {
        let number = number(value);
        match self {
            Self::Seconds => format!("{number} s"),
            Self::Milliseconds => format!("{number} ms"),
            Self::PerSecond => format!("{number}/s"),
            Self::Percent => format!("{number} %"),
            Self::Mebibytes => format!("{number} MiB"),
            Self::Times => format!("{number} times"),
            Self::Pods => format!("{number} pods"),
        }
    }
}

/// Formats a number with at least three digits, and commas between thousands.
pub(crate) fn number(value: f64) -> String {
    let decimals = if value >= 100.0 { 0 } else { 1 + usize::from(value < 10.0) };
    let text = format!("{value:.decimals$}");
    let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
    let mut grouped = String::new();
    for (at, digit) in whole.chars().enumerate() {
        if at > 0 && (whole.len() - at).is_multiple_of(3) {
            grouped.push(',');
        }
        grouped.push(digit);
    }
    match fraction.trim_end_matches('0') {
        "" => grouped,
        fraction => format!("{grouped}.{fraction}"),
    }
}

/// One line of the table.
#[derive(Clone, Debug)]
pub(crate) struct Row {
    pub(crate) what: String,
    pub(crate) unit: Unit,
    /// The required value and the desired one. `None` for other sizes, and for figures that only
    /// explain others.
    pub(crate) bounds: Option<(f64, f64)>,
    /// What Kubernetes achieves, or its own target.
    pub(crate) kubernetes: Option<f64>,
    pub(crate) measured: f64,
    /// CPU time of the whole process per pod in seconds, including the client.
    pub(crate) cpu: Option<f64>,
}

impl Row {
    /// A figure without anything to compare it with.
    pub(crate) fn new(what: impl Into<String>, unit: Unit, measured: f64) -> Self {
        Self { what: what.into(), unit, bounds: None, kubernetes: None, measured, cpu: None }
    }

    pub(crate) fn line(&self) -> String {
        let written = |value: Option<f64>| value.map_or_else(String::new, |it| self.unit.write(it));
        let missed = if self.is_missed() { ", missed" } else { "" };
        let cpu = self.cpu.map(|seconds| Unit::Milliseconds.write(seconds * 1000.0));
        line([
            &self.what,
            &written(self.bounds.map(|(floor, _)| floor)),
            &written(self.bounds.map(|(_, aim)| aim)),
            &written(self.kubernetes),
            &format!("{}{missed}", self.unit.write(self.measured)),
            &cpu.unwrap_or_default(),
        ])
    }

    /// Converts this to a figure for the report.
    pub(crate) fn saved(&self) -> Saved {
        let promise = self.bounds.map(|(floor, aim)| {
            format!("floor {}, aim {}", self.unit.write(floor), self.unit.write(aim))
        });
        let side = |name: &str, value| Side {
            name: name.to_owned(),
            values: vec![value],
            promise: String::new(),
            missed: false,
        };
        let promise = promise.unwrap_or_default();
        let ours = Side { promise, missed: self.is_missed(), ..side("ours", self.measured) };
        let peer = self.kubernetes.map(|value| side("Kubernetes", value));
        let unit = self.unit.write(0.0).trim_start_matches('0').trim().to_owned();
        Saved { figure: self.what.clone(), unit, sides: [ours].into_iter().chain(peer).collect() }
    }

    /// Whether the floor is missed. The aim shows whether higher or lower is better.
    fn is_missed(&self) -> bool {
        self.bounds.is_some_and(|(floor, aim)| match aim >= floor {
            true => self.measured < floor,
            false => self.measured > floor,
        })
    }
}

/// Cells of equal width, so that the table is readable in a terminal.
fn line([what, floor, aim, kubernetes, measured, cpu]: [&str; 6]) -> String {
    format!(
        "| {what:<74} | {floor:>9} | {aim:>9} | {kubernetes:>10} | {measured:>16} | {cpu:>11} |"
    )
}

/// The first two lines.
pub(crate) fn heading() -> String {
    let names = line(["", "floor", "aim", "Kubernetes", "measured", "CPU per pod"]);
    let [what, floor, aim, kubernetes, measured, cpu] =
        [76, 10, 10, 11, 17, 12].map(|it| "-".repeat(it));
    format!("{names}\n|{what}|{floor}:|{aim}:|{kubernetes}:|{measured}:|{cpu}:|")
}

/// The line for a scenario without a result.
pub(crate) fn missing(scenario: &str, reason: &str) -> String {
    let reason = reason.replace(['|', '\n'], " ");
    line([&format!("{scenario}: not measured, {reason}"), "", "", "", "", ""])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_formatted_readably() {
        for (value, text) in [
            (0.0, "0"),
            (0.123, "0.12"),
            (0.5, "0.5"),
            (3.0, "3"),
            (21.04, "21"),
            (86.25, "86.2"),
            (999.6, "1,000"),
            (1_234_567.0, "1,234,567"),
        ] {
            assert_eq!(number(value), text);
        }
    }

    #[test]
    fn a_floor_is_missed_in_the_direction_of_its_aim() {
        let row = |floor, aim, measured| Row {
            bounds: Some((floor, aim)),
            ..Row::new("binds", Unit::PerSecond, measured)
        };
        assert!(row(2000.0, 10_000.0, 1999.0).line().contains("1,999/s, missed"), "more is better");
        assert!(!row(2000.0, 10_000.0, 2000.0).line().contains("missed"));
        assert!(row(0.5, 0.1, 0.6).is_missed(), "less is better");
        assert!(!row(0.5, 0.1, 0.05).is_missed());
        assert!(row(400.0, 400.0, 399.0).is_missed(), "all of them");
        assert!(!Row::new("binds", Unit::PerSecond, 0.0).is_missed(), "nothing was promised");
    }

    #[test]
    fn every_line_has_the_cells_of_the_heading() {
        let cells = |line: &str| line.matches('|').count();
        let row = Row { cpu: Some(0.0003), ..Row::new("binds", Unit::PerSecond, 12.0) }.line();
        assert!(row.ends_with(" 0.3 ms |"), "{row}");
        let lines = [heading(), row, missing("idle", "a | b\nc")].join("\n");
        assert!(lines.lines().all(|line| cells(line) == 7), "{lines}");
    }
}
