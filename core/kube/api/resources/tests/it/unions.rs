//! Enums with data, applied by several writers.

use crate::releases::Release;
use quorate_macros::{Kind, Schema};
use quorate_resources::{ApplyOptions, Error, KindInfo, Metadata};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

#[derive(Clone, Debug, Serialize, Deserialize, Kind)]
#[kind(group = "test.example", version = "v1", cluster_scoped)]
struct Build {
    metadata: Metadata,
    spec: Spec,
}

#[derive(Clone, Debug, Serialize, Deserialize, Schema)]
struct Spec {
    external: Option<External>,
    internal: Option<Internal>,
    adjacent: Option<Adjacent>,
    untagged: Option<Untagged>,
}

macro_rules! sources {
    ($($(#[$serde:meta])? $name:ident;)*) => { $(
        #[derive(Clone, Debug, Serialize, Deserialize, Schema)]
        $(#[$serde])?
        enum $name {
            Git { url: String, path: Option<String> },
            Bucket { name: String, path: Option<String> },
            Nothing,
        }
    )* };
}

sources! {
    External;
    #[serde(tag = "type")] Internal;
    #[serde(tag = "type", content = "from")] Adjacent;
    #[serde(untagged)] Untagged;
}

/// A spec with one source, in the representation of that field.
fn spec(field: &str, variant: &str, mut content: Value) -> Value {
    let source = match field {
        "external" => json!({ variant: content }),
        "adjacent" => json!({ "type": variant, "from": content }),
        "internal" => {
            content["type"] = json!(variant);
            content
        }
        _ => content,
    };
    json!({ field: source })
}

async fn apply(release: &Release, options: ApplyOptions, spec: &Value) -> Result<(), Error> {
    let manifest = release.manifest("a", spec.clone());
    release.objects.server_side_apply(manifest, &options).await.map(drop)
}

#[tokio::test]
async fn another_variant_conflicts_and_then_replaces_by_force() {
    let fields = ["external", "internal", "adjacent", "untagged"];
    let buckets = fields.map(|field| (field, spec(field, "Bucket", json!({ "name": "b" }))));
    for (field, other) in
        buckets.into_iter().chain([("external", json!({ "external": "Nothing" }))])
    {
        let release = Release::first(KindInfo::of::<Build>());
        let git = spec(field, "Git", json!({ "url": "u", "path": "p" }));
        apply(&release, ApplyOptions::new("user"), &git).await.unwrap();
        let refused = apply(&release, ApplyOptions::new("own"), &other).await;
        assert!(matches!(refused, Err(Error::FieldConflict { .. })), "{field}: {refused:?}");
        apply(&release, ApplyOptions::new("own").force(), &other).await.unwrap();
        assert_eq!(release.spec().await, other);
        // The variant has one owner now, who needs no force.
        apply(&release, ApplyOptions::new("own"), &git).await.unwrap();
        assert_eq!(release.spec().await, git);
    }
}

#[tokio::test]
async fn writers_share_the_fields_of_one_variant() {
    for field in ["external", "internal", "adjacent"] {
        let release = Release::first(KindInfo::of::<Build>());
        for (writer, content) in [("user", json!({ "url": "u" })), ("own", json!({ "path": "p" }))]
        {
            apply(&release, ApplyOptions::new(writer), &spec(field, "Git", content)).await.unwrap();
        }
        assert_eq!(release.spec().await, spec(field, "Git", json!({ "url": "u", "path": "p" })));
    }
}
