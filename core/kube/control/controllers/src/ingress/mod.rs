//! Admission of Ingresses, as in the Kubernetes API server.
//!
//! Guarantees: a new Ingress that names no class gets the default one, if there is any.

use crate::admission::{default_class, local_read};
use crate::objects::edit;
use quorate_kinds::{Ingress, IngressClass};
use quorate_macros::async_impl;
use quorate_resources::{
    Admission, AdmissionRule, Claims, Error, Kind, Object, Objects, Operation,
};
use serde_json::json;

/// The annotation of the default class.
const IS_DEFAULT: &str = "ingressclass.kubernetes.io/is-default-class";
/// The annotation that named the class before there was a field for it.
const LEGACY_CLASS_ANNOTATION: &str = "kubernetes.io/ingress.class";

/// Sets the default class of new Ingresses that name none.
#[derive(Clone, Copy, Debug, Default)]
pub struct DefaultIngressClass;

#[async_impl]
impl Admission for DefaultIngressClass {
    fn name(&self) -> &'static str {
        "DefaultIngressClass"
    }

    fn admission_rules(&self) -> Option<Vec<AdmissionRule<'static>>> {
        Some(vec![AdmissionRule::Create("Ingress")])
    }

    async fn admit(
        &self,
        objects: &Objects,
        operation: Operation,
        object: &mut Object,
        _old: Option<&Object>,
    ) -> Result<Claims, Error> {
        let named = object.pointer("/spec/ingressClassName").is_some_and(|name| !name.is_null())
            || object.metadata.annotations.contains_key(LEGACY_CLASS_ANNOTATION);
        if operation == Operation::Create && object.group_kind() == Ingress::group_kind() && !named
        {
            let classes = local_read::list(objects, IngressClass::group_kind(), None).await?;
            if let Some(name) = default_class::name(classes.iter(), IS_DEFAULT) {
                edit::set_field(object, &["spec", "ingressClassName"], json!(name));
            }
        }
        Ok(Claims::default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{SHOP, World};
    use std::sync::Arc;

    #[tokio::test]
    async fn an_ingress_without_a_class_gets_the_default_one() {
        let objects = World::new().await.objects.with_admission(Arc::new(DefaultIngressClass));
        let create = async |kind: &str, name: &str, annotation: (&str, &str), spec| {
            let object = json!({ "apiVersion": "networking.k8s.io/v1", "kind": kind, "spec": spec,
                "metadata": { "name": name, "annotations": { annotation.0: annotation.1 },
                    "namespace": (kind == "Ingress").then_some(SHOP) } });
            objects.create(Object::from_value(object).unwrap()).await.unwrap()
        };
        let class = async |name: &str, annotation, given: Option<&str>| {
            let backend = json!({ "service": { "name": "web", "port": { "number": 80 } } });
            let spec = json!({ "defaultBackend": backend, "ingressClassName": given });
            let made = create("Ingress", name, annotation, spec).await;
            made.pointer("/spec/ingressClassName").and_then(|name| name.as_str()).map(str::to_owned)
        };
        assert_eq!(class("early", ("x", ""), None).await, None);
        let spec = json!({ "controller": "x.test/ingress" });
        create("IngressClass", "main", (IS_DEFAULT, "true"), spec.clone()).await;
        create("IngressClass", "other", (IS_DEFAULT, "false"), spec).await;
        assert_eq!(class("without", ("x", ""), None).await.as_deref(), Some("main"));
        assert_eq!(class("with", ("x", ""), Some("other")).await.as_deref(), Some("other"));
        assert_eq!(class("formerly", (LEGACY_CLASS_ANNOTATION, "other"), None).await, None);
    }
}
