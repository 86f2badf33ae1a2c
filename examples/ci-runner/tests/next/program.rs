//! The servers of the next release of `ci-runner`, in which only the kind differs.

#[path = "../../credits.rs"]
mod credits;
mod kind;
#[path = "../../reconciler.rs"]
mod reconciler;
#[path = "../../routes.rs"]
mod routes;

use quorate::Cluster;

#[tokio::main]
async fn main() -> quorate::Result<()> {
    let host = std::env::args().nth(1).unwrap_or_default();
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
    cluster.run_until(axum::serve(routes::listener().await?, app)).await
}
