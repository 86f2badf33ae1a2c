//! Reads the ConfigMap. Whatever cannot be applied is left out with a warning, and the rest still holds.

use super::corefile::{self, Directive};
use super::{Custom, ROOT, Resolver, Rewrite, Route, Zones, absolute, is_within};
use crate::dns::DOMAIN;
use crate::dns::upstream::{MAX_SERVERS, PORT};
use hickory_proto::rr::Name;
use quorate_kinds::ConfigMap;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

/// Limit on the directives `hosts`, `rewrite` and `forward` together.
const MAX_RULES: usize = 256;
/// Limit on the warnings that are kept, and on the characters of each.
const MAX_WARNINGS: usize = 8;
const MAX_WARNING_CHARS: usize = 200;
/// Where CoreDNS's pods have the keys of the ConfigMap as files.
const MOUNT: &str = "/etc/coredns/custom/";
/// Plugins that change no answer.
const IGNORED: [&str; 8] =
    ["cache", "errors", "health", "loadbalance", "loop", "prometheus", "ready", "reload"];
/// Options of `forward` that change no answer.
const TUNING: [&str; 6] =
    ["expire", "health_check", "max_concurrent", "max_fails", "policy", "prefer_udp"];

impl Custom {
    /// Reads server blocks from the keys `*.server`, and directives for all names from the keys `*.override`.
    pub(crate) fn read(map: &ConfigMap) -> Self {
        // `kubectl create configmap --from-file` keeps the byte order mark of a file. Text in `data` is always UTF-8.
        let data = map.data.iter().flatten();
        let decoded: Vec<_> =
            data.map(|(key, text)| (key, encoding_rs::UTF_8.decode(text.as_bytes()).0)).collect();
        let files = decoded.iter().map(|(key, text)| (key.as_str(), &**text));
        let mut reader = Reader { files: files.collect(), ..Reader::default() };
        for (key, text) in reader.files.clone() {
            reader.file(key, text);
        }
        let unread = reader.files.keys().filter(|key| !reader.used.contains(**key));
        let unread: Vec<&str> = unread.copied().collect();
        for key in unread {
            reader.warn(format!("{key}: the key ends neither in .server nor in .override"));
        }
        for (key, _) in map.binary_data.iter().flatten() {
            reader.warn(format!("{key}: binaryData is not read; save the file as UTF-8"));
        }
        if reader.more_warnings > 0 {
            reader.custom.warnings.push(format!("and {} more", reader.more_warnings));
        }
        reader.custom
    }
}

#[derive(Default)]
struct Reader<'m> {
    files: BTreeMap<&'m str, &'m str>,
    /// The keys that have been read.
    used: BTreeSet<&'m str>,
    /// The key that is being read.
    key: &'m str,
    custom: Custom,
    rules: usize,
    more_warnings: usize,
}

impl<'m> Reader<'m> {
    fn file(&mut self, key: &'m str, text: &str) {
        let has_blocks = key.to_ascii_lowercase().ends_with(".server");
        if !has_blocks && !key.to_ascii_lowercase().ends_with(".override") {
            return;
        }
        self.key = key;
        self.used.insert(key);
        let directives = corefile::parse(text).unwrap_or_else(|(line, fault)| {
            self.check(line, Err(format!("{fault}, so the whole key is ignored")));
            Vec::new()
        });
        for directive in &directives {
            let read = if has_blocks {
                self.server(directive)
            } else {
                self.plugin(&Zones::root(), directive)
            };
            self.check(directive.line, read);
        }
    }

    fn server(&mut self, server: &Directive) -> Result<(), String> {
        if server.block.is_empty() {
            return Err("expected a domain and its block, as in \"example.org { … }\"".to_owned());
        }
        let block = zones(&server.words)?;
        for directive in &server.block {
            let read = self.plugin(&block, directive);
            self.check(directive.line, read);
        }
        Ok(())
    }

    fn plugin(&mut self, block: &Zones, directive: &Directive) -> Result<(), String> {
        let plugin = directive.name();
        if matches!(plugin.as_str(), "forward" | "hosts" | "rewrite") {
            self.rules += 1;
            if self.rules > MAX_RULES {
                return Err(format!("more than {MAX_RULES} of hosts, rewrite and forward"));
            }
        }
        let is_cluster = |zone: &String| absolute(zone) == absolute(DOMAIN);
        match plugin.as_str() {
            "forward" => self.forward(block, directive),
            "hosts" => self.hosts(block, directive),
            "rewrite" => self.rewrite(block, directive),
            "kubernetes" if directive.arguments().iter().any(is_cluster) => Ok(()),
            _ if IGNORED.contains(&plugin.as_str()) => Ok(()),
            _ => Err(format!("{plugin:?} is not supported, only hosts, rewrite and forward are")),
        }
    }

    fn rewrite(&mut self, block: &Zones, directive: &Directive) -> Result<(), String> {
        let below = directive.block.iter().flat_map(|line| &line.words);
        let words = directive.arguments().iter().chain(below);
        let rule = Rewrite::parse(&words.map(String::as_str).collect::<Vec<_>>())?;
        self.custom.rewrites.push((block.clone(), rule));
        Ok(())
    }

    fn forward(&mut self, block: &Zones, directive: &Directive) -> Result<(), String> {
        let (from, servers) = match directive.arguments() {
            [from, servers @ ..] if !servers.is_empty() => (from, servers),
            _ => return Err("expected \"forward DOMAIN ADDRESS…\"".to_owned()),
        };
        let from = zones(std::slice::from_ref(from))?;
        let cluster = absolute(DOMAIN);
        let is_cluster = |zones: &Zones| zones.0.iter().all(|zone| is_within(zone, &cluster));
        if is_cluster(&from) || is_cluster(block) {
            return Err(format!("names in {DOMAIN} are never forwarded"));
        }
        let to = if servers == ["/etc/resolv.conf"] {
            Resolver::Default
        } else {
            Resolver::Servers(servers.iter().map(|it| server(it)).collect::<Result<_, _>>()?)
        };
        if servers.len() > MAX_SERVERS {
            let surplus = format!("only the first {MAX_SERVERS} servers are asked");
            self.check(directive.line, Err(surplus));
        }
        let mut except = Vec::new();
        for option in &directive.block {
            let name = option.name();
            if name == "except" {
                except.extend_from_slice(option.arguments());
            } else if !TUNING.contains(&name.as_str()) {
                let unknown = format!("the option {name:?} of forward is not supported");
                self.check(option.line, Err(unknown));
            }
        }
        self.custom.routes.push(Route { block: block.clone(), from, except: zones(&except)?, to });
        Ok(())
    }

    /// `hosts [FILE [ZONE…]] { … }`
    fn hosts(&mut self, block: &Zones, directive: &Directive) -> Result<(), String> {
        let within = match directive.arguments() {
            [] | [_] => block.clone(),
            [_, own @ ..] => zones(own)?,
        };
        let mut except = Zones::default();
        let mut has_entries = false;
        for line in &directive.block {
            match line.name().as_str() {
                "fallthrough" if line.arguments().is_empty() => except = Zones::root(),
                "fallthrough" => except = zones(line.arguments())?,
                "no_reverse" | "reload" | "ttl" => {}
                _ => {
                    has_entries = true;
                    self.entry(&within, line.line, &line.words);
                }
            }
        }
        // Examples name a file that does not exist in order to give zones, and have their entries in the block.
        if let Some(file) = directive.arguments().first()
            && !self.hosts_file(&within, file)
            && !has_entries
        {
            return Err(format!("{file} is not {MOUNT} and a key of this ConfigMap"));
        }
        // A forgotten `fallthrough` must not take all other names from all pods.
        let from = Zones(within.0.iter().filter(|zone| *zone != ROOT).cloned().collect());
        self.custom.routes.push(Route { block: block.clone(), from, except, to: Resolver::Nobody });
        Ok(())
    }

    /// Reads the key that a path stands for. Returns `false` if there is none.
    fn hosts_file(&mut self, within: &Zones, path: &str) -> bool {
        let file = self.files.get_key_value(path.strip_prefix(MOUNT).unwrap_or(path));
        let Some((&key, &text)) = file else { return false };
        self.used.insert(key);
        let outer = std::mem::replace(&mut self.key, key);
        for (line, words) in corefile::lines(text) {
            self.entry(within, line, &words);
        }
        self.key = outer;
        true
    }

    /// A line as in `/etc/hosts`.
    fn entry(&mut self, within: &Zones, line: usize, words: &[String]) {
        let address = words.first().and_then(|word| word.parse().ok());
        let (Some(address), Some(hosts @ [_, ..])) = (address, words.get(1..)) else {
            return self.check(line, Err("expected an IP address and its names".to_owned()));
        };
        for host in hosts {
            let added = self.host(within, address, host);
            self.check(line, added);
        }
    }

    fn host(&mut self, within: &Zones, address: IpAddr, host: &str) -> Result<(), String> {
        let host = name(host)?;
        if !within.contains(&host) {
            return Err(format!("{host} is outside the domains of its block"));
        }
        if let Ok(target) = Name::from_ascii(&host) {
            self.custom.pointers.entry(super::text(&Name::from(address))).or_insert(target);
        }
        self.custom.hosts.entry(host).or_default().insert(address);
        Ok(())
    }

    /// Warns if a line of the current key has a fault.
    fn check(&mut self, line: usize, read: Result<(), String>) {
        if let Err(fault) = read {
            self.warn(format!("{}, line {line}: {fault}", self.key));
        }
    }

    fn warn(&mut self, warning: String) {
        if self.custom.warnings.len() < MAX_WARNINGS {
            self.custom.warnings.push(warning.chars().take(MAX_WARNING_CHARS).collect());
        } else {
            self.more_warnings += 1;
        }
    }
}

/// Checks a name, and returns it in lower case with its final dot.
pub(super) fn name(word: &str) -> Result<String, String> {
    if word.contains('*') {
        return Err(format!("{word:?} has a wildcard; use \"rewrite name regex\""));
    }
    let name = absolute(word);
    if name != ROOT && Name::from_ascii(&name).is_err() {
        return Err(format!("{word:?} is not a DNS name"));
    }
    Ok(name)
}

fn zones(words: &[String]) -> Result<Zones, String> {
    let words = words.iter().flat_map(|word| word.split(',')).filter(|word| !word.is_empty());
    words.map(zone).collect::<Result<_, _>>().map(Zones)
}

/// `example.org`, `dns://example.org:53`, or `10.1.0.0/16` for the reverse names of a network.
fn zone(word: &str) -> Result<String, String> {
    let zone = word.strip_prefix("dns://").unwrap_or(word);
    let zone = zone.strip_suffix(":53").unwrap_or(zone);
    if zone.contains(':') {
        return Err(format!("{word:?} is not a domain for plain DNS on port {PORT}"));
    }
    let Some((network, bits)) = zone.split_once('/') else { return name(zone) };
    let (Ok(network), Ok(bits @ (8 | 16 | 24 | 32))) =
        (network.parse::<Ipv4Addr>(), bits.parse::<usize>())
    else {
        return Err(format!("{word:?} is not an IPv4 network of 8, 16, 24 or 32 bits"));
    };
    let labels = network.octets().into_iter().take(bits / 8).rev();
    Ok(labels.map(|octet| format!("{octet}.")).chain(["in-addr.arpa.".to_owned()]).collect())
}

fn server(word: &str) -> Result<SocketAddr, String> {
    let address = word.strip_prefix("dns://").unwrap_or(word);
    let server = address.parse().or_else(|_| address.parse().map(|ip| SocketAddr::new(ip, PORT)));
    server.map_err(|_| format!("{word:?} is not the IP address of a server for plain DNS"))
}
