//! Finds the members of a cluster in the SRV records of a domain (`--discovery-srv`).
//!
//! Invariant: a member's URL is always that of its record, so all members derive the same ids.

use super::LaunchError;
use crate::config::Config;
use crate::initial_cluster::addresses::{join, unmatched};
use quorate_http::resolver::{Name, Settings, services};
use quorate_member::net::Url;
use quorate_seams::Seams;
use std::net::Ipv4Addr;

/// The services that are looked up, and the schemes of their URLs.
const SERVICES: [(&str, &str); 2] = [("etcd-server-ssl", "https"), ("etcd-server", "http")];

/// The configuration with the discovered members as its initial cluster; unchanged without discovery.
pub(super) async fn complete(config: &Config, seams: &Seams) -> Result<Config, LaunchError> {
    let Some(domain) = &config.discovery_srv else { return Ok(config.clone()) };
    let file = std::fs::read("/etc/resolv.conf").unwrap_or_default();
    let mut resolver = Settings::parse(&String::from_utf8_lossy(&file));
    // As in the C library.
    if resolver.servers.is_empty() {
        resolver.servers.push((Ipv4Addr::LOCALHOST, 53).into());
    }
    discover(config, domain, &resolver, seams).await
}

async fn discover(
    config: &Config,
    domain: &str,
    resolver: &Settings,
    seams: &Seams,
) -> Result<Config, LaunchError> {
    let urls = look_up(config, domain, resolver, seams).await?;
    tracing::info!(urls = join(&urls), "got bootstrap from DNS for etcd-server");
    // A forged record could name any host that has a certificate from a public CA.
    let trusts_machine = config.peer_tls.trusted_ca_file.is_none() && !config.peer_auto_tls;
    if trusts_machine
        && let Some(url) = urls.iter().find(|url| url.is_secure() && !is_within(url, domain))
    {
        return Err(LaunchError::Cluster(format!(
            "the SRV records name {url}, which is outside {domain}: that needs --peer-trusted-ca-file"
        )));
    }
    let others = if config.advertise_peer.iter().all(|own| urls.contains(own)) {
        // The names of the others need not resolve yet.
        urls.iter().filter(|url| !config.advertise_peer.contains(url)).cloned().collect()
    } else {
        unmatched(&urls, &config.advertise_peer, &seams.clock).await
    };
    let own: Vec<Url> = urls.iter().filter(|url| !others.contains(url)).cloned().collect();
    if own.len() != 1 {
        return Err(LaunchError::Cluster(format!(
            "cannot find local etcd member {:?} in SRV records: exactly one of {} must match \
             --initial-advertise-peer-urls={}",
            config.name,
            join(&urls),
            join(&config.advertise_peer)
        )));
    }
    // Members publish their own names once the cluster runs.
    let mut initial_cluster = vec![(config.name.clone(), own)];
    initial_cluster.extend(others.into_iter().map(|url| (url.to_string(), vec![url])));
    Ok(Config { initial_cluster, ..config.clone() })
}

/// The URLs in the records of both services. As in etcd, one of the lookups may fail.
async fn look_up(
    config: &Config,
    domain: &str,
    resolver: &Settings,
    seams: &Seams,
) -> Result<Vec<Url>, LaunchError> {
    let suffix =
        config.discovery_srv_name.as_ref().map(|name| format!("-{name}")).unwrap_or_default();
    let mut urls = Vec::new();
    let mut failures = Vec::new();
    for (service, scheme) in SERVICES {
        let text = format!("_{service}{suffix}._tcp.{domain}");
        let name = Name::from_str_relaxed(&text).map_err(|error| invalid(&text, error))?;
        match services(&name, resolver, seams).await {
            Ok(targets) => {
                for (host, port) in targets {
                    // Name servers may answer in any letter case.
                    let url = format!("{scheme}://{}:{port}", host.to_ascii_lowercase());
                    urls.push(url.parse::<Url>().map_err(|error| invalid(&text, error))?);
                }
            }
            Err(error) => failures.push(format!("{text}: {error}")),
        }
    }
    if urls.is_empty() {
        return Err(invalid(domain, format!("found no members ({})", failures.join("; "))));
    }
    urls.sort_by_key(Url::to_string);
    urls.dedup();
    Ok(urls)
}

fn invalid(name: &str, reason: impl std::fmt::Display) -> LaunchError {
    LaunchError::Cluster(format!("error querying DNS SRV records for {name}: {reason}"))
}

fn is_within(url: &Url, domain: &str) -> bool {
    let ending = format!(".{}", domain.trim_end_matches('.').to_ascii_lowercase());
    url.host_and_port().is_some_and(|(host, _)| format!(".{host}").ends_with(&ending))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Command;
    use crate::launch::bootstrap::Bootstrap;
    use hickory_proto::op::{Message, MessageType};
    use hickory_proto::rr::rdata::SRV;
    use hickory_proto::rr::{RData, Record};
    use quorate_seams::spawn;
    use tokio::net::UdpSocket;

    const RECORDS: [(&str, &str, u16); 5] = [
        ("_etcd-server._tcp.shop.test.", "localhost.", 1),
        ("_etcd-server._tcp.shop.test.", "LocalHost.", 2),
        ("_etcd-server._tcp.shop.test.", "localhost.", 3),
        ("_etcd-server-ssl-in._tcp.shop.test.", "a.shop.test.", 1),
        ("_etcd-server-ssl-out._tcp.shop.test.", "workshop.test.", 1),
    ];

    async fn serve_records(socket: UdpSocket) {
        let mut packet = [0; 512];
        while let Ok((length, client)) = socket.recv_from(&mut packet).await {
            let mut message = Message::from_vec(&packet[..length]).unwrap();
            message.metadata.message_type = MessageType::Response;
            let name = message.queries[0].name().clone();
            for (_, host, port) in RECORDS.into_iter().filter(|it| it.0 == name.to_ascii()) {
                let data = RData::SRV(SRV::new(0, 0, port, Name::from_ascii(host).unwrap()));
                message.answers.push(Record::from_rdata(name.clone(), 1, data));
            }
            socket.send_to(&message.to_vec().unwrap(), client).await.unwrap();
        }
    }

    async fn member(url: &str, flags: &str) -> Result<Bootstrap, LaunchError> {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let mut resolver = Settings::parse("");
        resolver.servers.push(socket.local_addr().unwrap());
        let _server = spawn(serve_records(socket));
        let line = format!("--initial-advertise-peer-urls {url} {flags}");
        let loaded = Config::load(line.split_whitespace().map(str::to_owned), std::iter::empty());
        let Ok(Command::Serve(config)) = loaded else { panic!("{loaded:?}") };
        let seams = Seams::system();
        let config = discover(&config, "shop.test", &resolver, &seams).await?;
        Bootstrap::forming(&config, &seams.clock).await
    }

    #[tokio::test]
    async fn members_find_the_same_cluster_by_name_or_by_address() {
        let first = member("http://localhost:1", "--name a").await.unwrap();
        let second = member("http://127.0.0.1:2", "--name b").await.unwrap();
        assert_eq!(first.peers.len(), 3);
        assert_eq!((first.cluster, &first.peers), (second.cluster, &second.peers));
        assert_eq!(first.peers[&second.member], "http://localhost:2");
    }

    #[tokio::test]
    async fn a_member_without_a_record_forms_no_cluster() {
        for (flags, cause) in [
            ("", "cannot find local etcd member"),
            ("--discovery-srv-name no", "_etcd-server-no._tcp.shop.test: no such records"),
        ] {
            let error = member("http://localhost:4", flags).await.unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
    }

    #[tokio::test]
    async fn hosts_outside_the_domain_need_a_trusted_ca() {
        member("https://a.shop.test:1", "--discovery-srv-name in").await.unwrap();
        let outside = "https://workshop.test:1";
        let error = member(outside, "--discovery-srv-name out").await.unwrap_err().to_string();
        assert!(error.contains("outside shop.test"), "{error}");
        member(outside, "--discovery-srv-name out --peer-trusted-ca-file ca").await.unwrap();
    }
}
