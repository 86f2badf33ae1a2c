//! Determines the action of a request from its route.

use super::{Action, ResourceAction, Target};
use crate::protocol::request::query::decode;
use crate::protocol::request::{Head, Query, Route, route, select};
use hyper::{Method, Uri};

/// The action of a request. It is derived from the route that then handles the request, so the two cannot
/// differ.
pub(crate) fn action(head: &Head, route: &Route<'_>) -> Action {
    let target = match route {
        Route::Objects(target) => of_target(target),
        Route::Review(review) => ResourceAction {
            group: review.group.clone(),
            version: "v1".to_owned(),
            resource: review.plural.clone(),
            namespace: review.namespace.clone().unwrap_or_default(),
            ..ResourceAction::default()
        },
        // For requests without stored objects, the path is enough. Unknown paths are checked as if they
        // existed.
        Route::Nothing
        | Route::Bindings(_)
        | Route::Components(_)
        | Route::Node(_)
        | Route::Proxy(_)
        | Route::Usage(_) => match of_path(&head.path) {
            Some(target) => target,
            None => return on_path(&head.method, &head.path),
        },
        _ => return on_path(&head.method, &head.path),
    };
    on_resource(&head.method, &head.query, target)
}

/// The action of a request whose user is not known. It has no route, so only the path counts.
pub(crate) fn attempted(method: &Method, uri: &Uri) -> Action {
    let query = Query::parse(uri.query().unwrap_or_default());
    match of_path(uri.path()) {
        Some(target) => on_resource(method, &query, target),
        None => on_path(method, uri.path()),
    }
}

/// The further permission that a WebSocket into a pod needs. It begins with a GET, but the permission to read must not
/// be enough to enter a pod.
pub(crate) fn entering(action: &Action) -> Option<Action> {
    let Target::Resource(target) = &action.target else { return None };
    let enters = action.verb == "get"
        && target.group.is_empty()
        && target.resource == "pods"
        && matches!(target.subresource.as_str(), "attach" | "exec" | "portforward");
    enters.then(|| Action { verb: "create".to_owned(), target: action.target.clone() })
}

fn on_resource(method: &Method, query: &Query, target: ResourceAction) -> Action {
    let (verb, name) = verb(method, query, &target);
    Action { verb, target: Target::Resource(ResourceAction { name, ..target }) }
}

fn on_path(method: &Method, path: &str) -> Action {
    let parts: Vec<String> = parts(path).collect();
    Action::path(&method.as_str().to_ascii_lowercase(), format!("/{}", parts.join("/")))
}

fn parts(path: &str) -> impl Iterator<Item = String> {
    path.split('/').filter(|part| !part.is_empty()).map(decode)
}

/// A namespace object counts as being within itself.
fn of_target(target: &route::Target<'_>) -> ResourceAction {
    let text = |text: &Option<String>| text.clone().unwrap_or_default();
    let info = target.info;
    let own = info.group.is_empty() && info.kind == "Namespace";
    ResourceAction {
        group: info.group.clone(),
        version: info.version.clone(),
        resource: info.plural.clone(),
        subresource: text(&target.subresource),
        namespace: if own { text(&target.name) } else { text(&target.namespace) },
        name: text(&target.name),
    }
}

/// The resource that a path would refer to if it existed.
fn of_path(path: &str) -> Option<ResourceAction> {
    let parts: Vec<String> = parts(path).collect();
    let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
    let (group, version, rest) = match &parts[..] {
        ["api", version, rest @ ..] => ("", *version, rest),
        ["apis", group, version, rest @ ..] => (*group, *version, rest),
        _ => return None,
    };
    let (namespace, rest) = match rest {
        ["namespaces", namespace, rest @ ..] if !rest.is_empty() => (*namespace, rest),
        [] => return None,
        rest => ("", rest),
    };
    let at = |index: usize| rest.get(index).map(|part| (*part).to_owned()).unwrap_or_default();
    Some(ResourceAction {
        group: group.to_owned(),
        version: version.to_owned(),
        resource: at(0),
        subresource: at(2),
        namespace: namespace.to_owned(),
        name: at(1),
    })
}

/// The verb, and the name of the object. A list can be restricted to one object too.
fn verb(method: &Method, query: &Query, target: &ResourceAction) -> (String, String) {
    let named = !target.name.is_empty();
    // An invalid flag is rejected later.
    let watch = query.flag("watch").unwrap_or(true);
    let verb = match *method {
        Method::GET if watch && target.subresource.is_empty() => "watch",
        Method::GET if named => "get",
        Method::GET => "list",
        Method::POST => "create",
        Method::PUT => "update",
        Method::PATCH => "patch",
        Method::DELETE if named => "delete",
        Method::DELETE => "deletecollection",
        _ => return (method.as_str().to_ascii_lowercase(), target.name.clone()),
    };
    let one = match verb {
        "list" | "watch" if !named => select::one_name(query),
        _ => None,
    };
    (verb.to_owned(), one.unwrap_or_else(|| target.name.clone()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::request::route::route;
    use hyper::Request;

    fn described(method: &str, uri: &str) -> String {
        let (head, ()) = Request::builder().method(method).uri(uri).body(()).unwrap().into_parts();
        let head = Head::parse(&head).unwrap();
        let registry = quorate_kinds::registry();
        let action = action(&head, &route(&head.path, &registry));
        match &action.target {
            Target::Resource(target) if !target.name.is_empty() => {
                format!("{action} named {}", target.name)
            }
            _ => action.to_string(),
        }
    }

    #[test]
    fn the_action_follows_from_the_route() {
        let core = "in API group \"\"";
        let cases = [
            ("GET", "/api/v1/pods", format!("list resource \"pods\" {core} at the cluster scope")),
            ("GET", "/api/v1/pods?watch=1", format!("watch resource \"pods\" {core} at the cluster scope")),
            ("GET", "/api/v1//pods?watch=0", format!("list resource \"pods\" {core} at the cluster scope")),
            (
                "GET",
                "/api/v1/namespaces/a/pods?fieldSelector=metadata.name%3Dx",
                format!("list resource \"pods\" {core} in the namespace \"a\" named x"),
            ),
            ("GET", "/api/v1/namespaces/a", format!("get resource \"namespaces\" {core} in the namespace \"a\" named a")),
            ("GET", "/api/v1/namespaces", format!("list resource \"namespaces\" {core} at the cluster scope")),
            ("PUT", "/api/v1/namespaces/a/finalize", format!("update resource \"namespaces/finalize\" {core} in the namespace \"a\" named a")),
            ("GET", "/api/v1/namespaces/a/pods/x/log", format!("get resource \"pods/log\" {core} in the namespace \"a\" named x")),
            ("GET", "/api/v1/namespaces/a/pods/x?watch=true", format!("watch resource \"pods\" {core} in the namespace \"a\" named x")),
            ("DELETE", "/api/v1/namespaces/a/pods", format!("deletecollection resource \"pods\" {core} in the namespace \"a\"")),
            ("DELETE", "/api/v1/nodes/n", format!("delete resource \"nodes\" {core} at the cluster scope named n")),
            ("PATCH", "/apis/apps/v1/namespaces/a/deployments/d/scale", "patch resource \"deployments/scale\" in API group \"apps\" in the namespace \"a\" named d".to_owned()),
            ("POST", "/apis/authorization.k8s.io/v1/namespaces/a/localsubjectaccessreviews", "create resource \"localsubjectaccessreviews\" in API group \"authorization.k8s.io\" in the namespace \"a\"".to_owned()),
            ("GET", "/apis/none/v1/namespaces/a/things/x/y", "get resource \"things/y\" in API group \"none\" in the namespace \"a\" named x".to_owned()),
            ("GET", "/apis/none/v1/namespaces/a/b/c/d/e", "get resource \"b/d\" in API group \"none\" in the namespace \"a\" named c".to_owned()),
            ("GET", "/api/v1/nodes/n/proxy/stats/summary", format!("get resource \"nodes/proxy\" {core} at the cluster scope named n")),
            ("GET", "/api", "get path \"/api\"".to_owned()),
            ("GET", "/apis/apps/v1/", "get path \"/apis/apps/v1\"".to_owned()),
            ("GET", "//healthz/%70ing", "get path \"/healthz/ping\"".to_owned()),
            ("POST", "/version", "post path \"/version\"".to_owned()),
        ];
        for (method, uri, expected) in cases {
            assert_eq!(described(method, uri), expected, "{method} {uri}");
        }
    }
}
