//! A client for one endpoint, with or without a token.

use crate::support::{put, range};
use quorate_etcd::proto::authpb;
use quorate_etcd::proto::authpb::permission::Type;
use quorate_etcd::proto::etcdserverpb as pb;
use std::str::FromStr;
use tonic::metadata::MetadataValue;
use tonic::transport::Channel;
use tonic::{Code, Request, Status};

/// A result as clients compare it.
pub(crate) type Outcome<T = ()> = Result<T, (Code, String)>;

/// A connection, and the token sent with every request.
#[derive(Clone)]
pub(crate) struct Client {
    channel: Channel,
    token: Option<String>,
}

/// Status code and text, which clients compare.
pub(crate) fn told<T>(result: Result<T, Status>) -> Outcome<T> {
    result.map_err(|status| (status.code(), status.message().to_owned()))
}

/// The expected refusal with a code and a text.
pub(crate) fn refusal<T>(code: Code, text: &str) -> Outcome<T> {
    Err((code, format!("etcdserver: {text}")))
}

pub(crate) fn denied<T>() -> Outcome<T> {
    refusal(Code::PermissionDenied, "permission denied")
}

impl Client {
    pub(crate) fn new(channel: Channel) -> Self {
        Self { channel, token: None }
    }

    /// The same connection with a token.
    pub(crate) fn with(&self, token: impl Into<String>) -> Self {
        Self { channel: self.channel.clone(), token: Some(token.into()) }
    }

    /// The same connection after authenticating.
    pub(crate) async fn sign_in(&self, name: &str, password: &str) -> Self {
        self.with(self.token_for(name, password).await.unwrap())
    }

    pub(crate) async fn token_for(&self, name: &str, password: &str) -> Result<String, Status> {
        let request = pb::AuthenticateRequest { name: name.into(), password: password.into() };
        Ok(self.auth().authenticate(request).await?.into_inner().token)
    }

    /// A request with the token.
    pub(crate) fn ask<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(token) = &self.token {
            request.metadata_mut().insert("token", MetadataValue::from_str(token).unwrap());
        }
        request
    }

    pub(crate) fn kv(&self) -> pb::kv_client::KvClient<Channel> {
        pb::kv_client::KvClient::new(self.channel()).max_decoding_message_size(usize::MAX)
    }

    pub(crate) fn lease(&self) -> pb::lease_client::LeaseClient<Channel> {
        pb::lease_client::LeaseClient::new(self.channel())
    }

    /// Opens a stream of renewals, and renews one lease.
    pub(crate) async fn renew(&self, id: i64) -> Result<pb::LeaseKeepAliveResponse, Status> {
        let renewals = self.ask(tokio_stream::iter([pb::LeaseKeepAliveRequest { id }]));
        let mut answers = self.lease().lease_keep_alive(renewals).await.unwrap().into_inner();
        Ok(answers.message().await?.expect("an answer"))
    }

    pub(crate) fn auth(&self) -> pb::auth_client::AuthClient<Channel> {
        pb::auth_client::AuthClient::new(self.channel())
    }

    pub(crate) fn channel(&self) -> Channel {
        self.channel.clone()
    }

    pub(crate) async fn put(&self, key: &str, value: &str) -> Outcome {
        told(self.kv().put(self.ask(put(key, value))).await).map(|_| ())
    }

    pub(crate) async fn get(&self, key: &str, end: &str) -> Outcome<usize> {
        let range = range(key, end);
        told(self.kv().range(self.ask(range)).await).map(|it| it.into_inner().kvs.len())
    }

    /// The hash up to a revision, the compacted revision, and the current one.
    pub(crate) async fn hash(&self, revision: i64) -> (u32, i64, i64) {
        let mut client = pb::maintenance_client::MaintenanceClient::new(self.channel());
        let hash = client.hash_kv(pb::HashKvRequest { revision }).await.unwrap().into_inner();
        (hash.hash, hash.compact_revision, hash.header.unwrap().revision)
    }

    pub(crate) async fn user_add(&self, name: &str, password: &str) -> Outcome {
        let (name, password) = (name.into(), password.into());
        let add = pb::AuthUserAddRequest { name, password, ..Default::default() };
        told(self.auth().user_add(self.ask(add)).await).map(|_| ())
    }

    pub(crate) async fn change_password(&self, name: &str, password: &str) -> Outcome {
        let (name, password) = (name.into(), password.into());
        let change = pb::AuthUserChangePasswordRequest { name, password, ..Default::default() };
        told(self.auth().user_change_password(self.ask(change)).await).map(|_| ())
    }

    pub(crate) async fn role_add(&self, name: &str) -> Outcome {
        let add = pb::AuthRoleAddRequest { name: name.into() };
        told(self.auth().role_add(self.ask(add)).await).map(|_| ())
    }

    pub(crate) async fn grant_role(&self, user: &str, role: &str) -> Outcome {
        let grant = pb::AuthUserGrantRoleRequest { user: user.into(), role: role.into() };
        told(self.auth().user_grant_role(self.ask(grant)).await).map(|_| ())
    }

    /// Grants a role access to `[key, end)`.
    pub(crate) async fn grant(
        &self,
        role: &str,
        access: Type,
        (key, end): (&str, &str),
    ) -> Outcome {
        let (key, range_end) = (key.to_owned().into(), end.to_owned().into());
        let perm = authpb::Permission { perm_type: access.into(), key, range_end };
        let grant = pb::AuthRoleGrantPermissionRequest { name: role.into(), perm: Some(perm) };
        told(self.auth().role_grant_permission(self.ask(grant)).await).map(|_| ())
    }

    pub(crate) async fn revoke(&self, role: &str, (key, end): (&str, &str)) -> Outcome {
        let (key, range_end) = (key.to_owned().into(), end.to_owned().into());
        let revoke = pb::AuthRoleRevokePermissionRequest { role: role.into(), key, range_end };
        told(self.auth().role_revoke_permission(self.ask(revoke)).await).map(|_| ())
    }

    pub(crate) async fn enable(&self) -> Outcome {
        told(self.auth().auth_enable(self.ask(pb::AuthEnableRequest {})).await).map(|_| ())
    }

    /// Creates `root`, and `alice` who may read and write from `a/` to `a0`, and enables
    /// authentication; returns both, authenticated.
    pub(crate) async fn secure(&self) -> (Self, Self) {
        self.user_add("root", "root-password").await.unwrap();
        self.role_add("root").await.unwrap();
        self.grant_role("root", "root").await.unwrap();
        self.user_add("alice", "alice-password").await.unwrap();
        self.role_add("role").await.unwrap();
        self.grant("role", Type::Readwrite, ("a/", "a0")).await.unwrap();
        self.grant_role("alice", "role").await.unwrap();
        self.enable().await.unwrap();
        (self.sign_in("root", "root-password").await, self.sign_in("alice", "alice-password").await)
    }
}
