//! User impersonation by request headers.
//!
//! The verb `impersonate` allows all that the other user may do. Constrained impersonation needs two permissions:
//! `impersonate:MODE` for the user, and `impersonate-on:MODE:VERB` for the request.

use super::accounts::associated_node;
use super::node::NODES;
use super::{Action, Caller, User};
use crate::protocol::request::query::decode;
use crate::protocol::response::Failure;
use hyper::HeaderMap;
use quorate_types::name;

const USER: &str = "impersonate-user";
const GROUP: &str = "impersonate-group";
const UID: &str = "impersonate-uid";
const EXTRA: &str = "impersonate-extra-";
/// How the user name of a node begins.
const NODE: &str = "system:node:";
/// The API group of the resources `uids` and `userextras`, and of all those of constrained impersonation.
const AUTHENTICATION: &str = "authentication.k8s.io";

/// The caller as the user in the request's headers, if it may impersonate that user in this request, and the
/// permissions that this has needed.
pub(crate) async fn impersonated(
    caller: Caller,
    headers: &HeaderMap,
    request: &Action,
) -> Result<(Caller, Vec<Action>), Failure> {
    let Some(mut wanted) = wanted(headers)? else { return Ok((caller, Vec::new())) };
    let actions = Box::pin(permissions(&caller, &mut wanted, request)).await?;
    complete(&mut wanted);
    tracing::debug!(user = caller.user.name, as_user = wanted.name, "impersonating a user");
    Ok((Caller { user: wanted.into(), original: Some(caller.user), ..caller }, actions))
}

/// The permissions by which the caller may impersonate a user. A refusal names what the unconstrained form lacks.
async fn permissions(
    caller: &Caller,
    wanted: &mut User,
    request: &Action,
) -> Result<Vec<Action>, Failure> {
    let unconstrained = actions(wanted, "impersonate", "");
    let refusal = match may_all(caller, &unconstrained).await {
        Ok(()) => return Ok(unconstrained),
        Err(refusal @ Failure::Forbidden { .. }) => refusal,
        Err(failure) => return Err(failure),
    };
    for (mode, mut needed) in constrained_modes(&caller.user, wanted) {
        let verb = format!("impersonate-on:{mode}:{}", request.verb);
        needed.push(Action { verb, target: request.target.clone() });
        match may_all(caller, &needed).await {
            Ok(()) => {
                if wanted.name.starts_with(NODE) {
                    wanted.groups.push(NODES.to_owned());
                }
                return Ok(needed);
            }
            Err(Failure::Forbidden { .. }) => {}
            Err(failure) => return Err(failure),
        }
    }
    Err(refusal)
}

async fn may_all(caller: &Caller, actions: &[Action]) -> Result<(), Failure> {
    for action in actions {
        caller.may(action).await?;
    }
    Ok(())
}

/// The constrained modes in which `own` can ask to be this user, each with the permissions for that identity.
fn constrained_modes(own: &User, user: &User) -> Vec<(&'static str, Vec<Action>)> {
    let is_only_name = user.uid.is_empty() && user.groups.is_empty() && user.extra.is_empty();
    let mut modes = Vec::new();
    if let Some(node) = user.name.strip_prefix(NODE) {
        if !is_only_name || name::check_dns_subdomain(node).is_err() {
            return modes;
        }
        let nodes = |verb: &str| Action::resource(verb, AUTHENTICATION, "nodes");
        if associated_node(own) == Some(node) {
            modes.push(("associated-node", vec![nodes("impersonate:associated-node").on("*")]));
        }
        modes.push(("arbitrary-node", vec![nodes("impersonate:arbitrary-node").on(node)]));
    } else if user.as_service_account().is_some() {
        if is_only_name {
            let needed = actions(user, "impersonate:serviceaccount", AUTHENTICATION);
            modes.push(("serviceaccount", needed));
        }
    } else if is_ordinary(user) {
        modes.push(("user-info", actions(user, "impersonate:user-info", AUTHENTICATION)));
    }
    modes
}

/// Whether constrained impersonation can give a user these groups and extras. Roles cannot name an empty value.
fn is_ordinary(user: &User) -> bool {
    let is_key = |key: &String| {
        let (domain, path) = key.split_once('/').unwrap_or_default();
        name::check_dns_subdomain(domain).is_ok() && !path.is_empty() && *key == key.to_lowercase()
    };
    !user.is_master()
        && !user.groups.iter().chain(user.extra.values().flatten()).any(String::is_empty)
        && user.extra.keys().all(is_key)
}

/// The user in the headers.
fn wanted(headers: &HeaderMap) -> Result<Option<User>, Failure> {
    let mut user = User::default();
    let mut any = false;
    for (name, value) in headers {
        let name = name.as_str();
        if !name.starts_with("impersonate-") {
            continue;
        }
        let text = value.to_str().map(str::to_owned);
        let text = text.map_err(|_| Failure::bad(format!("header {name} is not valid text")))?;
        any = true;
        match (name, name.strip_prefix(EXTRA)) {
            (USER, _) => user.name = text,
            (GROUP, _) => user.groups.push(text),
            (UID, _) => user.uid = text,
            (_, Some(key)) => user.extra.entry(decode(key)).or_default().push(text),
            _ => return Err(Failure::bad(format!("unknown header {name}"))),
        }
    }
    if any && user.name.is_empty() {
        return Err(Failure::bad(
            "impersonating groups, uid or extra requires the header Impersonate-User",
        ));
    }
    Ok(any.then_some(user))
}

/// The actions that have to be allowed to impersonate a user. `api_group` is that of users, groups and service accounts.
fn actions(user: &User, verb: &str, api_group: &str) -> Vec<Action> {
    let action = |group: &str, resource: &str| Action::resource(verb, group, resource);
    let own = match user.as_service_account() {
        Some((namespace, name)) => {
            action(api_group, "serviceaccounts").in_namespace(namespace).on(name)
        }
        None => action(api_group, "users").on(&user.name),
    };
    let groups = user.groups.iter().map(|group| action(api_group, "groups").on(group));
    let uid = Some(&user.uid).filter(|uid| !uid.is_empty());
    let uid = uid.map(|uid| action(AUTHENTICATION, "uids").on(uid));
    let extra = user.extra.iter().flat_map(|(key, values)| {
        values.iter().map(move |value| action(AUTHENTICATION, "userextras").part(key).on(value))
    });
    std::iter::once(own).chain(groups).chain(uid).chain(extra).collect()
}

/// Adds the groups that such a user always has.
fn complete(user: &mut User) {
    if let Some((namespace, name)) = user.as_service_account()
        && user.groups.is_empty()
    {
        user.groups = User::service_account(namespace, name).groups;
    }
    user.authenticated();
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
        pairs.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect()
    }

    #[test]
    fn every_part_of_another_user_must_be_allowed() {
        let headers = headers(&[
            ("impersonate-user", "bob"),
            ("impersonate-group", "dev"),
            ("impersonate-group", "ops"),
            ("impersonate-uid", "7"),
            ("impersonate-extra-example.com%2fteam", "a"),
        ]);
        let mut user = wanted(&headers).unwrap().unwrap();
        let checked: Vec<String> =
            actions(&user, "impersonate", "").iter().map(ToString::to_string).collect();
        let expected = [
            ("users", ""),
            ("groups", ""),
            ("groups", ""),
            ("uids", AUTHENTICATION),
            ("userextras/example.com/team", AUTHENTICATION),
        ];
        let expected = expected.map(|(resource, group)| {
            format!("impersonate resource {resource:?} in API group {group:?} at the cluster scope")
        });
        assert_eq!(checked, expected);
        complete(&mut user);
        assert_eq!(user.groups, ["dev", "ops", "system:authenticated"]);
    }

    #[test]
    fn a_service_account_is_one_and_brings_its_groups() {
        let mut user = wanted(&headers(&[(USER, "system:serviceaccount:a:b")])).unwrap().unwrap();
        let expected = Action::resource("impersonate", "", "serviceaccounts");
        assert_eq!(actions(&user, "impersonate", ""), [expected.in_namespace("a").on("b")]);
        complete(&mut user);
        let groups = ["system:serviceaccounts", "system:serviceaccounts:a", "system:authenticated"];
        assert_eq!(user.groups, groups);
        let mut nobody = User::new("system:anonymous");
        complete(&mut nobody);
        assert_eq!(nobody.groups, ["system:unauthenticated"]);
    }

    #[test]
    fn the_constrained_modes_follow_from_the_user() {
        let mut agent = User::service_account("a", "agent");
        agent
            .extra
            .insert("authentication.kubernetes.io/node-name".to_owned(), vec!["n".to_owned()]);
        let with_extra = |key: &str, value: &str| {
            let extra = [(key.to_owned(), vec![value.to_owned()])].into();
            User { extra, ..User::new("bob") }
        };
        for (user, expected) in [
            (User::new("system:node:n"), "associated-node arbitrary-node"),
            (User::new("system:node:m"), "arbitrary-node"),
            (User::new("system:node:n").with_group("dev"), ""),
            (User::new("system:serviceaccount:a:b"), "serviceaccount"),
            (User::new("system:serviceaccount:a:b").with_group("dev"), ""),
            (User::new("bob").with_group("dev"), "user-info"),
            (User::new("bob").with_group("system:masters"), ""),
            (User::new("bob").with_group(""), ""),
            (with_extra("example.com/team", "a"), "user-info"),
            (with_extra("example.com/team", ""), ""),
            (with_extra("team", "a"), ""),
        ] {
            let modes: Vec<&str> = constrained_modes(&agent, &user).iter().map(|it| it.0).collect();
            assert_eq!(modes.join(" "), expected, "{user:?}");
        }
    }

    #[test]
    fn groups_without_a_user_and_unknown_headers_are_refused() {
        assert!(wanted(&headers(&[])).unwrap().is_none());
        assert!(wanted(&headers(&[("impersonate-group", "system:masters")])).is_err());
        assert!(wanted(&headers(&[(USER, "a"), ("impersonate-power", "all")])).is_err());
    }
}
