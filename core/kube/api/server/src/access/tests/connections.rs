//! A connection reuses its identity, and loses it with the first request after its credentials have ended.

use super::cluster::{Client, Cluster, named, pod};
use super::revocations::{of, revoke};
use crate::Api;
use crate::access::{
    Access, AuthenticateError, Authenticated, Authenticator, Credentials, User, Validity,
};
use quorate_macros::async_impl;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// Counts its calls, and accepts every token.
#[derive(Debug, Default)]
struct Counting(AtomicU32);

#[async_impl]
impl Authenticator for Counting {
    async fn authenticate(
        &self,
        _: &Credentials,
    ) -> Result<Option<Authenticated>, AuthenticateError> {
        self.0.fetch_add(1, Ordering::Relaxed);
        Ok(Some(User::admin().into()))
    }

    async fn authenticate_with_validity(
        &self,
        credentials: &Credentials,
        validity: &mut Validity,
    ) -> Result<Option<Authenticated>, AuthenticateError> {
        validity.keys.push("/watched".to_owned());
        self.authenticate(credentials).await
    }
}

/// One of an application, which accepts nothing so far.
#[derive(Debug)]
struct Undecided;

#[async_impl]
impl Authenticator for Undecided {
    async fn authenticate(
        &self,
        _: &Credentials,
    ) -> Result<Option<Authenticated>, AuthenticateError> {
        Ok(None)
    }
}

async fn counted(access: Access) -> (Cluster, impl AsyncFn(&Cluster, &str) -> u32) {
    let (mut cluster, counting) = (Cluster::new().await, Arc::new(Counting::default()));
    let access = access.with_authenticator(counting.clone());
    cluster.api = Api::new(cluster.objects.clone()).with_access(access).called_from(None);
    (cluster, async move |cluster: &Cluster, token: &str| {
        assert_eq!(cluster.get(&Client::token(token), "/api").await, 200);
        counting.0.load(Ordering::Relaxed)
    })
}

#[tokio::test]
async fn credentials_are_verified_again_only_if_they_differ_or_after_ten_seconds() {
    let (cluster, calls) = counted(Access::new()).await;
    assert_eq!(calls(&cluster, "a").await, 1);
    cluster.create(named("Secret", "unrelated")).await;
    cluster.advance(9);
    assert_eq!(calls(&cluster, "a").await, 1);
    cluster.advance(1);
    assert_eq!(calls(&cluster, "a").await, 2);
    assert_eq!([calls(&cluster, "b").await, calls(&cluster, "bb").await], [3, 4]);
}

#[tokio::test]
async fn an_authenticator_of_the_application_sees_every_request() {
    let (cluster, calls) = counted(Access::new().with_authenticator(Arc::new(Undecided))).await;
    assert_eq!([calls(&cluster, "a").await, calls(&cluster, "a").await], [1, 2]);
}

#[tokio::test]
async fn a_token_ends_at_once_with_its_pod_its_node_or_its_account() {
    for (kind, name) in [("Pod", "web"), ("Node", "a"), ("ServiceAccount", "default")] {
        let cluster = Cluster::new().await;
        cluster.node("a").await;
        cluster.create(pod("web", "a")).await;
        let token = cluster.account(Some(("Pod", "web"))).await;
        assert_eq!(cluster.get(&token, "/api").await, 200);
        cluster.delete(named(kind, name)).await;
        assert_eq!(cluster.get(&token, "/api").await, 401, "{kind}");
    }
}

#[tokio::test]
async fn a_token_ends_in_the_second_in_which_it_expires() {
    let cluster = Cluster::new().await;
    let token = cluster.account(None).await;
    cluster.advance(3599);
    assert_eq!(cluster.get(&token, "/api").await, 200);
    cluster.advance(1);
    assert_eq!(cluster.get(&token, "/api").await, 401);
}

#[tokio::test]
async fn a_certificate_ends_at_once_when_another_connection_revokes_it() {
    let mut cluster = Cluster::new().await;
    let (alice, connection) = (cluster.owner("alice").await, cluster.api.clone());
    assert_eq!(cluster.get(&alice, "/api").await, 200);
    cluster.api = connection.called_from(None);
    assert_eq!(revoke(&cluster, of(&alice)).await.0, 201);
    cluster.api = connection;
    assert_eq!(cluster.get(&alice, "/api").await, 401);
}
