//! Credentials: the page shows only what they allow, and asks for new ones without losing its
//! state.

use crate::base::create;
use crate::chromium::Page;
use crate::cluster::Cluster;
use crate::spike::Demand;
use quorate_macros::async_impl;
use quorate_resources::{DeleteOptions, GroupKind, ObjectKey, Objects};
use quorate_server::access::{
    self, Access, AuthenticateError, Authenticated, Authenticator, Credentials, Rbac, User,
};
use serde_json::json;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The group of roles and bindings.
const ROLES: &str = "rbac.authorization.k8s.io";

/// Accepts `first` until it is revoked, and `second`; nothing while the store is down.
#[derive(Debug, Default)]
struct Tokens {
    revoked: AtomicBool,
    down: AtomicBool,
}

#[async_impl]
impl Authenticator for Tokens {
    async fn authenticate(
        &self,
        credentials: &Credentials,
    ) -> Result<Option<Authenticated>, AuthenticateError> {
        if self.down.load(Ordering::Relaxed) {
            let (what, message) = ("the token".to_owned(), "no leader".to_owned());
            return Err(quorate_resources::Error::Malformed { what, message }.into());
        }
        match credentials.token.as_deref() {
            None => Ok(None),
            Some("second") => Ok(Some(User::new("grace").with_group("system:masters").into())),
            Some("first") if !self.revoked.load(Ordering::Relaxed) => {
                Ok(Some(User::new("ada").with_group("system:masters").into()))
            }
            Some(_) => Err(AuthenticateError::UnknownToken),
        }
    }
}

async fn sign_in(page: &mut Page, token: &str) {
    page.until("document.activeElement.id === 'token'").await;
    page.write(token).await;
    page.press("Enter").await;
}

#[tokio::test]
async fn an_expired_session_asks_again_and_loses_nothing() {
    let tokens = Arc::new(Tokens::default());
    let access = Access::new().with_authenticator(tokens.clone()).with_anonymous();
    let cluster = Cluster::with(access).await;
    cluster.deploy("web", "web:1", 1).await;
    let Some(mut page) = Page::open(&cluster.dashboard("#pods")).await else { return };
    // The longest command in the dialog is wider than the dialog, but must not widen it.
    page.until("document.querySelector('#sign-in details')").await;
    page.run("document.querySelector('#sign-in details').open = true;").await;
    let dialog = "document.querySelector('#sign-in')";
    page.until(&format!("{dialog}.scrollWidth <= {dialog}.clientWidth")).await;
    sign_in(&mut page, "wrong").await;
    page.shows("#sign-in .problem", "does not accept the token").await;
    sign_in(&mut page, "first").await;
    page.shows("#user", "ada").await;
    page.click(".row", "web-").await;
    page.shows("#details h2", "web-").await;

    tokens.revoked.store(true, Ordering::Relaxed);
    page.press("l").await;
    page.shows("#sign-in .problem", "does not accept the token").await;
    page.shows("#details h2", "web-").await;
    page.shows(".row", "web-").await;
    sign_in(&mut page, "second").await;
    page.shows(".log .text", "ready to serve").await;
    page.shows("#user", "grace").await;
}

#[tokio::test]
async fn a_server_that_cannot_answer_yet_is_asked_again() {
    let tokens = Arc::new(Tokens::default());
    tokens.down.store(true, Ordering::Relaxed);
    let access = Access::new().with_authenticator(tokens.clone()).with_anonymous();
    let cluster = Cluster::with(access).await;
    let Some(mut page) = Page::open(&cluster.dashboard("#pods")).await else { return };
    page.shows(".refused", "The cluster does not respond: ").await;
    page.shows("#connection", "reconnecting").await;
    tokens.down.store(false, Ordering::Relaxed);
    sign_in(&mut page, "first").await;
    page.shows("#connection", "live").await;
    page.until("!document.querySelector('.refused')").await;
    // On a phone, the button to sign out is elsewhere.
    page.shrink().await;
    page.click("#views a", "Attention").await;
    page.until("document.querySelector('.session button').checkVisibility()").await;
    page.shows(".session", "ada").await;
}

/// A cluster with roles, in which Bob may read everything in the default namespace.
async fn with_bob() -> Cluster {
    let tokens = access::Tokens::new().with("bob-token", User::new("bob"));
    let access = |objects: &Objects| {
        let access = Access::new().with_authenticator(Arc::new(tokens)).with_anonymous();
        access.with_rbac(Arc::new(Rbac::new(objects.clone())))
    };
    let cluster = Cluster::under(access, Demand::default()).await;
    Rbac::new(cluster.objects.clone()).bootstrap().await.unwrap();
    let binding = json!({
        "apiVersion": format!("{ROLES}/v1"), "kind": "RoleBinding",
        "metadata": { "name": "bob", "namespace": "default" },
        "roleRef": { "apiGroup": ROLES, "kind": "ClusterRole", "name": "view" },
        "subjects": [{ "apiGroup": ROLES, "kind": "User", "name": "bob" }],
    });
    create(&cluster.objects, binding).await;
    cluster.deploy("web", "web:1", 1).await;
    cluster
}

/// Signs in as Bob, who has to choose a namespace.
async fn enter_as_bob(page: &mut Page) {
    sign_in(page, "bob-token").await;
    page.shows(".refused", "Choose a namespace that you have access to.").await;
    page.until("document.querySelector('#namespace input')").await;
    page.run("document.querySelector('#namespace input').focus();").await;
    page.write("default").await;
    page.run("document.activeElement.blur();").await;
    page.shows(".row", "web-").await;
}

#[tokio::test]
async fn a_namespace_viewer_sees_only_that_namespace_read_only() {
    let cluster = with_bob().await;
    let Some(mut page) = Page::open(&cluster.dashboard("#pods")).await else { return };
    enter_as_bob(&mut page).await;
    page.click(".row", "web-").await;
    page.shows("#details h2", "web-").await;
    page.press("t").await;
    page.shows(".terminal", "You do not have permission to run commands in this pod").await;
    page.click("#views a", "Nodes").await;
    page.shows(".refused", "nodes").await;
    page.until("document.querySelectorAll('.row').length === 0").await;
}

/// Records the WebSockets of a page.
const RECORD_SOCKETS: &str = "
window.opened = [];
window.WebSocket = class extends WebSocket {
  constructor(...all) {
    super(...all);
    opened.push(this);
  }
};";

#[tokio::test]
async fn a_revoked_role_takes_effect_when_the_watch_ends() {
    let cluster = with_bob().await;
    let Some(mut page) = Page::open(&cluster.dashboard("#pods")).await else { return };
    page.call("Page.addScriptToEvaluateOnNewDocument", json!({ "source": RECORD_SOCKETS })).await;
    page.visit(&cluster.dashboard("?again#pods")).await;
    enter_as_bob(&mut page).await;
    page.click(".row", "web-").await;
    page.shows("#details h2", "web-").await;
    let watches = "opened.filter((one) => one.url.includes('watch=true'))";
    let limited = format!("{watches}.every((one) => one.url.includes('timeoutSeconds='))");
    page.until(&format!("{watches}.length > 0 && {limited}")).await;

    let (kind, key) =
        (GroupKind::new(ROLES, "RoleBinding"), ObjectKey::namespaced("default", "bob"));
    let _ = cluster.objects.delete(&kind, &key, DeleteOptions::default()).await.unwrap();
    // Ends the watches before their timeout.
    page.until(&format!(
        "{watches}.forEach((one) => one.close()) || document.querySelector('.refused')"
    ))
    .await;
    page.shows(".refused", "pods").await;
    page.until("document.querySelectorAll('.row').length === 0").await;
    page.shows("#details", "You do not have permission to view it.").await;
}
