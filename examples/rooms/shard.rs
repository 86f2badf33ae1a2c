//! What the owner of a shard does: it loads rooms on demand, and unloads those that are idle.

use crate::machine::{Command, MESSAGES, Rooms};
use quorate_runtime::{Client, Instance, Method, Owned, Placement, Responder, Serving};
use quorate_runtime::{StreamMethod, TaskError};
use std::{collections::HashMap, sync::Arc, time::Duration};
use tokio::sync::{Mutex, watch};

/// Takes a room, an id and a text. A message with a known id is not said again.
pub(crate) const SAY: Method<(String, String, String), ()> = Method::new("say");
/// The messages of a room with their numbers, from a number on.
pub(crate) const LISTEN: StreamMethod<Cursor, (usize, String)> = StreamMethod::new("listen");
const IDLE: Duration = Duration::from_secs(5);

pub(crate) type Cursor = (String, usize);
type Room = Arc<watch::Sender<Vec<String>>>;
type Result<T = ()> = std::result::Result<T, TaskError>;

struct Shard {
    store: Client<Rooms>,
    /// Each with whether it has been used lately.
    rooms: Mutex<HashMap<String, (Room, bool)>>,
}

pub(crate) fn serve(
    instance: &Instance,
    store: Client<Rooms>,
    shards: &Placement<u32, ()>,
) -> Serving {
    let handlers = shards.handlers().on(SAY, say).on_stream(LISTEN, listen);
    let clock = instance.clock();
    shards.serve(move |assignment| {
        let shard = Shard { store: store.clone(), rooms: Mutex::default() };
        let handlers = handlers.clone();
        let clock = clock.clone();
        async move {
            let shard = handlers.attach(&assignment.acquire().await, shard);
            loop {
                clock.sleep(IDLE).await;
                let mut rooms = shard.rooms.lock().await;
                rooms.retain(|_, (room, used)| std::mem::take(used) || Arc::strong_count(room) > 1);
            }
        }
    })
}

async fn say(shard: Owned<Shard>, (room, id, text): (String, String, String)) -> Result {
    let save = Command::Save { room: room.clone(), id, text };
    shard.store.execute(save).await??;
    load(&shard, room).await.map(drop)
}

async fn listen(
    shard: Owned<Shard>,
    (name, from): Cursor,
    to: Responder<(usize, String)>,
) -> Result {
    let room = load(&shard, name).await?;
    for number in from.. {
        let text = room.subscribe().wait_for(|all| all.len() > number).await?[number].clone();
        to.send((number, text)).await?;
    }
    Ok(())
}

/// Reads the messages that a room lacks, which wakes its subscribers.
async fn load(shard: &Shard, name: String) -> Result<Room> {
    let mut rooms = shard.rooms.lock().await;
    let (room, _) = rooms.entry(name.clone()).and_modify(|it| it.1 = true).or_default().clone();
    drop(rooms);
    let from = room.borrow().len();
    let new = shard.store.table(MESSAGES).range((name.clone(), from)..(name, usize::MAX)).await?;
    room.send_modify(|all| all.extend(new.into_iter().skip(all.len() - from).map(|row| row.1)));
    Ok(room)
}

#[cfg(test)]
#[path = "tests/unloading/mod.rs"]
mod tests;
