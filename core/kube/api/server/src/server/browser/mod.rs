//! Support for clients that are web pages.
//!
//! A page cannot set the headers of a WebSocket, so its token comes as the name of a subprotocol. It may open only a
//! few other connections to a server, so it watches through WebSockets. Both work as in Kubernetes.
//!
//! Invariant: a page of another site can neither read nor change anything, whatever credentials the browser
//! has.

mod origin;
mod watch;

pub(crate) use origin::{drop_origin_of_program, refusal};
pub(crate) use watch::{Connection, is_watch, watch};

use crate::protocol::media::Encoding;
use crate::protocol::response::{Reply, reply};
use serde_json::json;

/// A response to a request that does not reach the API.
fn refused(code: u16, reason: &str, message: &str) -> Reply {
    let status = json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {},
        "status": "Failure", "message": message, "reason": reason, "code": code,
    });
    reply::value(code, &status, Encoding::Json)
}
