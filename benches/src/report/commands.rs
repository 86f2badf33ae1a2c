//! The benches that exist, and the commands that run them.

use super::figures::Figures;

/// The start of each `quorate-bench` command, its parts, and the command that runs all of them.
const ALL: [(&str, &[&str], &str); 11] = [
    ("", &[], "make bench"),
    (
        "api",
        &["ready", "overhead", "requests", "events", "watch", "list", "greedy"],
        "make bench-api",
    ),
    ("dashboard", &[], "quorate-bench dashboard"),
    ("exec agent", &[], "quorate-bench exec agent"),
    ("exec docker", &[], "quorate-bench exec docker"),
    ("exec process", &[], "quorate-bench exec process"),
    ("exec wasm", &[], "quorate-bench exec wasm"),
    ("net", &["services", "many", "change", "dns", "ingress", "idle"], "quorate-bench net all"),
    (
        "scale",
        &[
            "plan",
            "small",
            "medium",
            "deployments",
            "sustained",
            "idle",
            "restart",
            "hopeless",
            PERF,
        ],
        "make bench-scale",
    ),
    ("showcase", &[], "make bench-showcase"),
    (
        "store",
        &["put", "range", "mixed", "watch", "lease", "restart", "large-list", "soak", "large"],
        "make bench-store",
    ),
];
/// Stands for the scenarios of `scheduler_perf`, whose names start with a capital letter.
const PERF: &str = "perf";
/// Long benches, which run only if they are named.
const ONLY_NAMED: [&str; 3] = ["greedy", "soak", "large"];
/// Maximum number of parts to list. If there are more, the command says `all`.
const MAX_LISTED_PARTS: usize = 9;

/// The parts of a command.
struct Command<'c> {
    start: &'c str,
    /// The benches that it names; empty if it runs all.
    names: Vec<&'c str>,
    /// The options after the names.
    options: &'c str,
}

impl<'c> Command<'c> {
    /// Parses a command, if it belongs to a bench with parts.
    fn read(command: &'c str) -> Option<Self> {
        let (words, options) = command.split_at(command.find(" --").unwrap_or(command.len()));
        let mut words = words.split(' ');
        let start = words.next()?;
        ALL.iter().find(|(other, parts, _)| *other == start && !parts.is_empty())?;
        let names: Vec<&str> = words.collect();
        let names = if names.contains(&"all") { Vec::new() } else { names };
        Some(Self { start, names, options })
    }

    fn measures(&self, part: &str) -> bool {
        let is_it =
            |name: &&str| *name == part || (part == PERF && name.starts_with(char::is_uppercase));
        self.names.iter().any(is_it) || (self.names.is_empty() && !ONLY_NAMED.contains(&part))
    }

    fn write(&self) -> String {
        let names = match self.names.len() {
            0..=MAX_LISTED_PARTS => self.names.join(" "),
            _ => "all".to_owned(),
        };
        format!("{} {names}", self.start).trim_end().to_owned() + self.options
    }
}

/// Merges commands that differ only in the parts that they name.
pub(super) fn together<'c>(commands: impl IntoIterator<Item = &'c str>) -> Vec<String> {
    let (mut merged, mut others): (Vec<Command<'_>>, Vec<String>) = (Vec::new(), Vec::new());
    for text in commands {
        let Some(command) = Command::read(text) else {
            others.push(text.to_owned());
            continue;
        };
        let same = |it: &&mut Command<'_>| {
            it.start == command.start
                && it.options == command.options
                && it.names.is_empty() == command.names.is_empty()
        };
        match merged.iter_mut().find(same) {
            Some(known) => {
                let new: Vec<&str> =
                    command.names.into_iter().filter(|name| !known.names.contains(name)).collect();
                known.names.extend(new);
            }
            None => merged.push(command),
        }
    }
    merged.iter().map(Command::write).chain(others).collect()
}

/// The commands for benches without figures.
pub(super) fn missing(figures: &Figures) -> Vec<String> {
    let known: Vec<&str> = figures.commands().collect();
    ALL.iter().filter_map(|(start, parts, whole)| command(&known, start, parts, whole)).collect()
}

fn command(known: &[&str], start: &str, parts: &[&str], whole: &str) -> Option<String> {
    if parts.is_empty() {
        return (!known.contains(&start)).then(|| whole.to_owned());
    }
    let known = known.iter().filter_map(|one| Command::read(one));
    let known: Vec<_> = known.filter(|command| command.start == start).collect();
    if known.is_empty() {
        return Some(whole.to_owned());
    }
    let is_missing = |part: &&str| !known.iter().any(|command| command.measures(part));
    let left: Vec<&str> = parts.iter().copied().filter(is_missing).collect();
    (!left.is_empty()).then(|| format!("quorate-bench {start} {}", left.join(" ")))
}

#[cfg(test)]
mod tests {
    use super::super::figures::sample;
    use super::*;

    #[test]
    fn missing_figures_are_listed_with_their_command() {
        assert_eq!(missing(&Figures::default()).len(), ALL.len());
        let left = |command: &str| {
            let found = missing(&sample("some", command, &[1.0]));
            let bench = command.split(' ').next().unwrap();
            let own = |one: &&String| one.split([' ', '-']).any(|word| word == bench);
            found.iter().find(own).cloned().unwrap_or_default()
        };
        for (command, missing) in [
            ("store put restart --quick", "range mixed watch lease large-list soak large"),
            ("store all --quick", "soak large"),
            ("api", "greedy"),
            ("api greedy --minutes 60", "ready overhead requests events watch list"),
            (
                "scale SchedulingBasic",
                "plan small medium deployments sustained idle restart hopeless",
            ),
        ] {
            let start = command.split(' ').next().unwrap();
            assert_eq!(left(command), format!("quorate-bench {start} {missing}"), "{command}");
        }
        for whole in ["net all --quick", "dashboard", "exec wasm", "scale --divide 100", ""] {
            assert_eq!(missing(&sample("some", whole, &[1.0])).len(), ALL.len() - 1, "{whole}");
        }
    }

    #[test]
    fn commands_of_one_bench_are_merged() {
        let told = together([
            "scale small",
            "scale idle restart",
            "scale small --divide 10",
            "exec wasm",
            "exec process",
        ]);
        let wanted =
            ["scale small idle restart", "scale small --divide 10", "exec wasm", "exec process"];
        assert_eq!(told, wanted);
        let many: Vec<String> = (0..10).map(|number| format!("scale Scenario{number}")).collect();
        assert_eq!(together(many.iter().map(String::as_str)), ["scale all"]);
        assert_eq!(together(["api", "api list", "api ready"]), ["api", "api list ready"]);
        assert_eq!(together(["", "dashboard"]), ["", "dashboard"]);
    }
}
