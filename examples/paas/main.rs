//! A small platform. Start it on each machine, and `PUT` apps to any of them. Every request needs `PAAS_TOKEN`.

use axum::body::{Body, Bytes};
use axum::extract::{Path, Request, State};
use axum::http::{StatusCode, header::AUTHORIZATION};
use axum::middleware::map_request_with_state;
use axum::response::{Redirect, Result};
use axum::routing::{Router, any, get};
use quorate_process::{ProcessExecutor, ProcessOptions};
use quorate_runtime::executor::{Job, TaskMount};
use quorate_runtime::seams::{Seams, entropy};
use quorate_runtime::workloads::{Check, LogOptions, Program, Rollout, SupervisorOptions};
use quorate_runtime::workloads::{Workload, WorkloadStatus, Workloads};
use quorate_runtime::{Instance, TaskError};
use std::collections::BTreeMap;
use std::time::Duration;
use subtle::ConstantTimeEq;

#[derive(Default, serde::Deserialize)]
#[serde(default, deny_unknown_fields)]
struct App {
    image: String,
    /// `process`, `docker` or `wasm`.
    runtime: Option<String>,
    env: BTreeMap<String, String>,
    secrets: BTreeMap<String, String>,
    /// Directories of the machine that it may use.
    volumes: Vec<String>,
    /// Gives a process the platform's own rights.
    unconfined: bool,
    replicas: Option<u32>,
    /// Makes it a cron job.
    schedule: Option<String>,
    /// Its deadline in seconds, if it must never run twice.
    at_most_once: Option<u64>,
}

fn workload(name: String, app: App) -> Workload {
    let job = Job::new(app.image).runtime_class(app.runtime.as_deref().unwrap_or("process"));
    let job = if app.unconfined { job.unconfined() } else { job };
    let job = app.env.into_iter().fold(job, |job, (key, value)| job.env(key, value));
    let job = app.volumes.iter().fold(job, |job, dir| job.mount(TaskMount::new(dir, dir)));
    let program =
        app.secrets.iter().fold(Program::new(job), |it, (key, text)| it.secret(key, text));
    let workload = match app.schedule {
        Some(schedule) => Workload::cron(name, schedule, program).tries(3),
        None => Workload::service(name, program.port("http").check(Check::http("http", "/")))
            .replicas(app.replicas.unwrap_or(1))
            .rollout(Rollout::new().min_healthy(Duration::from_secs(1))),
    };
    match app.at_most_once {
        Some(seconds) => workload.at_most_once(Duration::from_secs(seconds)),
        None => workload,
    }
}

async fn deploy(apps: State<Workloads>, Path(name): Path<String>, json: Bytes) -> Result<()> {
    let app =
        serde_json::from_slice(&json).map_err(|it| (StatusCode::BAD_REQUEST, it.to_string()))?;
    Ok(apps.apply(&workload(name, app)).await.map_err(failed)?)
}

async fn remove(apps: State<Workloads>, Path(name): Path<String>) -> Result<()> {
    Ok(apps.remove(&name).await.map_err(failed)?)
}

async fn show(apps: State<Workloads>, Path(name): Path<String>) -> Result<String> {
    Ok(serde_json::json!(status(&apps, &name)?).to_string())
}

async fn logs(apps: State<Workloads>, Path(name): Path<String>) -> Result<Body> {
    let newest = status(&apps, &name)?.allocations.pop().ok_or(StatusCode::NOT_FOUND)?;
    Ok(Body::from_stream(apps.logs(&newest, LogOptions::default())))
}

/// Sends the client to a healthy replica.
async fn visit(apps: State<Workloads>, Path(name): Path<String>) -> Result<Redirect> {
    let endpoints = apps.endpoints(&name, "http").into_iter();
    let endpoint = endpoints.min_by_key(|_| entropy()).ok_or(StatusCode::SERVICE_UNAVAILABLE)?;
    Ok(Redirect::temporary(&format!("http://{endpoint}/")))
}

async fn authenticate(
    State(token): State<String>,
    request: Request,
) -> Result<Request, StatusCode> {
    let shown = request.headers().get(AUTHORIZATION).map_or(&[][..], |it| it.as_bytes());
    let is_right = bool::from(shown.ct_eq(format!("Bearer {token}").as_bytes()));
    if is_right { Ok(request) } else { Err(StatusCode::UNAUTHORIZED) }
}

fn status(apps: &Workloads, name: &str) -> Result<WorkloadStatus> {
    Ok(apps.status(name).map_err(failed)?.ok_or(StatusCode::NOT_FOUND)?)
}

fn failed(error: quorate_runtime::Error) -> (StatusCode, String) {
    if error.is_invalid_input() {
        return (StatusCode::BAD_REQUEST, error.to_string());
    }
    (StatusCode::SERVICE_UNAVAILABLE, error.to_string())
}

#[tokio::main]
async fn run(http: &str, dir: &str, runtimes: &[String]) -> Result<(), TaskError> {
    let token = std::env::var("PAAS_TOKEN").ok().filter(|token| !token.is_empty());
    let token = token.ok_or("set PAAS_TOKEN: whoever shows it may run programs here")?;
    let processes =
        |name| ProcessExecutor::new(ProcessOptions::new(format!("{dir}/{name}")), Seams::system());
    let mut supervisor = SupervisorOptions::new(format!("{dir}/supervisor"));
    for runtime in runtimes {
        supervisor = supervisor.executor(match runtime.as_str() {
            "process" => processes("process")?,
            #[cfg(feature = "docker")]
            "docker" => {
                let options = quorate_docker::DockerOptions::new(http, format!("{dir}/docker"));
                quorate_docker::DockerExecutor::connect(options, Seams::system()).await?
            }
            #[cfg(feature = "wasm")]
            "wasm" => {
                use quorate_wasm::{WasmExecutor, WasmOptions, WasmWorkers};
                let wasm =
                    WasmExecutor::open(WasmOptions::new(format!("{dir}/wasm")), Seams::system())?;
                WasmWorkers::new(wasm, WasmWorkers::default_program(), processes("workers")?)?
            }
            other => return Err(format!("there is no runtime {other}").into()),
        });
    }
    let listener = tokio::net::TcpListener::bind(http).await?;
    let served = Instance::from_env()?.supervisor(supervisor).run(async |instance| {
        let routes = Router::new()
            .route("/apps/{name}", get(show).put(deploy).delete(remove))
            .route("/apps/{name}/logs", get(logs))
            .route("/{name}", any(visit))
            .layer(map_request_with_state(token, authenticate))
            .with_state(instance.workloads().await?);
        Ok(axum::serve(listener, routes).with_graceful_shutdown(instance.shutdown_signal()).await?)
    });
    Ok(served.await?)
}

fn main() -> Result<(), TaskError> {
    #[cfg(feature = "wasm")]
    quorate_wasm::maybe_worker();
    tracing_subscriber::fmt::init();
    match &Vec::from_iter(std::env::args())[..] {
        [_, http, dir, runtimes @ ..] => run(http, dir, runtimes),
        _ => Err("usage: paas HOST:PORT DIR [process] [docker] [wasm]".into()),
    }
}
