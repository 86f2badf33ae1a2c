//! The table: one line per figure, with our value and each etcd's, their ratio with its range, and
//! the target.

use crate::report;
use std::collections::BTreeMap;

/// The target for a figure.
#[derive(Clone, Debug)]
pub(crate) enum Floor {
    AtLeast(f64),
    AtMost(f64),
    /// At least this many times etcd's value, by the prefix of etcd's version.
    TimesAtLeast(&'static [(&'static str, f64)]),
    /// At most this many times etcd's value.
    TimesAtMost(&'static [(&'static str, f64)]),
}

/// A figure with one value per side and round.
#[derive(Clone, Debug)]
struct Row {
    unit: &'static str,
    floors: Vec<Floor>,
    values: BTreeMap<String, Vec<f64>>,
}

/// The figures in the order in which they were first added.
#[derive(Debug, Default)]
pub(crate) struct Table {
    order: Vec<String>,
    rows: BTreeMap<String, Row>,
}

impl Table {
    /// Adds the result of a side in one round.
    pub(crate) fn add(
        &mut self,
        figure: &str,
        unit: &'static str,
        floors: &[Floor],
        side: &str,
        value: f64,
    ) {
        if !self.rows.contains_key(figure) {
            self.order.push(figure.to_owned());
        }
        let row = self.rows.entry(figure.to_owned()).or_insert_with(|| Row {
            unit,
            floors: floors.to_vec(),
            values: BTreeMap::new(),
        });
        row.values.entry(side.to_owned()).or_default().push(value);
    }

    /// Prints all figures. The sides are `ours` and each version of etcd.
    pub(crate) fn print(&self) {
        println!("\nfigure: side, median, (least..most); ratio ours/etcd (least..most); floor");
        for figure in &self.order {
            if let Some(row) = self.rows.get(figure) {
                print!("{}", row.lines(figure));
            }
        }
        report::save(self.order.iter().filter_map(|name| Some(self.rows.get(name)?.saved(name))));
    }
}

impl Row {
    /// Converts this to a figure for the report, with our side first.
    fn saved(&self, figure: &str) -> report::Saved {
        let ours = self.values.get("ours").map_or(f64::NAN, |values| mid(values));
        let side = |(name, values): (&String, &Vec<f64>)| {
            let verdict = self.verdict(name, mid(values), ours / mid(values));
            let promise = verdict.replace(" holds", "").replace(" BELOW", "");
            let missed = verdict.contains("BELOW");
            report::Side { name: name.clone(), values: values.clone(), promise, missed }
        };
        let mut sides: Vec<_> = self.values.iter().map(side).collect();
        sides.sort_by_key(|side| side.name != "ours");
        report::Saved { figure: figure.to_owned(), unit: self.unit.to_owned(), sides }
    }

    fn lines(&self, figure: &str) -> String {
        let none = Vec::new();
        let ours = self.values.get("ours").unwrap_or(&none);
        let mut text = format!("{figure}\n");
        let others = self.values.iter().filter(|(side, _)| *side != "ours");
        for (side, values) in self.values.get_key_value("ours").into_iter().chain(others) {
            let ratios: Vec<f64> = match side.as_str() {
                "ours" => Vec::new(),
                _ => ours.iter().zip(values).map(|(ours, theirs)| ours / theirs).collect(),
            };
            let ratio = match ratios.is_empty() {
                true => String::new(),
                false => {
                    format!("{:.2} ({:.2}..{:.2})", mid(&ratios), least(&ratios), most(&ratios))
                }
            };
            let spread = format!("{}..{}", short(least(values)), short(most(values)));
            let verdict = self.verdict(side, mid(values), mid(&ratios));
            let value = format!("{} {}", short(mid(values)), self.unit);
            let line = format!("    {side:<12} {value:>10} {spread:>18}  {ratio:<22} {verdict}");
            text.push_str(line.trim_end());
            text.push('\n');
        }
        text
    }

    fn verdict(&self, side: &str, value: f64, ratio: f64) -> String {
        let mut verdicts = Vec::new();
        for floor in &self.floors {
            let of = |list: &[(&str, f64)]| {
                let version = side.strip_prefix("etcd ")?;
                list.iter().find(|(start, _)| version.starts_with(start)).map(|(_, floor)| *floor)
            };
            let (relation, wanted, got) = match floor {
                Floor::AtLeast(wanted) if side == "ours" => (">=", Some(*wanted), value),
                Floor::AtMost(wanted) if side == "ours" => ("<=", Some(*wanted), value),
                Floor::TimesAtLeast(list) => (">=", of(list), ratio),
                Floor::TimesAtMost(list) => ("<=", of(list), ratio),
                _ => continue,
            };
            let Some(wanted) = wanted else { continue };
            let holds = if relation == ">=" { got >= wanted } else { got <= wanted };
            let times = if side == "ours" { "" } else { "x" };
            let said = if holds { "holds" } else { "BELOW" };
            verdicts.push(format!("{relation} {}{times} {said}", short(wanted)));
        }
        verdicts.join(", ")
    }
}

fn sorted(values: &[f64]) -> Vec<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted
}

pub(crate) fn mid(values: &[f64]) -> f64 {
    sorted(values).get(values.len() / 2).copied().unwrap_or(f64::NAN)
}

pub(crate) fn least(values: &[f64]) -> f64 {
    sorted(values).first().copied().unwrap_or(f64::NAN)
}

pub(crate) fn most(values: &[f64]) -> f64 {
    sorted(values).last().copied().unwrap_or(f64::NAN)
}

/// Formats a number with three significant digits.
pub(crate) fn short(value: f64) -> String {
    match value.abs() {
        1e6.. => format!("{:.2}M", value / 1e6),
        1e4.. => format!("{:.1}k", value / 1e3),
        100.0.. => format!("{value:.0}"),
        10.0.. => format!("{value:.1}"),
        _ => format!("{value:.2}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_floor_is_compared_with_the_named_peer() {
        let mut table = Table::default();
        let floors = [Floor::AtLeast(10.0), Floor::TimesAtMost(&[("3.4", 0.5), ("3.5", 0.1)])];
        for (side, value) in [("ours", 12.0), ("etcd 3.4.23", 30.0), ("etcd 3.5.1", 60.0)] {
            table.add("f", "µs", &floors, side, value);
        }
        let lines = table.rows["f"].lines("f");
        let lines: Vec<&str> = lines.lines().collect();
        assert!(lines[1].ends_with(">= 10.0 holds"), "{lines:?}");
        assert!(lines[2].ends_with("<= 0.50x holds"), "{lines:?}");
        assert!(lines[3].ends_with("<= 0.10x BELOW"), "{lines:?}");
    }
}
