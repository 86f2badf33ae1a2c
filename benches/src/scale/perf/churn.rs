//! Other changes while pods are being measured.

use super::super::world::World;
use super::templates::{TOO_LARGE, Template};
use super::{CHURN, named, nodes};
use crate::{Failure, Outcome};
use quorate::json;
use quorate::resources::{DeleteOptions, Object};
use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;

/// The changes that happen beside the measured pods.
#[derive(Clone, Copy)]
pub(crate) enum Churn {
    Nothing,
    /// Creates another pod at each interval.
    Create(Template, Duration),
    /// At each interval, replaces a node without free capacity, an unschedulable pod and a Service.
    Recreate(Duration),
}

/// Runs until a write fails, and returns its error.
pub(super) async fn run(world: &World<'_>, churn: Churn) -> Failure {
    let Err(error) = match churn {
        Churn::Nothing => pending().await,
        Churn::Create(template, interval) => create(world, template, interval).await,
        Churn::Recreate(interval) => recreate(world, interval).await,
    };
    error
}

async fn create(world: &World<'_>, template: Template, interval: Duration) -> Outcome<Infallible> {
    let like = template.pod()?;
    let mut number = 0_u64;
    loop {
        world.write([named(&like, CHURN, format!("pod-{number}"))]).await?;
        world.clock().sleep(interval).await;
        number += 1;
    }
}

async fn recreate(world: &World<'_>, interval: Duration) -> Outcome<Infallible> {
    let like = TOO_LARGE.pod()?;
    let service = json!({ "apiVersion": "v1", "kind": "Service", "spec": {
        "selector": { "app": "foo" }, "ports": [{ "port": 8080 }] } });
    let service = Object::from_value(service)?;
    loop {
        let node = nodes::node("churn".to_owned(), u32::MAX, None);
        let others = [&like, &service].map(|like| named(like, CHURN, "churn".to_owned()));
        let all = [node.clone()].into_iter().chain(others.clone());
        let ids: Vec<_> = all.map(|object| (object.group_kind(), object.key())).collect();
        nodes::add(world, [node], 0).await?;
        world.write(others).await?;
        world.clock().sleep(interval).await;
        for (kind, key) in ids {
            world.cluster.objects().delete(&kind, &key, DeleteOptions::default()).await?;
        }
    }
}
