//! Reads and changes the table `filter` of iptables-legacy, through its programs.

use super::opening::Opening;
use super::program::run;
use super::ruleset::{Backend, BaseChain, Condition, Field, Hook, Rule, Table, Verdict};
use super::{Firewall, Missing, Protocol};
use crate::Subnet;
use std::collections::{BTreeMap, BTreeSet};
use std::{fs, io};

/// The tables that are in use. The programs would create the one that they are asked about.
const TABLES: &str = "/proc/thread-self/net/ip_tables_names";
/// The program that changes rules, and how many seconds it waits for others that do so.
const PROGRAM: &str = "iptables-legacy";
const WAIT: [&str; 2] = ["--wait", "5"];

/// The table, if it is in use.
pub(super) fn table() -> io::Result<Option<Table>> {
    if !fs::read_to_string(TABLES).is_ok_and(|names| names.lines().any(|name| name == "filter")) {
        return Ok(None);
    }
    run("iptables-legacy-save", &["-t", "filter"]).map(|saved| Some(parse(&saved)))
}

pub(super) fn unreadable(error: &io::Error) -> Missing {
    let cause = format!("iptables-legacy is in use, and its rules cannot be read ({error})");
    let remedy = "iptables-legacy-save -t filter".to_owned();
    Missing { firewall: Firewall::IptablesLegacy, cause, remedy }
}

/// Deletes the former rules of a chain, and inserts new ones at an index among the rest.
pub(super) fn replace(
    chain: &str,
    at: usize,
    new: &[Opening<'_>],
    former: &[&Rule],
) -> io::Result<()> {
    let change = |command: &str, rule: &str| {
        let words = words(rule);
        let arguments =
            WAIT.into_iter().chain([command, chain]).chain(words.iter().map(String::as_str));
        run(PROGRAM, &arguments.collect::<Vec<_>>()).map(drop)
    };
    former.iter().try_for_each(|rule| change("-D", &rule.text))?;
    for (opening, number) in new.iter().zip(at + 1..) {
        let (matches, comment) = (opening.iptables(), opening.comment());
        change("-I", &format!("{number} {matches} -m comment --comment {comment} -j ACCEPT"))?;
    }
    Ok(())
}

/// Parses the output of `iptables-save`.
fn parse(saved: &str) -> Table {
    let declared = saved.lines().filter_map(|line| line.strip_prefix(':')?.split_once(' '));
    let names: BTreeSet<&str> = declared.clone().map(|(name, _)| name).collect();
    let bases = declared.filter_map(|(name, policy)| {
        let hook = match name {
            "INPUT" => Hook::Input,
            "FORWARD" => Hook::Forward,
            "OUTPUT" => Hook::Output,
            _ => return None,
        };
        Some(BaseChain { name: name.to_owned(), hook, drops: policy.starts_with("DROP") })
    });
    let mut chains: BTreeMap<String, Vec<Rule>> = BTreeMap::new();
    for line in saved.lines().filter_map(|line| line.strip_prefix("-A ")) {
        let (chain, text) = line.split_once(' ').unwrap_or((line, ""));
        chains.entry(chain.to_owned()).or_default().push(rule(text, &names));
    }
    Table { backend: Backend::Legacy, name: "filter".to_owned(), bases: bases.collect(), chains }
}

fn rule(text: &str, chains: &BTreeSet<&str>) -> Rule {
    let mut rule = Rule { text: text.to_owned(), ..Rule::default() };
    let (mut words, mut negated) = (words(text).into_iter(), false);
    while let Some(option) = words.next() {
        if option == "!" {
            negated = true;
            continue;
        }
        // After an option that is not understood the words may be out of step, but the rule never applies then.
        let value = words.next().unwrap_or_default();
        match option.as_str() {
            "-m" => {}
            "--comment" => rule.comment = value,
            "-j" | "-g" => {
                let verdict = match value.as_str() {
                    "ACCEPT" => Verdict::Accept,
                    "DROP" | "REJECT" => Verdict::Drop,
                    "RETURN" => Verdict::Return,
                    other if !chains.contains(other) => break,
                    _ if option == "-j" => Verdict::Jump(value),
                    _ => Verdict::Goto(value),
                };
                rule.verdicts.push((None, verdict));
                break;
            }
            "--tcp-flags" => {
                let is_syn = |flags: &str| flags.split(',').any(|flag| flag == "SYN");
                let expected = if is_syn(&value) { "SYN" } else { "NONE" };
                let holds = words.next().is_some_and(|set| set == expected);
                rule.conditions.push(Condition::constant(holds).negated_if(negated));
            }
            _ => {
                let condition = condition(&option, &value).unwrap_or_else(Condition::unknown);
                rule.conditions.push(condition.negated_if(negated));
            }
        }
        negated = false;
    }
    rule
}

fn condition(option: &str, value: &str) -> Option<Condition> {
    let interface = |field| match value.strip_suffix('+') {
        Some(start) => Condition::equal(field, start.as_bytes()),
        None => Condition::equal(field, format!("{value}\0").as_bytes()),
    };
    let addresses = |field| {
        let range: Subnet = value.parse().ok()?;
        let range = (range.first().octets().into(), range.last().octets().into());
        Some(Condition::within(field, vec![range]))
    };
    let ports = |range: &str| {
        let (first, last) = range.split_once(':').unwrap_or((range, range));
        first.parse().ok().zip(last.parse().ok())
    };
    Some(match (option, value) {
        ("-i", _) => interface(Field::InputName),
        ("-o", _) => interface(Field::OutputName),
        ("-s", _) => addresses(Field::Source)?,
        ("-d", _) => addresses(Field::Destination)?,
        ("-p", "tcp") => Condition::equal(Field::Protocol, &[Protocol::Tcp.number()]),
        ("-p", "udp") => Condition::equal(Field::Protocol, &[Protocol::Udp.number()]),
        ("-p", _) => Condition::constant(false),
        ("--dport" | "--dports", _) => Condition::ports(value.split(',').filter_map(ports)),
        ("--ctstate" | "--state", _) => Condition::constant(value.split(',').any(|it| it == "NEW")),
        ("--dst-type", "LOCAL") => Condition::is_local(),
        _ => return None,
    })
}

/// Splits a rule at the spaces outside quotes.
fn words(text: &str) -> Vec<String> {
    let (mut words, mut word, mut quoted) = (Vec::new(), String::new(), false);
    let mut letters = text.chars();
    while let Some(letter) = letters.next() {
        match letter {
            '"' => quoted = !quoted,
            '\\' => word.extend(letters.next()),
            ' ' if !quoted => words.push(std::mem::take(&mut word)),
            _ => word.push(letter),
        }
    }
    words.push(word);
    words
}
