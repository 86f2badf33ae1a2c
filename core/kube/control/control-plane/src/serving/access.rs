//! Authentication and authorization of the API server. Administrators, users and nodes authenticate with certificates,
//! service accounts with tokens, and joining nodes with join tokens. Permissions are RBAC roles; those of a node follow
//! from its pods.

use crate::serving::Cause;
use crate::serving::keys::Keys;
use crate::serving::pod_api::ISSUER;
use crate::serving::servers::ServerAuthorizer;
use quorate_resources::Objects;
use quorate_server::access::{
    Access, AccountTokens, Authenticator, Certificates, JoinTokens, NodeAuthorizer, NodeSigner,
    Rbac,
};
use std::sync::Arc;

/// Accepts certificates signed by the cluster's authority, tokens of service accounts, join tokens, and whatever the
/// application's own authenticators accept. The built-in roles must exist already.
pub(crate) fn access(
    objects: &Objects,
    keys: &Keys,
    own: &[Arc<dyn Authenticator>],
) -> Result<Access, Cause> {
    let clock = objects.seams().clock.clone();
    let certificates = Certificates::new(keys.pki.authority.as_bytes(), clock)?;
    let accounts = AccountTokens::new(objects.clone(), keys.pki.account_key.as_bytes(), ISSUER)?;
    let rbac = Arc::new(Rbac::new(objects.clone()).without_node_roles());
    let access = Access::new()
        .with_authenticator(Arc::new(certificates))
        .with_authenticator(Arc::new(JoinTokens::new(objects.clone())));
    let access = own.iter().cloned().fold(access, Access::with_authenticator);
    Ok(access
        .with_accounts(Arc::new(accounts))
        .with_anonymous()
        .with_authorizer(Arc::new(ServerAuthorizer))
        .with_nodes(Arc::new(NodeAuthorizer::new(objects.clone())))
        .with_node_signer(NodeSigner::new(objects.clone(), keys.nodes.authority()?))
        .with_rbac(rbac))
}
