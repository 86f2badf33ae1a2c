//! The admission plugin of Ingresses runs where the Ingress proxy was enabled among the application's plugins.

use quorate::Component::Ingress;
use quorate::resources::{Admission, Claims, Error, Object, Objects, Operation};
use quorate::{Cluster, ClusterBuilder, async_trait};

const INGRESS: &str = "{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: web}, \
    spec: {defaultBackend: {service: {name: web, port: {number: 80}}}}}";

/// Adds an annotation to which the built-in plugin reacts.
#[derive(Debug)]
struct Restrict;

#[async_trait]
impl Admission for Restrict {
    fn name(&self) -> &'static str {
        "Restrict"
    }

    async fn admit(
        &self,
        _: &Objects,
        _: Operation,
        object: &mut Object,
        _: Option<&Object>,
    ) -> Result<Claims, Error> {
        if object.kind == "Ingress" {
            let key = "nginx.ingress.kubernetes.io/auth-url".to_owned();
            object.metadata.annotations.insert(key, "http://auth.example".to_owned());
        }
        Ok(Claims::default())
    }
}

/// Whether the built-in plugin has seen the annotation, in a cluster that was made bare afterwards.
async fn sees_annotation(builder: ClusterBuilder) -> bool {
    let cluster = builder.bare().start().await.unwrap();
    let applied = cluster.load("web.yaml", INGRESS).await.unwrap();
    cluster.shutdown().await.unwrap();
    applied[0].object.metadata.annotations.contains_key("quorate.dev/strict-annotations")
}

#[tokio::test]
async fn the_order_of_calls_is_the_order_of_admission() {
    let own_first = || Cluster::builder().admission(Restrict).enable(Ingress);
    let own_last = || Cluster::builder().enable(Ingress).admission(Restrict);
    assert!(sees_annotation(own_first()).await);
    assert!(!sees_annotation(own_last()).await);
    assert!(sees_annotation(own_last().enable(Ingress)).await);
    assert!(!sees_annotation(own_first().disable(Ingress)).await);
}
