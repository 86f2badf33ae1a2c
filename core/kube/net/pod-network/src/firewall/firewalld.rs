//! Changes the runtime configuration of firewalld, whose table nobody else may change.
//!
//! The ranges of pods become sources of the zone `trusted`. The bridge joins the zone of the interface that leads to
//! other machines, because a zone forwards packets only between its own interfaces. A file for each bridge lists the
//! arguments that undo this, so that nothing is removed that the administrator has added.

use super::opening::{Opening, Traffic};
use super::pods::Pods;
use super::program::run;
use super::ruleset::{Field, Table, Trace};
use quorate_seams::OsDisk;
use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::{fs, iter};

/// The table that drops everything during a reload, and in panic mode. It is left alone.
pub(super) const BLOCKADE: &str = "firewalld_policy_drop";
const PROGRAM: &str = "firewall-cmd";
/// How the names of the chains within a zone or a policy end.
const STEPS: [&str; 5] = ["_pre", "_log", "_deny", "_allow", "_post"];
const TRUSTED: &str = "trusted";
/// The directory of these files. Like the runtime configuration, it ends with the machine's next start.
const RECORDS: &str = "/run/quorate-firewalld";

pub(super) fn owns(table: &Table) -> bool {
    table.name == "firewalld"
}

/// The zone that has decided on a packet, as an argument; none stands for the default zone.
pub(super) fn zone(trace: &Trace<'_>) -> Option<String> {
    let mut zones = trace.path.iter().filter_map(|chain| {
        ["filter_IN_", "filter_FWD_", "IN_"].iter().find_map(|start| chain.strip_prefix(start))
    });
    zones.find(|zone| !zone.starts_with("policy_")).map(|zone| format!("--zone={zone}"))
}

/// The command that makes a change now and for good, without the reload that would discard other changes.
pub(super) fn permanent_command(zone: Option<String>, change: &str) -> String {
    let arguments = zone.into_iter().chain([change.to_owned()]).collect::<Vec<_>>().join(" ");
    format!("{PROGRAM} {arguments} && {PROGRAM} --permanent {arguments}")
}

/// The command with which the administrator lets in the packet of this trace.
pub(super) fn command(opening: &Opening<'_>, pods: &Pods<'_>, trace: &Trace<'_>) -> String {
    match (opening.traffic, opening.ranges().0.or(pods.ranges.first().copied())) {
        // Only a policy of the administrator filters these.
        (Traffic::FromMachine(range), _) => {
            let mut policies =
                trace.path.iter().filter_map(|it| it.strip_prefix("filter_OUT_policy_"));
            let policy = policies.rfind(|it| !STEPS.iter().any(|step| it.ends_with(step)));
            let rule = format!("rule priority=-1 family=ipv4 destination address={range} accept");
            permanent_command(
                policy.map(|it| format!("--policy={it}")),
                &format!("--add-rich-rule='{rule}'"),
            )
        }
        (Traffic::To(_), _) | (_, None) => permanent_command(zone(trace), "--add-forward"),
        (_, Some(range)) => permanent_command(
            Some(format!("--zone={TRUSTED}")),
            &format!("--change-source={range}"),
        ),
    }
}

/// Adds what the pods lack, and removes ranges that they no longer have. Returns whether anything was changed.
pub(super) fn admit(table: &Table, pods: &Pods<'_>) -> io::Result<bool> {
    let (bridge, trusted) = (&pods.bridge.name, format!("--zone={TRUSTED}"));
    let mut changes = BTreeSet::new();
    for base in &table.bases {
        for opening in pods.openings(base) {
            let [packet, _] = pods.packets(&opening);
            let trace = table.trace(base, &packet, |_| true);
            let zone = zone(&trace);
            if !trace.is_dropped || zone.as_ref() == Some(&trusted) {
                continue;
            }
            changes.extend(match opening.traffic {
                Traffic::FromMachine(_) => None,
                Traffic::To(_) if names(table, bridge) => None,
                Traffic::To(_) => Some((zone, format!("interface={bridge}"))),
                _ => {
                    let range = opening.ranges().0.or(pods.ranges.first().copied());
                    range.map(|range| (Some(trusted.clone()), format!("source={range}")))
                }
            });
        }
    }
    let record = Record::of(bridge);
    let is_current = |line: &str| match line.split_once("source=") {
        Some((_, range)) => pods.ranges.iter().any(|it| it.to_string() == range),
        None => true,
    };
    let undone = record.undo(|line| !is_current(line))?;
    for (zone, what) in &changes {
        let add = format!("--add-{what}");
        let arguments: Vec<&str> = zone.as_deref().into_iter().chain([add.as_str()]).collect();
        if !run(PROGRAM, &arguments)?.contains("ALREADY") {
            record.add(&arguments.join(" ").replace("--add-", "--remove-"))?;
        }
    }
    Ok(undone || !changes.is_empty())
}

/// Undoes [`admit`]. A firewalld that has stopped has forgotten all of it.
pub(super) fn withdraw(bridge: &str, is_running: bool) -> io::Result<()> {
    let record = Record::of(bridge);
    if !record.0.exists() {
        return Ok(());
    }
    if is_running {
        record.undo(|_| true)?;
    }
    match fs::remove_file(&record.0) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    // It stays if other bridges have files in it.
    let _ = fs::remove_dir(RECORDS);
    Ok(())
}

/// Whether a rule names an interface: it is in a zone then.
fn names(table: &Table, interface: &str) -> bool {
    let rules = table.chains.values().flatten();
    let conditions = rules.flat_map(|rule| {
        rule.conditions.iter().chain(rule.verdicts.iter().filter_map(|(it, _)| it.as_ref()))
    });
    let name: Vec<u8> = interface.bytes().chain(iter::once(0)).collect();
    let mut ranges = conditions.filter(|it| it.field == Field::InputName).flat_map(|it| &it.ranges);
    ranges.any(|(first, _)| first.starts_with(&name))
}

/// The file of a bridge.
struct Record(PathBuf);

impl Record {
    fn of(bridge: &str) -> Self {
        Self(Path::new(RECORDS).join(bridge))
    }

    fn read(&self) -> BTreeSet<String> {
        fs::read_to_string(&self.0).unwrap_or_default().lines().map(str::to_owned).collect()
    }

    fn write(&self, lines: impl Iterator<Item = String>) -> io::Result<()> {
        OsDisk::create_public_dir(Path::new(RECORDS))?;
        let text: String = lines.map(|line| line + "\n").collect();
        OsDisk::replace_unsynced(&self.0, text.as_bytes())
    }

    fn add(&self, line: &str) -> io::Result<()> {
        let mut lines = self.read();
        lines.insert(line.to_owned());
        self.write(lines.into_iter())
    }

    /// Runs and removes the lines that `is_meant` selects. Returns whether there were any.
    fn undo(&self, is_meant: impl Fn(&str) -> bool) -> io::Result<bool> {
        let (meant, rest): (Vec<_>, Vec<_>) = self.read().into_iter().partition(|it| is_meant(it));
        for line in &meant {
            match run(PROGRAM, &line.split(' ').collect::<Vec<_>>()) {
                // A reload has removed it, the administrator has moved it to another zone, or firewalld has ended and
                // left its table behind.
                Err(error)
                    if ["UNKNOWN_", "ZONE_", "not running"]
                        .iter()
                        .any(|it| error.to_string().contains(it)) => {}
                outcome => drop(outcome?),
            }
        }
        if !meant.is_empty() {
            self.write(rest.into_iter())?;
        }
        Ok(!meant.is_empty())
    }
}
