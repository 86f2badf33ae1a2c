//! Checks whether this machine can run a server or an agent.

use crate::arguments::{Doctor, Role};
use crate::print;
use quorate::agent::PodAddresses;
use quorate::doctor::{Finding, Severity};
use quorate::serde_json::Value;
use quorate::{AdminClient, Cluster, Error, MemberInfo, Result, json};
use std::path::Path;

/// Where the package keeps its data.
const SYSTEM_DIR: &str = "/var/lib/mini-kube";

/// Returns the report, or prints it and fails.
pub(crate) async fn run(options: &Doctor) -> Result<String> {
    let usual = if PodAddresses::may_have_networks() { SYSTEM_DIR } else { "." };
    let dir = options.data_dir.clone().unwrap_or(usual.into());
    let builder =
        Cluster::builder().data_dir(&dir).network(|network| network.cidrs(options.cidrs()));
    let builder = options.node.configure(builder).nodes(|nodes| nodes.ports(options.node.ports()));
    let mut doctor = builder.offline().doctor().await;
    if options.role == Role::Server {
        doctor = doctor.server(options.port);
        for member in members(&dir).await.unwrap_or_default() {
            if member.round_trip.is_some() || member.reachable == Some(false) {
                let name = format!("{} at {}", member.name, member.address);
                doctor = doctor.member(name.trim_start(), member.round_trip);
            }
        }
    }
    for url in &options.servers {
        doctor = doctor.reach(url);
    }
    let report = doctor.run().await;
    let findings: Value = report.findings.iter().map(to_json).collect();
    let json = json!({ "ok": report.is_ok(), "findings": findings });
    let text = options.output.render(report.to_string(), &json);
    if report.is_ok() {
        return Ok(text);
    }
    print(&text);
    Err(Error::other("this machine is not ready: apply the remedies of the checks that failed"))
}

fn to_json(finding: &Finding) -> Value {
    let severity = match finding.severity {
        Severity::Failure => "failure".to_owned(),
        other => other.to_string(),
    };
    json!({
        "check": finding.check.to_string(),
        "severity": severity,
        "message": finding.message,
        "remedy": finding.remedy,
    })
}

/// The members, if a server runs in this directory, or where the package puts it.
async fn members(dir: &Path) -> Option<Vec<MemberInfo>> {
    let dir = [dir.to_owned(), dir.join("server")]
        .into_iter()
        .find(|it| it.join("join-token").is_file())?;
    AdminClient::open(dir.join("kubeconfig")).ok()?.members().await.ok()
}
