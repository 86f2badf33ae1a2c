//! The admission plugin of Ingresses runs where `ingress` was called among the application's plugins.

use quorate::ingress_proxy::IngressOptions;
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
    let applied = cluster.apply("web.yaml", INGRESS).await.unwrap();
    cluster.shutdown().await.unwrap();
    applied[0].object.metadata.annotations.contains_key("quorate.dev/strict-annotations")
}

#[tokio::test]
async fn the_order_of_calls_is_the_order_of_admission() {
    let options = || Some(IngressOptions::default());
    let own_first = || Cluster::builder().admission(Restrict).ingress(options());
    let own_last = || Cluster::builder().ingress(options()).admission(Restrict);
    assert!(sees_annotation(own_first()).await);
    assert!(!sees_annotation(own_last()).await);
    assert!(sees_annotation(own_last().ingress(options())).await);
    assert!(!sees_annotation(own_first().ingress(None)).await);
}
