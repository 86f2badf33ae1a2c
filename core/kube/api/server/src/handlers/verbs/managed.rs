//! Records who owns the fields of a write other than an apply.

use super::change::is_pod;
use super::{Context, approval};
use quorate_resources::canonical::canonicalize;
use quorate_resources::ownership::{Manager, write_owned};
use quorate_resources::{KindInfo, Object, timestamp};
use serde_json::{Map, Value};

/// Fields of the spec that Kubernetes sets or drops only after it has recorded the owners, by kind. Other defaults
/// belong to the writer.
const OWNED_AS_SENT: &[(&str, &[&str])] = &[
    ("Lease", &["preferredHolder", "strategy"]),
    ("Namespace", &["finalizers"]),
    ("PersistentVolumeClaim", &["dataSource", "dataSourceRef"]),
    ("Service", &["clusterIPs", "ipFamilies", "ipFamilyPolicy"]),
];

/// The manager of the written fields.
pub(super) fn manager(cx: &Context<'_>, part: &str) -> Manager {
    Manager {
        name: cx.call.manager(),
        api_version: cx.call.api_version(cx.target.info),
        subresource: part.to_owned(),
        now: timestamp::format(cx.api.objects(false).seams().clock.wall()),
    }
}

/// Sets the owners of fields in an object that replaces `live`, or is created.
pub(super) fn record(cx: &Context<'_>, part: &str, live: Option<&Object>, sent: &mut Object) {
    let info = cx.kind();
    let entries = match (std::mem::take(&mut sent.metadata.managed_fields), live) {
        (_, None) => Vec::new(),
        (given, Some(live)) if given.is_empty() => live.metadata.managed_fields.clone(),
        (given, Some(_)) => given,
    };
    // The defaults in the spec of an existing pod depend on nothing else, so an unchanged one changes no owner.
    let skips_spec =
        live.is_some_and(|live| is_pod(live) && live.body.get("spec") == sent.body.get("spec"));
    let normalized = |object: &Object| {
        if skips_spec && part.is_empty() {
            // Neither does its status, and its metadata has no defaults.
            return object.with_body(Map::new());
        }
        let body = object.body.iter().filter(|(name, _)| !(skips_spec && *name == "spec"));
        let mut copy =
            object.with_body(body.map(|(name, it)| (name.clone(), it.clone())).collect());
        info.normalize(&mut copy);
        if skips_spec {
            copy.body.remove("spec");
        }
        copy
    };
    let mut after = normalized(sent);
    as_sent(info, &mut after, sent);
    if info.is_built_in() {
        restore_dropped(&mut after.body, &sent.body);
    }
    let mut before = live.map_or_else(|| blank(sent), normalized);
    if approval::is_request(info) {
        // Nobody can change its spec, so nobody owns it.
        before.body.remove("spec");
        after.body.remove("spec");
    }
    let mut forms = [before, after].map(Object::into_value);
    let mut schema = cx.api.schema(info);
    if let Some(served) =
        cx.call.served_version.as_ref().filter(|it| it.listed && info.custom.is_none())
    {
        forms.iter_mut().for_each(|form| served.to_served(form));
        let schemas = cx.api.schemas();
        let name = schemas.versioned(&served.group, &served.version, &info.kind);
        schema = name.and_then(|name| schemas.named(name));
    }
    sent.metadata.managed_fields = write_owned(entries, forms, schema, &manager(cx, part));
}

/// What every object of a kind has, which is no change.
fn blank(of: &Object) -> Object {
    let mut blank =
        Object { api_version: of.api_version.clone(), kind: of.kind.clone(), ..Object::default() };
    canonicalize(&mut blank);
    blank
}

fn as_sent(info: &KindInfo, after: &mut Object, sent: &Object) {
    let found = OWNED_AS_SENT.iter().find(|(kind, _)| info.is_built_in() && info.kind == *kind);
    let (Some((_, names)), Some(Value::Object(spec))) = (found, after.body.get_mut("spec")) else {
        return;
    };
    for name in *names {
        let given = sent.body.get("spec").and_then(|spec| spec.get(*name));
        spec.insert((*name).to_owned(), given.cloned().unwrap_or_default());
    }
    // This removes those that were not sent.
    canonicalize(after);
}

/// An empty list that is stored as null has an owner all the same.
fn restore_dropped(after: &mut Map<String, Value>, sent: &Map<String, Value>) {
    for (name, value) in after {
        match (value, sent.get(name)) {
            (Value::Object(after), Some(Value::Object(sent))) => restore_dropped(after, sent),
            (value, Some(list)) if value.is_null() && list.is_array() => value.clone_from(list),
            _ => {}
        }
    }
}
