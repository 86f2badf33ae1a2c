//! Everyday code for axum, anyhow, reqwest and kube, which must compile and run in a program that links Quorate.

#![allow(clippy::disallowed_methods, reason = "an application's code")]

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};

struct AppError(anyhow::Error);

// It conflicts with an impl of `From` for an associated type in any crate of the program.
impl<E: Into<anyhow::Error>> From<E> for AppError {
    fn from(error: E) -> Self {
        Self(error.into())
    }
}

impl IntoResponse for AppError {
    fn into_response(self) -> Response {
        (StatusCode::INTERNAL_SERVER_ERROR, self.0.to_string()).into_response()
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let cluster = quorate::Cluster::builder().start().await?;
    let namespaces = cluster.handle().api::<quorate::kinds::Namespace>(None);
    let name = move || async move {
        Ok::<_, AppError>(kube::ResourceExt::name_any(&*namespaces.get("default").await?))
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}", listener.local_addr()?);
    tokio::spawn(axum::serve(listener, axum::routing::get(name)).into_future());
    let client = reqwest::Client::builder().no_proxy().build()?;
    assert_eq!(client.get(url).send().await?.text().await?, "default");
    Ok(cluster.shutdown().await?)
}
