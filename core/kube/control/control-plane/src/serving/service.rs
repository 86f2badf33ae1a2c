//! The API as a `tower` service for an application's own HTTP server.

use crate::serving::pod_api::account_access;
use crate::serving::{Cause, Storage};
use bytes::Bytes;
use futures::future::BoxFuture;
use hyper::body::Body;
use hyper::{Request, Response};
use quorate_server::access::{Access, Authenticator};
use quorate_server::{Api, PathReply, ResponseBody};
use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::sync::OnceCell;
use tower_service::Service;

/// The Kubernetes API as a `tower` service, with authentication and RBAC. Cheap to clone.
///
/// Callers show a bearer token: that of a service account, or one that an [`Authenticator`] accepts. Without one they
/// are `system:anonymous`, who may only read the version and the health. The application's server does the TLS, so
/// client certificates do not reach this service.
#[derive(Clone, Debug)]
pub struct ApiService(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    api: Api,
    storage: Storage,
    authenticators: Vec<Arc<dyn Authenticator>>,
    /// The API with its access rules. They need the store, so the first request makes them.
    secured: OnceCell<(Api, Access)>,
}

impl ApiService {
    #[doc(hidden)]
    pub fn new(api: Api, storage: Storage, authenticators: Vec<Arc<dyn Authenticator>>) -> Self {
        Self(Arc::new(Inner { api, storage, authenticators, secured: OnceCell::new() }))
    }

    /// The API without access rules.
    #[doc(hidden)]
    #[must_use]
    pub fn unsecured(&self) -> &Api {
        &self.0.api
    }

    /// Its authenticators and roles.
    #[doc(hidden)]
    pub async fn access(&self) -> Result<&Access, Cause> {
        Ok(&self.0.secured.get_or_try_init(|| self.0.secure()).await?.1)
    }

    /// Adds an authenticator. The users that it accepts may do what their roles say.
    #[must_use]
    pub fn authenticator(self, authenticator: Arc<dyn Authenticator>) -> Self {
        let Inner { api, storage, authenticators, .. } = &*self.0;
        let all = authenticators.iter().cloned().chain([authenticator]);
        Self::new(api.clone(), storage.clone(), all.collect())
    }
}

impl Inner {
    async fn secure(&self) -> Result<(Api, Access), Cause> {
        let access = account_access(&self.storage).await?;
        let access = self.authenticators.iter().cloned().fold(access, Access::with_authenticator);
        Ok((self.api.clone().with_access(access.clone()), access))
    }
}

impl<B> Service<Request<B>> for ApiService
where
    B: Body<Data = Bytes> + Send + 'static,
    B::Error: Into<Cause>,
{
    type Response = Response<ResponseBody>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let inner = Arc::clone(&self.0);
        Box::pin(async move {
            Ok(match inner.secured.get_or_try_init(|| inner.secure()).await {
                Ok((api, _)) => api.handle(request).await,
                Err(error) => PathReply::refused(503, error.to_string()).into(),
            })
        })
    }
}
