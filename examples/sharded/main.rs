//! A message store with 16 partitions. Each has one owner, which numbers its messages in memory.

use axum::extract::{Extension, Path};
use axum::http::StatusCode;
use axum::response::{Redirect, Result};
use axum::routing::{Router, get, post};
use quorate_runtime::{
    Assignment, Client, Instance, Placement, Policy, State, StateMachine, Table, TaskError,
};
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::net::TcpListener;

const MESSAGES: Table<(u8, u64), String> = Table::new("messages");

struct Messages;

impl StateMachine for Messages {
    const NAME: &'static str = "messages";
    type Command = ((u8, u64), String);
    type Response = ();
    type Rejection = String;
    type Value = ();

    fn apply(&self, state: &mut State<'_>, (key, text): Self::Command) -> Result<(), String> {
        state.table(MESSAGES).insert(&key, &text);
        Ok(())
    }
}

#[derive(Clone)]
struct App {
    store: Client<Messages>,
    partitions: Placement<u8, ()>,
}

/// Runs whenever this instance is given a partition.
async fn own(store: Client<Messages>, assignment: Assignment<u8, ()>) -> Result<(), TaskError> {
    let grant = assignment.acquire().await;
    let last = store.table(MESSAGES).prefix(assignment.key()).rev().first().await?;
    grant.attach(AtomicU64::new(last.map_or(0, |((_, number), _)| number + 1)));
    Ok(())
}

async fn append(app: Extension<App>, Path(partition): Path<u8>, text: String) -> Result<String> {
    let Some((grant, next)) = app.partitions.local::<AtomicU64>(&partition) else {
        let owner = app.partitions.owner(&partition).map_err(unavailable)?;
        let url = format!("http://{}/{partition}", owner.label("http").unwrap_or_default());
        return Err(Redirect::temporary(&url).into());
    };
    let number = next.fetch_add(1, Ordering::Relaxed);
    app.store.fenced(&grant).execute(((partition, number), text)).await.map_err(unavailable)??;
    Ok(format!("/{partition}/{number}"))
}

async fn read(app: Extension<App>, Path(key): Path<(u8, u64)>) -> Result<String> {
    let text = app.store.table(MESSAGES).get(&key).await.map_err(unavailable)?;
    Ok(text.ok_or(StatusCode::NOT_FOUND)?)
}

fn unavailable(error: impl ToString) -> (StatusCode, String) {
    (StatusCode::SERVICE_UNAVAILABLE, error.to_string())
}

async fn serve(instance: Instance, listener: TcpListener) -> quorate_runtime::Result<()> {
    let store = instance.machine::<Messages>()?;
    let partitions = instance.placement("partitions", Policy::new()).await?;
    partitions.insert_all((0..16).map(|partition| (partition, ()))).await?;
    let app = App { store: store.clone(), partitions: partitions.clone() };
    let _serving = partitions.serve(move |assignment| own(store.clone(), assignment));

    let routes = Router::new()
        .route("/{partition}", post(append))
        .route("/{partition}/{number}", get(read))
        .layer(Extension(app));
    Ok(axum::serve(listener, routes).with_graceful_shutdown(instance.shutdown_signal()).await?)
}

#[tokio::main]
async fn main() -> quorate_runtime::Result<()> {
    tracing_subscriber::fmt::init();
    let http = std::env::args().nth(1).ok_or("usage: sharded HOST:PORT")?;
    let listener = TcpListener::bind(&http).await?;
    let builder = Instance::from_env()?.label("http", http).machine(Messages);
    builder.run(async |instance| serve(instance, listener).await).await
}
