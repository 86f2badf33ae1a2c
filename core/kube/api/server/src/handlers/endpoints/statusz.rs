//! `/statusz`: the version of the server, and since when it runs.

use crate::handlers::Call;
use crate::protocol::media::Form;
use crate::protocol::response::{Reply, reply};
use crate::served::Served;
use quorate_kinds::KUBERNETES_MINOR as MINOR;
use quorate_resources::timestamp;
use serde_json::json;

/// The other paths that tell of the server's state.
const PATHS: [&str; 5] = ["/healthz", "/livez", "/metrics", "/readyz", "/version"];

pub(crate) fn statusz(served: &Served, call: &Call) -> Reply {
    let (started, uptime) = served.uptime();
    let started = timestamp::format(started);
    let seconds = uptime.as_secs();
    let version = format!("1.{MINOR}.0+quorate-{}", env!("CARGO_PKG_VERSION"));
    if call.accepted.form == Form::Text {
        let paths = PATHS.join(" ");
        let text = format!(
            "kube-apiserver statusz\nThis text is for people, and its format may change.\n\n\
             Started: {started}\nUp: {seconds} s\nBinary version: {version}\n\
             Emulation version: 1.{MINOR}\nPaths: {paths}\n"
        );
        return reply::text(200, text);
    }
    let status = json!({
        "apiVersion": "config.k8s.io/v1beta1", "kind": "Statusz",
        "metadata": { "name": "kube-apiserver" },
        "startTime": started, "uptimeSeconds": seconds, "goVersion": "",
        "binaryVersion": version, "emulationVersion": format!("1.{MINOR}"), "paths": PATHS,
    });
    reply::value(200, &status, call.accepted.encoding)
}
