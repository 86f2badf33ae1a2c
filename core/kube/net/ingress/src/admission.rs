//! Admission of Ingresses.

use crate::annotations::{STRICT, is_strict, restrictions};
use crate::class::class_of;
use crate::hosts::{claims, named, owner};
use crate::routes::host_patterns;
use quorate_kinds::gate::Tenant;
use quorate_kinds::{Ingress, Namespace};
use quorate_macros::async_impl;
use quorate_resources::{
    Admission, AdmissionRule, Claims, Error, Kind, Object, Objects, Operation,
};
use quorate_types::ObjectKey;
use std::collections::BTreeSet;

/// Admission plugin for the Ingresses of an [`IngressProxy`](crate::IngressProxy).
///
/// It sets the annotation `quorate.dev/strict-annotations` on an Ingress that gets an annotation by which other
/// controllers restrict access, so that it stays closed wherever that is not enforced.
/// In a confined namespace, it refuses a host of another one.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct IngressAdmission;

#[async_impl]
impl Admission for IngressAdmission {
    fn name(&self) -> &'static str {
        "IngressAdmission"
    }

    fn admission_rules(&self) -> Option<Vec<AdmissionRule<'static>>> {
        Some(vec![AdmissionRule::Create("Ingress"), AdmissionRule::Update("Ingress")])
    }

    async fn admit(
        &self,
        objects: &Objects,
        operation: Operation,
        object: &mut Object,
        old: Option<&Object>,
    ) -> Result<Claims, Error> {
        if operation == Operation::Delete
            || object.kind != "Ingress"
            || object.group_kind() != Ingress::group_kind()
        {
            return Ok(Claims::default());
        }
        // With another class, an Ingress is new to its controller.
        let same = old.filter(|old| is_same_class(old, object));
        let known: BTreeSet<&str> =
            same.filter(|old| !is_strict(old)).into_iter().flat_map(restrictions).collect();
        if restrictions(object).any(|key| !known.contains(key)) {
            object
                .metadata
                .annotations
                .entry(STRICT.to_owned())
                .or_insert_with(|| "true".to_owned());
        }
        let kept = old.filter(|old| class_of(old) == class_of(object));
        check_hosts(objects, object, kept).await?;
        Ok(Claims::default())
    }
}

/// An Ingress without a class has the default one, which may be any.
fn is_same_class(one: &Object, other: &Object) -> bool {
    class_of(one).zip(class_of(other)).is_none_or(|(one, other)| one == other)
}

/// Refuses a new host that another namespace has, or that is below the wildcard of another confined one. The wildcard
/// of an administrator is a default for all.
async fn check_hosts(
    objects: &Objects,
    object: &Object,
    old: Option<&Object>,
) -> Result<(), Error> {
    // Validation reports what cannot be decoded.
    let decode = |object: &Object| object.decode::<Ingress>().unwrap_or_default();
    let (now, before) = (decode(object), old.map(decode).unwrap_or_default());
    let added = &named(&now) - &named(&before);
    let namespace = object.metadata.namespace.as_deref().unwrap_or_default();
    if added.is_empty() || !is_confined(objects, namespace).await? {
        return Ok(());
    }
    let hosts = objects.index("ingress-hosts", &Ingress::group_kind(), claims).await?;
    let mut trusted = BTreeSet::from([namespace.to_owned()]);
    for host in added {
        let [_, wildcard, _] = host_patterns(host);
        let is_foreign = match (owner(&hosts, host, object), owner(&hosts, &wildcard, object)) {
            (Some(owner), _) => owner != namespace,
            (None, Some(owner)) => {
                trusted.insert(owner.clone()) && is_confined(objects, &owner).await?
            }
            (None, None) => false,
        };
        if is_foreign {
            let reason = format!("an Ingress of another namespace has the host {host:?}");
            return Err(Error::denied(object, reason));
        }
    }
    Ok(())
}

async fn is_confined(objects: &Objects, namespace: &str) -> Result<bool, Error> {
    let namespace = objects.get(&Namespace::group_kind(), &ObjectKey::cluster(namespace)).await?;
    Ok(Tenant::of(&namespace).is_confined())
}
