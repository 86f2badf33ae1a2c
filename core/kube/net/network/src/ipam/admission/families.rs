//! The IP families of a Service in a cluster that has only IPv4. Pure.

use super::inherit::needs_address;
use super::invalid;
use quorate_resources::{Error, Object};
use serde_json::{Value, json};
use std::net::IpAddr;

const SINGLE: &str = "SingleStack";
const REQUIRE: &str = "RequireDualStack";
const POLICY_PATH: &str = "spec.ipFamilyPolicy";

/// Sets `ipFamilies` and `ipFamilyPolicy`, and refuses what the cluster cannot provide. Malformed
/// values are left for validation to refuse.
pub(super) fn assign(service: &mut Object, old: Option<&Object>) -> Result<(), Error> {
    let Some(spec) = service.body.get("spec").filter(|_| needs_address(service)) else {
        return Ok(());
    };
    let before = old.and_then(|old| old.body.get("spec")).unwrap_or(&Value::Null);
    let fields = ["clusterIP", "clusterIPs", "ipFamilies", "ipFamilyPolicy"];
    let is_given = spec["ipFamilyPolicy"].is_string() || spec["ipFamilies"].is_array();
    if is_given && fields.iter().all(|name| spec[*name] == before[*name]) {
        // Former versions accepted any families.
        return Ok(());
    }
    // Such a Service has no address, and its endpoints may be of any family.
    let is_free = spec["clusterIP"] == "None"
        && spec["selector"].as_object().is_none_or(serde_json::Map::is_empty);
    let policy = spec["ipFamilyPolicy"].as_str().unwrap_or(if is_free { REQUIRE } else { SINGLE });
    let (mut families, addresses) = (texts(&spec["ipFamilies"]), texts(&spec["clusterIPs"]));
    if !is_well_formed(spec, policy, &families, &addresses) {
        return Ok(());
    }
    let refuse = |path: &str, message: &str| Err(invalid(service, path, message.to_owned()));
    if policy == SINGLE && families.len().max(addresses.len()) > 1 {
        let message = "must be 'RequireDualStack' or 'PreferDualStack' for two IP families";
        return refuse(POLICY_PATH, message);
    }
    if policy != SINGLE
        && !families.is_empty()
        && families.len() < texts(&before["ipFamilies"]).len()
    {
        return refuse(POLICY_PATH, "must be 'SingleStack' to release the secondary IP family");
    }
    let implied =
        addresses.iter().enumerate().skip(families.len()).find(|(_, it)| it.contains(':'));
    if let Some((index, _)) = implied {
        return refuse(
            &format!("spec.clusterIPs[{index}]"),
            "IPv6 is not configured on this cluster",
        );
    }
    if !is_free && policy == REQUIRE {
        return refuse(POLICY_PATH, "this cluster is not configured for dual-stack services");
    }
    if let Some(index) = families.iter().position(|family| !is_free && *family == "IPv6") {
        return refuse(&format!("spec.ipFamilies[{index}]"), "not configured on this cluster");
    }
    if families.is_empty() {
        families.push("IPv4");
    }
    if is_free && policy != SINGLE && families.len() == 1 {
        families.push(if families[0] == "IPv4" { "IPv6" } else { "IPv4" });
    }
    let (families, policy) = (json!(families), json!(policy));
    service.body["spec"]["ipFamilies"] = families;
    service.body["spec"]["ipFamilyPolicy"] = policy;
    Ok(())
}

fn texts(list: &Value) -> Vec<&str> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str).collect()
}

fn is_well_formed(spec: &Value, policy: &str, families: &[&str], addresses: &[&str]) -> bool {
    let first = spec["clusterIP"].as_str().filter(|address| !address.is_empty());
    let are_addresses = addresses.iter().all(|address| address.parse::<IpAddr>().is_ok());
    [SINGLE, REQUIRE, "PreferDualStack"].contains(&policy)
        && matches!(families, [] | ["IPv4" | "IPv6"] | ["IPv4", "IPv6"] | ["IPv6", "IPv4"])
        && addresses.first().copied() == first
        && (addresses == ["None"] || are_addresses)
}
