//! Parses the command line.

mod agent;
mod common;
mod dev;
mod help;
mod server;
mod stop_pods;
mod token;
mod upkeep;

pub(crate) use agent::Agent;
pub(crate) use common::Common;
pub(crate) use dev::Dev;
pub(crate) use server::Server;
pub(crate) use stop_pods::StopPods;
pub(crate) use token::{Token, TokenCommand};
pub(crate) use upkeep::{Upkeep, UpkeepCommand};

use std::collections::BTreeSet;
use std::fmt::Display;
use std::path::PathBuf;
use std::str::FromStr;

/// The command to run.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Command {
    /// Prints this text.
    Help(String),
    Dev(Dev),
    Server(Server),
    Agent(Agent),
    StopPods(StopPods),
    Token(Token),
    Upkeep(Upkeep),
    RestoreDev(PathBuf, Dev),
    RestoreServer(PathBuf, Server),
    ForceNewCluster(Server),
}

impl Command {
    pub(crate) fn parse(arguments: impl Iterator<Item = String>) -> Result<Self, String> {
        let mut words = arguments;
        let command = words.next();
        let rest: Vec<String> = words.collect();
        if rest.iter().any(|word| word == "--help" || word == "-h") {
            return Ok(Self::Help(help::of(command.as_deref())));
        }
        let parsed = match command.as_deref() {
            Some("dev") => Dev::parse(rest).map(Self::Dev),
            Some("server") => Server::parse(rest).map(Self::Server),
            Some("agent") => Agent::parse(rest).map(Self::Agent),
            Some("stop-pods") => StopPods::parse(rest).map(Self::StopPods),
            Some("token") => Token::parse(rest, usual()).map(Self::Token),
            Some("member") => Upkeep::member(rest, usual()).map(Self::Upkeep),
            Some("store") => Upkeep::store(rest, usual()).map(Self::Upkeep),
            Some("restore") => Self::restore(rest),
            Some("force-new-cluster") => Server::parse(rest).map(Self::ForceNewCluster),
            Some("help") => Ok(Self::Help(help::of(rest.first().map(String::as_str)))),
            Some("--help" | "-h") | None => Ok(Self::Help(help::of(None))),
            Some(other) => {
                return Err(format!("unknown command {other:?}: see 'mini-kube --help'"));
            }
        };
        let command = command.unwrap_or_default();
        parsed.map_err(|error| format!("{error}\nsee 'mini-kube {command} --help'"))
    }

    fn restore(words: Vec<String>) -> Result<Self, String> {
        let mut words = words.into_iter();
        let (file, what) = (words.next().unwrap_or_default(), words.next());
        let (backup, rest) = (PathBuf::from(file), words.collect());
        match what.as_deref() {
            Some("dev") => Dev::parse(rest).map(|dev| Self::RestoreDev(backup, dev)),
            Some("server") => Server::parse(rest).map(|server| Self::RestoreServer(backup, server)),
            _ => {
                Err("restore needs a backup file, and then dev or server with its options"
                    .to_owned())
            }
        }
    }
}

/// The kubeconfig that kubectl uses by default.
fn usual() -> Option<PathBuf> {
    std::env::var_os("KUBECONFIG").filter(|path| !path.is_empty()).map(Into::into)
}

/// Options in the forms `--name value` and `--name=value`, and switches without a value.
struct Options {
    values: Vec<(String, String)>,
    switches: BTreeSet<String>,
}

impl Options {
    fn read(words: Vec<String>, switches: &[&str]) -> Result<Self, String> {
        let mut options = Self { values: Vec::new(), switches: BTreeSet::new() };
        let mut words = words.into_iter();
        while let Some(word) = words.next() {
            if switches.contains(&word.as_str()) {
                options.switches.insert(word);
                continue;
            }
            let (option, given) = match word.split_once('=') {
                Some((option, value)) => (option.to_owned(), Some(value.to_owned())),
                None => (word, None),
            };
            let value = given.or_else(|| words.next()).ok_or(format!("{option} needs a value"))?;
            options.values.push((option, value));
        }
        Ok(options)
    }
}

/// Parses a value. The error names the option.
fn value<T: FromStr<Err: Display>>(option: &str, text: &str) -> Result<T, String> {
    text.parse().map_err(|error| format!("{option} {text}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate::Backend;
    use std::fs;
    use std::path::Path;

    fn parse(line: &str) -> Result<Command, String> {
        Command::parse(line.split_whitespace().map(str::to_owned))
    }

    #[test]
    fn options_are_taken_in_both_forms() {
        let Ok(Command::Dev(dev)) = parse("dev --data-dir /d --port=0 --agents 3") else {
            panic!()
        };
        let kubeconfig = dev.common.kubeconfig();
        assert_eq!((dev.listen.port(), dev.agents(), kubeconfig), (0, 3, "/d/kubeconfig".into()));
        assert!(!dev.tls);
        let Ok(Command::Dev(dev)) = parse("dev --tls --data-dir /d --listen 0.0.0.0") else {
            panic!()
        };
        assert!(dev.tls && dev.listen == "0.0.0.0:8001".parse().unwrap());
    }

    #[test]
    fn pods_have_networks_unless_somebody_says_otherwise() {
        let common = |switch: &str| match parse(&format!("dev --data-dir /d {switch}")) {
            Ok(Command::Dev(dev)) => dev.common,
            other => panic!("{other:?}"),
        };
        let [usual, always, never] = ["", "--pod-networks", "--shared-network"].map(common);
        assert!(usual != always && usual != never && always != never);
        let server = parse("server --shared-network --data-dir /d --name a");
        let Ok(Command::Server(server)) = server else { panic!() };
        assert_eq!(server.common, never);
    }

    #[test]
    fn a_store_is_bounded_and_an_api_has_names_in_one_process_and_in_many() {
        let more = "--data-dir /d --history 1h30m --quota 8Gi --host a.test --host b.test";
        let Ok(Command::Dev(dev)) = parse(&format!("dev --listen 127.0.0.2:9 {more}")) else {
            panic!()
        };
        let Ok(Command::Server(server)) = parse(&format!("server --name a {more}")) else {
            panic!()
        };
        assert_eq!(dev.common, server.common);
        assert_eq!(dev.common.history, Some(std::time::Duration::from_secs(5400)));
        assert_eq!((dev.common.quota, dev.common.hosts.len()), (Some(8 << 30), 2));
        assert_eq!((dev.listen, dev.agents()), ("127.0.0.2:9".parse().unwrap(), 1));
        let Ok(Command::Dev(dev)) = parse("dev --data-dir /d --simulated-nodes 5000") else {
            panic!()
        };
        assert_eq!((dev.simulated_nodes, dev.agents()), (Some(5000), 0));
    }

    #[test]
    fn servers_and_agents_are_told_of_each_other() {
        let peers = "a=127.0.0.1:2380,b=127.0.0.2:2380,c=127.0.0.3:2380";
        let line = format!("server --data-dir /d --name b --listen 127.0.0.1:0 --peers {peers}");
        let Ok(Command::Server(server)) = parse(&line) else { panic!() };
        assert_eq!(server.peers["b"], "127.0.0.2:2380".parse().unwrap());
        assert_eq!((server.peers.len(), server.listen.port()), (3, 0));
        let Ok(Command::Server(alone)) = parse("server --data-dir /d --name a") else { panic!() };
        assert_eq!(alone.peers.len(), 1);
        let token = format!("s.{}", "0".repeat(64));
        let line = format!("agent --server https://a:1,https://b:1 --token {token} --name n");
        let Ok(Command::Agent(agent)) = parse(&line) else { panic!() };
        assert_eq!((agent.servers.len(), agent.data_dir()), (2, "n".into()));
        assert_eq!(agent.backend, Backend::HostGateway);
        let Ok(Command::Agent(agent)) = parse(&format!("{line} --network-backend auto")) else {
            panic!()
        };
        assert_eq!(agent.backend, Backend::Auto);
    }

    #[test]
    fn tokens_are_made_and_ended_by_the_administrators_file() {
        let more = "--data-dir /d --ttl 2h --node edge";
        let Ok(Command::Token(token)) = parse(&format!("token create {more}")) else { panic!() };
        let (life, node) = (Some(std::time::Duration::from_secs(7200)), Some("edge".to_owned()));
        assert_eq!(token.kubeconfig, PathBuf::from("/d/kubeconfig"));
        assert_eq!(token.command, TokenCommand::Create { life, node, description: String::new() });
        let Ok(Command::Token(token)) = parse("token delete abcdef --kubeconfig /k") else {
            panic!()
        };
        assert_eq!(token.command, TokenCommand::Delete("abcdef".to_owned()));
    }

    #[test]
    fn members_and_the_store_are_looked_after_from_anywhere() {
        let command = |line: &str| match parse(&format!("{line} --data-dir /d")) {
            Ok(Command::Upkeep(Upkeep { command, .. })) => command,
            other => panic!("{line}: {other:?}"),
        };
        let (name, at) = ("c".to_owned(), "10.0.0.4:2380".parse().unwrap());
        assert_eq!(
            command("member add c=10.0.0.4:2380"),
            UpkeepCommand::Add { name: name.clone(), address: at }
        );
        assert_eq!(command("member replace c"), UpkeepCommand::Replace { name, address: None });
        assert_eq!(command("store backup /b"), UpkeepCommand::Backup("/b".into()));
        let restore = "restore /b server --data-dir /d --name a --join";
        let Ok(Command::RestoreServer(file, server)) = parse(restore) else { panic!() };
        assert_eq!((file, server.joins), ("/b".into(), true));
    }

    /// All commands in the documentation must be valid, because readers copy them.
    #[test]
    fn the_commands_of_the_manual_are_understood() {
        let here = |path: &str| Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
        let pages = fs::read_dir(here("../../docs")).unwrap().map(|page| page.unwrap().path());
        let token = format!("--token s.{}", "0".repeat(64));
        let mut count = 0;
        for page in pages.chain([here("../README.md"), here("../../README.md")]) {
            let text = fs::read_to_string(&page).unwrap();
            let text = text.replace("cargo run -p mini-kube --", "mini-kube");
            for line in text.lines().filter_map(|line| line.strip_prefix("mini-kube ")) {
                let words = line.split(['#', '>']).next().unwrap_or_default().trim_end_matches('&');
                // Placeholders and files that readers replace by their own.
                let tokens = [
                    "--token-file edge.token",
                    "--token-file join-token",
                    "--token-file a/join-token",
                ];
                let known = |all: String, one: &str| all.replace(one, &token);
                let command = tokens.into_iter().fold(words.to_owned(), known);
                let command = command
                    .replace("$peers", "a=127.0.0.1:2380,b=127.0.0.1:2381,c=127.0.0.1:2382")
                    .replace('…', "");
                let administrates =
                    ["token", "member", "store"].into_iter().any(|word| line.starts_with(word));
                let kubeconfig = if administrates { " --kubeconfig k" } else { "" };
                let parsed = parse(&(command + kubeconfig));
                assert!(parsed.is_ok(), "{}: {line}: {parsed:?}", page.display());
                count += 1;
            }
        }
        assert!(count > 20, "{count}");
    }

    #[test]
    fn what_makes_no_sense_is_refused_by_name() {
        for (line, name) in [
            ("dev", "--data-dir"),
            ("dev --data-dir /d --port many", "--port many"),
            ("dev --data-dir /d --verbose yes", "--verbose"),
            ("dev --data-dir /d --listen 0.0.0.0", "--listen 0.0.0.0"),
            ("dev --data-dir", "--data-dir needs"),
            ("dev --data-dir /d --history soon", "--history soon"),
            ("dev --data-dir /d --history -5m", "--history -5m"),
            ("dev --data-dir /d --quota 8GB", "--quota 8GB"),
            ("dev --data-dir /d --metrics here", "--metrics here"),
            ("dev --data-dir /d --pod-networks --shared-network", "--shared-network"),
            ("serve", "serve"),
            ("stop-pods", "--data-dir"),
            ("dev --data-dir /d --audit-policy-file p", "--audit-log-path"),
            ("dev --data-dir /d --audit-log-path l", "--audit-policy-file"),
            ("member add c --data-dir /d", "NAME=ADDRESS:PORT"),
            ("member drop c --data-dir /d", "move-leader"),
            ("store backup --data-dir /d", "backup FILE"),
            ("restore /b agent", "dev or server"),
            ("token", "create, list or delete"),
            ("token delete --data-dir /d", "needs the id"),
            ("token list --data-dir /d --ttl 1h", "--ttl"),
            ("token create --data-dir /d --ttl 0s", "--ttl 0s"),
            ("server --data-dir /d", "--name"),
            ("server --data-dir /d --name a --peers b=127.0.0.1:1", "a"),
            ("server --data-dir /d --name a --peers a", "--peers a"),
            ("server --data-dir /d --name a --peers a=10.0.0.1:1", "--peer-ca"),
            ("server --data-dir /d --name a --peer-ca f", "--peer-cert"),
            ("agent --token t.t --name n", "--server"),
            ("agent --server https://a --name n", "--token"),
            ("agent --server https://a --token secret --name n", "invalid join token"),
            ("dev --data-dir /d --network-backend vxlan", "host-gw"),
            ("dev --data-dir /d --pod-security strict", "baseline"),
        ] {
            let error = parse(line).unwrap_err();
            assert!(error.contains(name), "{line}: {error}");
        }
    }

    #[test]
    fn every_command_has_a_help_of_its_own_whose_options_exist() {
        assert_eq!(parse(""), parse("--help"));
        assert_eq!(parse("server --help"), parse("help server"));
        let mut count = 0;
        for command in ["dev", "server", "agent", "token create", "member list", "store verify"] {
            let Ok(Command::Help(help)) = parse(&format!("{command} --help")) else { panic!() };
            for line in help.lines().filter_map(|line| line.strip_prefix("  --")) {
                // Two spaces separate the option and its value from the description.
                let option = line.split("  ").next().unwrap_or_default();
                let parsed = parse(&format!("{command} --{option}"));
                let unknown = parsed.is_err_and(|error| error.contains("unknown option"));
                assert!(!unknown, "{command} --{option}");
                count += 1;
            }
        }
        assert!(count > 50, "{count}");
    }
}
