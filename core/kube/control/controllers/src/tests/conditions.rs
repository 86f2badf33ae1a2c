//! Conditions that others write to the status of a workload.

use crate::objects::condition;
use crate::testing::{World, find, key, workload};
use serde_json::json;

#[tokio::test]
async fn controllers_keep_the_conditions_of_others() {
    for kind in ["Deployment", "ReplicaSet", "DaemonSet", "StatefulSet"] {
        let (world, of) = (World::new().await, format!("apps/{kind}"));
        world.create(workload(kind, "web", "web:1")).await;
        let conditions = json!([{ "type": "Audited", "status": "True" }]);
        world.set_status(&of, key("web"), json!({ "conditions": conditions })).await;
        let (world, _running) = world.run_all();
        let seen = world.until("the controller writes the status", |all| {
            find(all, &of, "web").filter(|it| it.pointer("/status/observedGeneration").is_some())
        });
        assert!(condition::holding(&seen.await.body["status"], "Audited").is_some(), "{kind}");
    }
}
