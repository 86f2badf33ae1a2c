//! A message store with 16 partitions. Each has one owner, which numbers its messages in memory.

use axum::extract::{Extension, Path};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Result};
use axum::routing::{Router, get, post};
use clap::Parser;
use quorate_runtime::{Assignment, Client, Handlers, Instance, Owned, Policy};
use quorate_runtime::{LOG_DIRECTIVES, Schema, State, Table, TableMachine, TaskError, cli};
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::net::TcpListener;

const MESSAGES: Table<(u8, u64), String> = Table::new("messages");

struct Messages;

impl TableMachine for Messages {
    const NAME: &'static str = "messages";
    type Command = ((u8, u64), String);
    type Response = ();
    type Rejection = String;

    fn schema(schema: &mut Schema<Self>) {
        schema.table(MESSAGES);
    }

    fn apply(&self, state: &mut State<'_>, (key, text): Self::Command) -> Result<(), String> {
        state.table(MESSAGES).insert(&key, &text);
        Ok(())
    }
}

#[derive(Clone)]
struct App {
    store: Client<Messages>,
    handlers: Handlers<u8, AtomicU64>,
    address: String,
}

/// Runs whenever this instance is given a partition.
async fn own(app: App, assignment: Assignment<u8, ()>) -> Result<(), TaskError> {
    let grant = assignment.acquire().await;
    let last = app.store.table(MESSAGES).prefix(assignment.key()).rev().first().await?;
    app.handlers.attach(&grant, AtomicU64::new(last.map_or(0, |((_, number), _)| number + 1)));
    Ok(())
}

/// Runs on the owner of the partition.
async fn append(
    app: Extension<App>,
    next: Extension<Owned<AtomicU64>>,
    Path(partition): Path<u8>,
    text: String,
) -> Result<impl IntoResponse> {
    let number = next.fetch_add(1, Ordering::Relaxed);
    app.store.execute(((partition, number), text)).await.map_err(unavailable)??;
    Ok(([("served-by", app.address.clone())], format!("/{partition}/{number}")))
}

async fn read(app: Extension<App>, Path(key): Path<(u8, u64)>) -> Result<String> {
    let text = app.store.table(MESSAGES).get(&key).await.map_err(unavailable)?;
    Ok(text.ok_or(StatusCode::NOT_FOUND)?)
}

fn unavailable(error: impl ToString) -> (StatusCode, String) {
    (StatusCode::SERVICE_UNAVAILABLE, error.to_string())
}

async fn serve(instance: Instance, listener: TcpListener) -> quorate_runtime::Result<()> {
    let partitions = instance.placement("partitions", Policy::new()).await?;
    partitions.insert_all((0..16).map(|partition| (partition, ()))).await?;
    let address = listener.local_addr()?.to_string();
    let app = App { store: instance.machine()?, handlers: partitions.handlers(), address };

    let to_owner = app.handlers.layer("api", |request| request.uri.path().get(1..)?.parse().ok());
    let routes = Router::new()
        .route("/{partition}", post(append))
        .route("/{partition}/{number}", get(read))
        .layer(Extension(app.clone()));
    let routes = Router::new().fallback_service(to_owner.wrap(routes));
    let _serving = partitions.serve(move |assignment| own(app.clone(), assignment));
    Ok(axum::serve(listener, routes).with_graceful_shutdown(instance.shutdown_signal()).await?)
}

/// A message store. It serves HTTP at an address, or carries out an operator's command.
#[derive(Parser)]
struct Arguments {
    #[arg(value_name = "HOST:PORT")]
    http: Option<String>,
    #[command(subcommand)]
    command: Option<cli::Command>,
}

#[tokio::main]
async fn main() -> quorate_runtime::Result<ExitCode> {
    let arguments = Arguments::parse();
    let builder = Instance::from_env()?.machine(Messages);
    if let Some(command) = arguments.command {
        return Ok(command.run(builder).await);
    }
    let filter = std::env::var("RUST_LOG").unwrap_or(format!("info,{LOG_DIRECTIVES}"));
    tracing_subscriber::fmt().with_env_filter(filter).with_ansi(false).init();
    let listener = TcpListener::bind(arguments.http.ok_or("usage: sharded HOST:PORT")?).await?;
    builder.run(async |instance| serve(instance, listener).await).await?;
    Ok(ExitCode::SUCCESS)
}
