//! `autoscaling/v1` has only one metric, the CPU usage as a percentage of the requests. All others are
//! kept in annotations, so that changing an autoscaler in this version does not lose them.

use serde_json::{Map, Value, json};

const METRICS: &str = "autoscaling.alpha.kubernetes.io/metrics";
const BEHAVIOR: &str = "autoscaling.alpha.kubernetes.io/behavior";

type Fields = Map<String, Value>;

fn part<'v>(object: &'v mut Value, name: &str) -> Option<&'v mut Fields> {
    object.get_mut(name).and_then(Value::as_object_mut)
}

fn is_cpu(metric: &Value) -> bool {
    let resource = metric.get("resource");
    resource.is_some_and(|it| {
        it["name"] == "cpu"
            && it.pointer("/target/averageUtilization").is_some_and(Value::is_number)
    })
}

pub(super) fn to_stored(scaler: &mut Value) {
    let kept = |scaler: &mut Value, name: &str| {
        let annotations = scaler.pointer_mut("/metadata/annotations")?.as_object_mut()?;
        serde_json::from_str::<Value>(annotations.remove(name)?.as_str()?).ok()
    };
    let (others, behavior) = (kept(scaler, METRICS), kept(scaler, BEHAVIOR));
    let Some(spec) = part(scaler, "spec") else { return };
    let percent = spec.remove("targetCPUUtilizationPercentage").filter(|it| !it.is_null());
    let cpu = percent.map(|percent| {
        json!({ "type": "Resource", "resource": {
            "name": "cpu", "target": { "type": "Utilization", "averageUtilization": percent },
        } })
    });
    let others = others.and_then(|others| others.as_array().cloned()).unwrap_or_default();
    let metrics: Vec<Value> = cpu.into_iter().chain(others).collect();
    if !metrics.is_empty() {
        spec.insert("metrics".to_owned(), Value::Array(metrics));
    }
    if let Some(behavior) = behavior {
        spec.insert("behavior".to_owned(), behavior);
    }
}

pub(super) fn to_served(scaler: &mut Value) {
    let mut kept = Fields::new();
    if let Some(spec) = part(scaler, "spec") {
        let metrics = spec.remove("metrics").and_then(|it| it.as_array().cloned());
        let mut metrics = metrics.unwrap_or_default();
        if let Some(at) = metrics.iter().position(is_cpu) {
            let percent = metrics.remove(at)["resource"]["target"]["averageUtilization"].take();
            spec.insert("targetCPUUtilizationPercentage".to_owned(), percent);
        }
        if !metrics.is_empty() {
            kept.insert(METRICS.to_owned(), json!(Value::Array(metrics).to_string()));
        }
        if let Some(behavior) = spec.remove("behavior") {
            kept.insert(BEHAVIOR.to_owned(), json!(behavior.to_string()));
        }
    }
    if !kept.is_empty() {
        let annotations = &mut scaler["metadata"]["annotations"];
        match annotations.as_object_mut() {
            Some(fields) => fields.extend(kept),
            None => *annotations = Value::Object(kept),
        }
    }
    status_to_served(scaler);
}

fn status_to_served(scaler: &mut Value) {
    let Some(status) = part(scaler, "status") else {
        scaler["status"] = json!({ "currentReplicas": 0, "desiredReplicas": 0 });
        return;
    };
    status.remove("conditions");
    let current = status.remove("currentMetrics");
    let used = current.iter().filter_map(Value::as_array).flatten().find_map(|metric| {
        let cpu = metric.get("resource").filter(|it| it["name"] == "cpu")?;
        cpu.pointer("/current/averageUtilization").filter(|it| it.is_number()).cloned()
    });
    if let Some(used) = used {
        status.insert("currentCPUUtilizationPercentage".to_owned(), used);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_percentage_becomes_a_metric_and_back() {
        let old = json!({ "metadata": { "name": "web" },
            "spec": { "maxReplicas": 5, "targetCPUUtilizationPercentage": 70 },
            "status": { "currentReplicas": 1, "desiredReplicas": 2 } });
        let mut scaler = old.clone();
        to_stored(&mut scaler);
        let aim = scaler.pointer("/spec/metrics/0/resource/target/averageUtilization");
        assert_eq!(aim, Some(&json!(70)));
        to_served(&mut scaler);
        assert_eq!(scaler, old);
    }

    #[test]
    fn v2_fields_round_trip_through_v1() {
        let memory = json!({ "type": "Resource", "resource": {
            "name": "memory", "target": { "type": "Utilization", "averageUtilization": 60 } } });
        let cpu = json!({ "type": "Resource", "resource": {
            "name": "cpu", "target": { "type": "Utilization", "averageUtilization": 70 } } });
        let new = json!({ "metadata": { "name": "web" }, "spec": {
            "metrics": [cpu, memory], "behavior": { "scaleDown": { "selectPolicy": "Max" } } } });
        let mut scaler = new.clone();
        to_served(&mut scaler);
        assert_eq!(scaler["spec"], json!({ "targetCPUUtilizationPercentage": 70 }));
        to_stored(&mut scaler);
        assert_eq!(scaler["spec"], new["spec"]);
    }
}
