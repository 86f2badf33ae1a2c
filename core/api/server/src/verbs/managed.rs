//! Records who owns the fields of a write other than an apply.

use crate::request::Call;
use crate::served::Served;
use quorate_resources::canonical::canonicalize;
use quorate_resources::ownership::{ManagedFields, Manager, write};
use quorate_resources::{KindInfo, Object, timestamp};
use serde_json::{Value, json};

/// Fields that the server sets after it has recorded the owners, by kind of the core group. Other defaults belong to
/// the writer.
const UNOWNED: &[(&str, &[&str])] =
    &[("Namespace", &["finalizers"]), ("Service", &["clusterIPs", "ipFamilies", "ipFamilyPolicy"])];

/// The manager of the written fields.
pub(super) fn manager(api: &Served, call: &Call, info: &KindInfo, part: &str) -> Manager {
    Manager {
        name: call.manager(),
        api_version: call.api_version(info),
        subresource: part.to_owned(),
        now: timestamp::format(api.objects(false).seams().clock.wall()),
    }
}

/// The owners of fields after `sent` has replaced `live`, or was created.
pub(super) fn owners(
    api: &Served,
    call: &Call,
    info: &KindInfo,
    part: &str,
    live: Option<&Object>,
    sent: &Object,
) -> Vec<ManagedFields> {
    let entries = match (&sent.metadata.managed_fields[..], live) {
        (_, None) => Vec::new(),
        ([], Some(live)) => live.metadata.managed_fields.clone(),
        (given, Some(_)) => given.to_vec(),
    };
    let mut after = sent.clone();
    info.normalize(&mut after);
    without_unowned(info, &mut after, sent);
    for (name, value) in &mut after.body {
        // An empty list is stored as null, but has an owner.
        if let Some(list) = sent.body.get(name).filter(|list| value.is_null() && list.is_array()) {
            value.clone_from(list);
        }
    }
    let mut before = live.cloned().unwrap_or_else(|| Object {
        api_version: sent.api_version.clone(),
        kind: sent.kind.clone(),
        ..Object::default()
    });
    match live {
        Some(_) => info.normalize(&mut before),
        // What every object of the kind has is no change.
        None => canonicalize(&mut before),
    }
    let (schemas, mut forms) = (api.schemas(), [before, after].map(without_owners));
    let mut schema = schemas.of(&info.group_kind());
    if let Some(served) =
        call.served_version.as_ref().filter(|it| it.listed && info.custom.is_none())
    {
        forms.iter_mut().for_each(|form| served.to_served(form));
        let name = schemas.versioned(&served.group, &served.version, &info.kind);
        schema = name.and_then(|name| schemas.named(name));
    }
    write(entries, &forms[0], &forms[1], schema, &manager(api, call, info, part))
}

fn without_owners(mut object: Object) -> Value {
    object.metadata.managed_fields.clear();
    json!(object)
}

fn without_unowned(info: &KindInfo, after: &mut Object, sent: &Object) {
    let found = UNOWNED.iter().find(|(kind, _)| info.group.is_empty() && info.kind == *kind);
    let (Some((_, names)), Some(Value::Object(spec))) = (found, after.body.get_mut("spec")) else {
        return;
    };
    let is_sent = |name: &str| sent.body.get("spec").is_some_and(|spec| !spec[name].is_null());
    spec.retain(|name, _| !names.contains(&name.as_str()) || is_sent(name));
}
