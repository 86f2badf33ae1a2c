//! What a request can make the store and admission believe about other objects.

use crate::world::{Plugin, World, key, kind, widget};
use quorate_resources::{Error, Object, ObjectKey, PageRequest};
use serde_json::json;
use std::sync::Arc;

#[tokio::test]
async fn dots_and_slashes_in_a_key_reach_no_other_object() {
    let world = World::new().await;
    world.widget("a").await;
    for (namespace, name) in [("other", "../shop/a"), ("other/../shop", "a"), ("shop/.", "a")] {
        let found = world.objects.get(&kind(), &ObjectKey::namespaced(namespace, name)).await;
        assert!(found.unwrap_err().is_not_found(), "{namespace} {name}");
    }
    for name in ["..", "../other/a", "a/b"] {
        let error = world.objects.create(widget(name, json!({ "size": 1 }))).await.unwrap_err();
        assert_eq!(error.causes()[0].path, "metadata.name");
    }
    assert!(world.objects.get(&kind(), &key("a")).await.is_ok());
}

#[tokio::test]
async fn a_page_stays_in_its_namespace_wherever_it_is_told_to_begin() {
    let world = World::new().await;
    world.widget("a").await;
    let prefix = world.objects.registry().kind(&kind()).unwrap().storage_prefix();
    let found = async |namespace: &str, after: &str| {
        let mut request = PageRequest::new(kind(), Some(namespace));
        request.after = Some(format!("{prefix}{after}").into());
        world.objects.page(request).await.unwrap().items.len()
    };
    for after in ["", "shop/", "other/../shop/", "../"] {
        assert_eq!([found("other", after).await, found("zoo", after).await], [0, 0], "{after}");
        assert_eq!(found("shop", after).await, 1, "{after}");
    }
}

/// Refuses a change of labels.
fn fixed_labels(object: &mut Object, old: Option<&Object>) -> Result<(), Error> {
    match old.is_some_and(|old| old.metadata.labels != object.metadata.labels) {
        true => Err(Error::denied(object, "labels are fixed")),
        false => Ok(()),
    }
}

#[tokio::test]
async fn admission_sees_the_stored_object_without_the_update() {
    let world = World::new().await;
    let mut widget = world.widget("a").await;
    widget.metadata.labels.insert("team".to_owned(), "red".to_owned());
    let plugin = Arc::new(Plugin { each: fixed_labels, together: |_| Ok(()) });
    let error = world.objects.with_admission(plugin).update(widget).await.unwrap_err();
    assert!(error.to_string().contains("labels are fixed"), "{error}");
}
