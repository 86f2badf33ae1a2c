//! Whether the certificates of the servers are valid for the names by which this machine calls them.
//!
//! The doctor has no join token, so it does not check who has signed them. It sends nothing but a handshake.

use crate::doctor::servers::{CONNECT_TIMEOUT, host_and_port};
use crate::doctor::{Check, Finding};
use quorate_seams::{Clock, timeout};
use quorate_tls::{AnyServer, client_config, is_valid_for_host};
use std::io;
use std::sync::Arc;

/// A finding for each URL that has a problem. One that accepts no connection is left to [`crate::doctor::servers`].
pub(crate) async fn check(urls: &[String], clock: &dyn Clock) -> Vec<Finding> {
    let mut findings = Vec::new();
    for url in urls {
        if !url.starts_with("https://") {
            continue;
        }
        let (host, port) = host_and_port(url);
        let dialled = timeout(clock, CONNECT_TIMEOUT, quorate_http::dial(host, port)).await;
        let Some(Ok(stream)) = dialled else { continue };
        let shaken = timeout(clock, CONNECT_TIMEOUT, is_named(stream, host)).await;
        match shaken.unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into())) {
            Ok(true) => {}
            Ok(false) => findings.push(Check::Servers.failure(
                format!("{url}: the server's certificate is not valid for {host}"),
                format!(
                    "start every server with --host {host}, or use a name that its certificate has"
                ),
            )),
            Err(error) => findings.push(Check::Servers.warning(
                format!("{url} accepts connections, but the TLS handshake fails ({error})"),
                "check the port; a load balancer has to pass TCP through to a running server",
            )),
        }
    }
    findings
}

async fn is_named(stream: impl quorate_http::Io, host: &str) -> io::Result<bool> {
    let config = client_config(Arc::new(AnyServer::default()), &[]).map_err(io::Error::other)?;
    let stream = quorate_http::tls(stream, Arc::new(config), host).await?;
    Ok(match stream.get_ref().1.peer_certificates() {
        Some([own, _, ..]) => is_valid_for_host(own, host),
        // A join token identifies a certificate without an authority by its fingerprint, whatever its names are.
        _ => true,
    })
}
