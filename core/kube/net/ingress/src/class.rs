//! Selects the Ingresses that this controller serves: those whose class names it.

use quorate_kinds::{IngressClass, Namespace};
use quorate_macros::async_impl;
use quorate_reconcile::{CacheChange, Context, Error, Next, Reconciler, Snapshot, Watch};
use quorate_resources::{Change, Kind, Object, Typed};
use quorate_types::ObjectKey;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The `spec.controller` of each `IngressClass` that belongs to this controller.
pub const CONTROLLER: &str = "quorate.dev/ingress";
/// The name of the class that every cluster gets.
const NAME: &str = "quorate";
/// The annotation of the default class, which Ingresses without a class use.
pub(crate) const IS_DEFAULT: &str = "ingressclass.kubernetes.io/is-default-class";
/// The annotation that named an Ingress's class before `spec.ingressClassName` existed.
pub(crate) const LEGACY_CLASS_ANNOTATION: &str = "kubernetes.io/ingress.class";

/// The class that an Ingress names.
pub(crate) fn class_of(ingress: &Object) -> Option<&str> {
    let named = ingress.pointer("/spec/ingressClassName").and_then(Value::as_str);
    named.or_else(|| ingress.metadata.annotations.get(LEGACY_CLASS_ANNOTATION).map(String::as_str))
}

/// The class that an Ingress names, if there is no such IngressClass. The one that [`DefaultClass`] creates does not
/// count.
pub(crate) fn missing_class<'a>(snapshot: &Snapshot, ingress: &'a Object) -> Option<&'a str> {
    let name = class_of(ingress).filter(|name| *name != NAME)?;
    let class = snapshot.object(&IngressClass::group_kind(), &ObjectKey::cluster(name));
    class.is_none().then_some(name)
}

/// Returns whether this controller serves an Ingress.
pub(crate) fn serves(snapshot: &Snapshot) -> impl Fn(&Object) -> bool + use<> {
    let classes = snapshot.list::<IngressClass>();
    let own = |class: &Typed<IngressClass>| {
        class.spec.as_ref().and_then(|spec| spec.controller.as_deref()) == Some(CONTROLLER)
    };
    let classes: Vec<Typed<IngressClass>> = classes.filter(own).collect();
    let names: BTreeSet<String> = classes.iter().map(|it| it.metadata().name.clone()).collect();
    let by_default = classes.iter().any(|class| is_default(&class.object));
    move |ingress| class_of(ingress).map_or(by_default, |name| names.contains(name))
}

fn is_default(class: &Object) -> bool {
    class.metadata.annotations.get(IS_DEFAULT).is_some_and(|text| text == "true")
}

/// A reconciler that creates the `IngressClass` `quorate` if there is none of that name. It becomes the default class
/// unless another class is that already. An existing class is left as it is.
#[derive(Clone, Copy, Debug, Default)]
pub struct DefaultClass;

#[async_impl]
impl Reconciler for DefaultClass {
    fn name(&self) -> &'static str {
        "ingressclass"
    }

    fn watches(&self) -> Vec<Watch> {
        // Every control plane has namespaces, so this runs at its start.
        let this = |_: &Snapshot, _: &CacheChange| vec![ObjectKey::cluster(NAME)];
        vec![
            Watch::map(Namespace::group_kind(), this),
            Watch::map(IngressClass::group_kind(), this),
        ]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let kind = IngressClass::group_kind();
        if cx.snapshot().object(&kind, key).is_none() {
            let another = cx.snapshot().objects(&kind).any(|class| is_default(&class));
            let mut class = Object::new::<IngressClass>(key.clone());
            class.metadata.annotations.insert(IS_DEFAULT.to_owned(), (!another).to_string());
            class.body.insert("spec".to_owned(), json!({ "controller": CONTROLLER }));
            cx.commit(vec![Change::Create(class)]).await?;
        }
        Ok(Next::Done)
    }
}

#[cfg(test)]
pub(crate) mod testing {
    use super::*;
    use quorate_reconcile::{Cache, Feeder};
    use std::sync::Arc;

    /// A snapshot with these objects and the default class.
    pub(crate) fn world(objects: &[Value]) -> Snapshot {
        feeder(objects).snapshot()
    }

    pub(crate) fn feeder(objects: &[Value]) -> Feeder {
        let (_cache, feeder) = Cache::builder().synced(Arc::new(quorate_kinds::registry()), []);
        let class = json!({ "apiVersion": "networking.k8s.io/v1", "kind": "IngressClass",
            "metadata": { "name": NAME, "annotations": { IS_DEFAULT: "true" } },
            "spec": { "controller": CONTROLLER } });
        for object in [&class].into_iter().chain(objects) {
            feeder.put(Object::from_value(object.clone()).unwrap());
        }
        feeder
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ingress_is_served_if_its_class_says_so() {
        let class = |name: &str, controller: &str| {
            json!({ "apiVersion": "networking.k8s.io/v1", "kind": "IngressClass",
                "metadata": { "name": name }, "spec": { "controller": controller } })
        };
        let ingress = |name: &str, class: Option<&str>, former: &str| {
            json!({ "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
                "metadata": { "name": name, "namespace": "a", "annotations": { former: "nginx" } },
                "spec": { "ingressClassName": class } })
        };
        let snapshot = testing::world(&[
            class("own", CONTROLLER),
            class("nginx", "k8s.io/ingress-nginx"),
            ingress("without", None, "x"),
            ingress("own", Some("own"), LEGACY_CLASS_ANNOTATION),
            ingress("other", Some("nginx"), "x"),
            ingress("formerly-other", None, LEGACY_CLASS_ANNOTATION),
            ingress("unknown", Some("missing"), "x"),
        ]);
        let config = crate::config::Config::read(&snapshot);
        let names: Vec<&str> = config.ingresses.parts().map(|(key, _)| key.name.as_str()).collect();
        assert_eq!(names, ["own", "without"]);
        let missing: Vec<String> = snapshot
            .objects(&quorate_kinds::Ingress::group_kind())
            .filter_map(|ingress| missing_class(&snapshot, &ingress).map(str::to_owned))
            .collect();
        assert_eq!(missing, ["missing"], "the class of another controller is not missing");
    }
}
