//! Maintenance over the API, for administrators on other machines: the server side of `AdminClient`.
//!
//! ```text
//! GET  /maintenance/members   who belongs to the store            GET  /maintenance/store    space and alarms
//! GET  /maintenance/backup    a backup, and its length in 8 bytes (little-endian); aborted if it fails
//! POST /maintenance/…         what changes something, with its arguments as JSON
//! ```
//!
//! Invariant: access needs a role, as for any other path. Administrators have it, and so has everybody whose role lists
//! the paths in `nonResourceURLs`.

use crate::Error;
use crate::maintenance::{Maintenance, StoreHandle};
use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{BoxStream, once, unfold};
use quorate_member::Role;
use quorate_seams::spawn;
use quorate_server::{PathReply, PathRequest, Paths};
use serde_json::{Value, json};
use std::io::{self, Write};
use std::net::SocketAddr;
use tokio::sync::mpsc;

const ROOT: &str = "/maintenance/";
/// The size of the chunks in which a backup is sent, and how many of them may wait for a slow client.
const PIECE: usize = 64 * 1024;
const PIECES: usize = 16;

/// Serves these paths.
#[derive(Debug)]
pub(super) struct UpkeepPaths(pub(super) StoreHandle);

#[async_trait]
impl Paths for UpkeepPaths {
    fn contains(&self, path: &str) -> bool {
        path.starts_with(ROOT)
    }

    async fn answer(&self, request: PathRequest<'_>) -> PathReply {
        let what = request.path.strip_prefix(ROOT).unwrap_or_default();
        let maintenance = self.0.maintenance();
        // Boxed: the future that replaces a member is nested too deeply for the compiler otherwise.
        let answered = match (request.method, what) {
            ("GET", "members") => Ok(Box::pin(members(&maintenance)).await),
            ("GET", "store") => Box::pin(store(&maintenance)).await,
            ("GET", "backup") => match maintenance.check_copyable().await {
                Ok(()) => return PathReply::try_stream(backup(self.0.clone())),
                Err(error) => Err(error),
            },
            ("POST", action) => match Box::pin(act(&maintenance, action, request.body)).await {
                Some(answered) => answered,
                None => return PathReply::refused(404, format!("there is no {ROOT}{action}")),
            },
            _ => return PathReply::refused(404, format!("there is no {ROOT}{what}")),
        };
        match answered {
            Ok(value) => PathReply::value(&value),
            Err(Error::Store(error)) if error.is_transient() => {
                PathReply::refused(503, error.to_string())
            }
            Err(error) => PathReply::refused(409, error.to_string()),
        }
    }
}

async fn members(maintenance: &Maintenance<'_>) -> Value {
    let leader = maintenance.leader();
    let members = maintenance.members().await.into_iter().map(|member| {
        json!({
            "id": format!("{:x}", member.id.0), "name": member.name, "address": member.addr,
            "votes": member.role == Role::Voter, "leads": leader == Some(member.id),
        })
    });
    members.collect()
}

async fn store(maintenance: &Maintenance<'_>) -> Result<Value, Error> {
    let sizes = maintenance.sizes().await?.into_iter().map(|size| {
        json!({
            "member": format!("{:x}", size.member.0), "bytes": size.bytes, "quota": size.quota,
            "full": size.full,
        })
    });
    let alarms = maintenance.alarms().await;
    let alarms = alarms.iter().map(|alarm| json!(format!("{:?}", alarm.kind)));
    Ok(json!({ "sizes": sizes.collect::<Value>(), "alarms": alarms.collect::<Value>() }))
}

/// Carries out an action; `None` if there is none of this name.
async fn act(
    maintenance: &Maintenance<'_>,
    action: &str,
    arguments: &Value,
) -> Option<Result<Value, Error>> {
    let text = |field: &str| arguments.get(field).and_then(Value::as_str);
    let name = text("name").unwrap_or_default();
    let address = text("address").map(str::parse::<SocketAddr>).transpose();
    let done = match (action, address) {
        ("add-member" | "replace-member", Err(error)) => {
            Err(Error::other(format!("address: {error}")))
        }
        ("add-member", Ok(Some(address))) => maintenance.add_member(name, address).await,
        ("add-member", Ok(None)) => Err(Error::other("address: must be set")),
        ("replace-member", Ok(address)) => maintenance.replace_member(name, address).await,
        ("remove-member", _) => maintenance.remove_member(name).await,
        ("move-leader", _) => maintenance.move_leader(name).await,
        ("defragment", _) => maintenance.defragment().await,
        ("compact", _) => {
            let compacted = maintenance.compact().await;
            return Some(compacted.map(|revision| json!({ "revision": revision.0 })));
        }
        ("verify", _) => return Some(verify(maintenance).await),
        _ => return None,
    };
    Some(done.map(|()| json!({})))
}

async fn verify(maintenance: &Maintenance<'_>) -> Result<Value, Error> {
    let found = maintenance.verify().await?;
    let members = found.hashes.iter().map(|(id, hash)| {
        let (hash, error) = match hash {
            Ok(hash) => (json!(hash.hash), Value::Null),
            Err(error) => (Value::Null, json!(error)),
        };
        json!({ "id": format!("{:x}", id.0), "hash": hash, "error": error })
    });
    let members: Value = members.collect();
    Ok(json!({ "revision": found.revision.0, "same": found.is_whole(), "members": members }))
}

/// A writer whose output another task reads as a stream. Writing blocks while that task is slow.
struct Pieces {
    buffer: Vec<u8>,
    to: mpsc::Sender<Bytes>,
}

impl Write for Pieces {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() >= PIECE {
            self.flush()?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.buffer.is_empty() {
            return Ok(());
        }
        let piece = std::mem::take(&mut self.buffer);
        self.to
            .blocking_send(piece.into())
            .map_err(|_| io::Error::other("the client has disconnected"))
    }
}

/// Creates a backup while the client downloads it.
fn backup(upkeep: StoreHandle) -> BoxStream<'static, io::Result<Bytes>> {
    let (to, from) = mpsc::channel(PIECES);
    let making = spawn(async move {
        let pieces = Pieces { buffer: Vec::with_capacity(PIECE), to };
        match upkeep.maintenance().backup_to(pieces).await {
            Ok((_, length)) => Ok(Bytes::copy_from_slice(&length.to_le_bytes())),
            Err(error) => {
                tracing::warn!(%error, "backup failed");
                Err(io::Error::other(error.to_string()))
            }
        }
    });
    let pieces = unfold(from, |mut from| async move { Some((Ok(from.recv().await?), from)) });
    let panicked = || Err(io::Error::other("the backup panicked"));
    pieces.chain(once(async move { making.join().await.unwrap_or_else(panicked) })).boxed()
}
