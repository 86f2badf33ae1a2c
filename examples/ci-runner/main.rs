//! A CI service that is its own cluster: the same program runs on every machine.
//!
//! ```text
//! ci-runner HOST          a server; joins the one in QUORATE_URL with QUORATE_TOKEN, if these are set
//! ci-runner worker HOST   a machine that only runs builds; needs both variables
//! ```

mod credits;
mod kind;
mod reconciler;
mod routes;

use quorate::{Cluster, Worker};

#[tokio::main]
async fn main() -> quorate::Result<()> {
    tracing_subscriber::fmt().with_env_filter("quorate=warn").with_writer(std::io::stderr).init();
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match &arguments[..] {
        [host] => server(host).await,
        [role, host] if role == "worker" => {
            let worker = Worker::builder(host, "data").advertise(host);
            worker.join_from_env().await?.run_until_signal().await
        }
        _ => Err("usage: ci-runner [worker] HOST".into()),
    }
}

async fn server(host: &str) -> quorate::Result<()> {
    let cluster = Cluster::builder()
        .data_dir("data")
        .agents(1)
        .advertise(host)
        .join_from_env()
        .register::<kind::Build>()
        .reconciler(reconciler::Builds)
        .machine(credits::Credits)
        .start()
        .await?;
    let api = cluster.api_service().authenticator(routes::administrator());
    let app = routes::routes(cluster.handle()).fallback_service(api);
    let stop = cluster.shutdown_signal(std::time::Duration::from_secs(5));
    cluster
        .run_until(axum::serve(routes::listener().await?, app).with_graceful_shutdown(stop))
        .await
}
