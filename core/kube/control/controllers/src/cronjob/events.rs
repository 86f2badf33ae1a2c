//! Events about the jobs of a cron job, with the reasons that Kubernetes uses. Pure.

use super::desired::Jobs;
use quorate_reconcile::EventType;
use quorate_resources::Object;
use serde_json::Value;
use std::sync::Arc;

/// Type, reason and message of an event.
pub(super) type Event = (EventType, &'static str, String);

/// Events for jobs that were active in the previous status and have finished or disappeared since,
/// and for those that are being deleted. If jobs replace each other, a missing one is expected.
pub(super) fn of_jobs(
    before: &Value,
    jobs: &Jobs,
    deleted: &[Arc<Object>],
    replace: bool,
) -> Vec<Event> {
    let named = |all: &[Arc<Object>], uid: &str| {
        all.iter().any(|job| job.metadata.uid.as_ref().is_some_and(|own| own.as_str() == uid))
    };
    let active = before.get("active").and_then(Value::as_array).into_iter().flatten();
    let since = active.filter_map(|reference| {
        let (name, uid) = (reference["name"].as_str()?, reference["uid"].as_str()?);
        let saw = |how: &str| {
            let message = format!("Saw completed job: {name}, condition: {how}");
            Some((EventType::Normal, "SawCompletedJob", message))
        };
        if named(&jobs.complete, uid) {
            saw("Complete")
        } else if named(&jobs.failed, uid) {
            saw("Failed")
        } else {
            let message = format!("Active job went missing: {name}");
            let gone = !replace && !named(&jobs.active, uid);
            gone.then_some((EventType::Normal, "MissingJob", message))
        }
    });
    let deleted = deleted.iter().map(|job| {
        (EventType::Normal, "SuccessfulDelete", format!("Deleted job {}", job.metadata.name))
    });
    since.chain(deleted).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{key, with_uid};
    use serde_json::json;

    fn job(name: &str, condition: &str) -> Arc<Object> {
        let mut job = with_uid(Object::new::<quorate_kinds::Job>(key(name)), name);
        if !condition.is_empty() {
            let conditions = json!([{ "type": condition, "status": "True" }]);
            job.body.insert("status".into(), json!({ "conditions": conditions }));
        }
        Arc::new(job)
    }

    #[test]
    fn each_finished_job_gets_an_event() {
        let active = ["runs", "done", "lost", "gone"];
        let active = active.map(|name| json!({ "name": name, "uid": name }));
        let jobs = Jobs::sort(vec![
            job("runs", ""),
            job("done", "Complete"),
            job("lost", "Failed"),
            job("older", "Complete"),
        ]);
        let told = |replace| -> Vec<(&str, String)> {
            let events = of_jobs(&json!({ "active": active }), &jobs, &jobs.complete[..1], replace);
            events.into_iter().map(|(_, reason, message)| (reason, message)).collect()
        };
        let table = [
            ("SawCompletedJob", "Saw completed job: done, condition: Complete"),
            ("SawCompletedJob", "Saw completed job: lost, condition: Failed"),
            ("MissingJob", "Active job went missing: gone"),
            ("SuccessfulDelete", "Deleted job done"),
        ];
        assert_eq!(told(false), table.map(|(reason, text)| (reason, text.to_owned())));
        assert!(told(true).iter().all(|(reason, _)| *reason != "MissingJob"));
    }
}
