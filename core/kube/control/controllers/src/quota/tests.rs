use super::*;
use crate::testing::{
    World, config_map, manifest, pod, pod_with_resources, replica_set, report_changes,
    volume_claim, with_spec,
};

fn quota(spec: Value) -> Object {
    manifest("v1", "ResourceQuota", "small", spec)
}

fn requesting(name: &str, cpu: &str) -> Object {
    pod_with_resources(name, json!({ "requests": { "cpu": cpu } }))
}

/// A world with quotas, and their controller.
async fn world(spec: Value) -> (World, quorate_reconcile::Running) {
    let world = World::new().await.with_admission(Arc::new(Quotas));
    let running = world.start(vec![Arc::new(Usage::default())]);
    world.create(quota(spec)).await;
    world.status_when("/ResourceQuota", "small", |status| status["used"].is_object()).await;
    (world, running)
}

#[tokio::test]
async fn a_quota_rejects_excess_and_deletion_frees_it() {
    let (world, _running) =
        world(json!({ "hard": { "pods": "2", "requests.cpu": "1", "count/configmaps": "1" } }))
            .await;
    world.objects.create(requesting("a", "400m")).await.unwrap();
    let words = "exceeded quota: small, requested: requests.cpu=700m, used: requests.cpu=400m, \
                 limited: requests.cpu=1";
    world.refuses(requesting("b", "700m"), words).await;
    world.objects.create(requesting("b", "600m")).await.unwrap();
    world.refuses(requesting("c", "0"), "requested: pods=1, used: pods=2, limited: pods=2").await;
    world.refuses(pod("d", "web"), "must specify requests.cpu").await;
    world.set_pod_status("a", json!({ "phase": "Succeeded" })).await;
    let freed = |status: &Value| status["used"]["pods"] == "1";
    let status = world.status_when("/ResourceQuota", "small", freed).await;
    assert_eq!(status["used"]["requests.cpu"], "600m");
    world.objects.create(requesting("c", "400m")).await.unwrap();
    world.delete("/Pod", Some("shop"), "b").await;
    world.delete("/Pod", Some("shop"), "c").await;
    world.status_when("/ResourceQuota", "small", |status| status["used"]["pods"] == "0").await;

    world.objects.create(config_map("one")).await.unwrap();
    assert!(world.objects.create(config_map("two")).await.is_err());
}

async fn assert_limits(quota: Value, admitted: Object, refused: Object) {
    let (world, _running) = world(quota).await;
    world.objects.create(admitted).await.unwrap();
    world.refuses(refused, "exceeded quota").await;
}

#[tokio::test]
async fn huge_amounts_and_huge_pages_are_charged() {
    let storage = json!({ "hard": { "requests.storage": "5Mi" } });
    assert_limits(storage, volume_claim("a", "1e6"), volume_claim("b", "1e30")).await;
    let paged =
        pod_with_resources("b", json!({ "limits": { "cpu": "1", "hugepages-2Mi": "2Mi" } }));
    assert_limits(json!({ "hard": { "hugepages-2Mi": "0" } }), pod("a", "web"), paged).await;
}

#[tokio::test]
async fn scopes_choose_by_quality_of_service_affinity_and_attributes_class() {
    let none = |kind: &str, scope: &str| json!({ "hard": { kind: "0" }, "scopes": [scope] });
    assert_limits(none("pods", "BestEffort"), requesting("a", "1m"), requesting("b", "0")).await;

    let avoiding = |name: &str, field: &str, value: Value| {
        let (mut pod, term) = (pod(name, "web"), json!({ "topologyKey": "zone", field: value }));
        pod.body["spec"]["affinity"] = json!({ "podAntiAffinity":
            { "requiredDuringSchedulingIgnoredDuringExecution": [term] } });
        pod
    };
    for (field, value) in [("namespaces", json!(["blue"])), ("namespaceSelector", json!({}))] {
        let (own, others) =
            (avoiding("a", "labelSelector", json!({})), avoiding("b", field, value));
        assert_limits(none("pods", "CrossNamespacePodAffinity"), own, others).await;
    }

    let fast = with_spec(volume_claim("b", "1Mi"), &json!({ "volumeAttributesClassName": "fast" }));
    let quota = none("persistentvolumeclaims", "VolumeAttributesClass");
    assert_limits(quota, volume_claim("a", "1Mi"), fast).await;
}

#[tokio::test]
async fn a_pod_that_gets_a_deadline_is_charged_in_its_new_scope() {
    let (world, _running) =
        world(json!({ "hard": { "pods": "0" }, "scopes": ["Terminating"] })).await;
    let (old, mut new) = (pod("a", "web"), pod("a", "web"));
    new.body["spec"]["activeDeadlineSeconds"] = json!(60);
    let changes = [Admitted { operation: Operation::Update, object: &new, old: Some(&old) }];
    let error = Quotas.admit_all(&world.objects, &changes).await.unwrap_err().to_string();
    assert!(error.contains("exceeded quota"), "{error}");
}

#[tokio::test]
async fn a_resize_is_charged_with_the_difference() {
    let (world, _running) = world(json!({ "hard": { "requests.cpu": "1" } })).await;
    let old = world.objects.create(requesting("a", "400m")).await.unwrap();
    let resize = async |cpu: &str| {
        let (operation, object) = (Operation::Update, &requesting("a", cpu));
        let changes = [Admitted { operation, object, old: Some(&old) }];
        Quotas.admit_all(&world.objects, &changes).await
    };
    assert_eq!(resize("1").await.unwrap().len(), 1);
    assert!(resize("100m").await.unwrap().is_empty());
    let error = resize("1100m").await.unwrap_err().to_string();
    assert!(error.contains("requested: requests.cpu=700m, used: requests.cpu=400m"), "{error}");
}

#[tokio::test]
async fn concurrent_creates_never_exceed_the_quota() {
    let (world, _running) = world(json!({ "hard": { "pods": "5" } })).await;
    let create = |index: usize| {
        let objects = world.objects.clone();
        async move { objects.create(pod(&format!("p{index}"), "web")).await.is_ok() }
    };
    let mut made = 0;
    let tasks: Vec<_> = (0..12).map(|index| quorate_seams::spawn(create(index))).collect();
    for task in tasks {
        made += usize::from(task.join().await.unwrap_or(false));
    }
    let left = world.pods().await.len();
    assert_eq!((left, made), (5, 5));
    let batch = |count: usize| (0..count).map(|at| Change::Create(pod(&format!("q{at}"), "web")));
    world.delete("/Pod", Some("shop"), &world.pods().await[0].metadata.name).await;
    world.status_when("/ResourceQuota", "small", |status| status["used"]["pods"] == "4").await;
    let error = world.objects.commit(batch(2).collect()).await.unwrap_err().to_string();
    assert!(error.contains("exceeded quota"), "both count together: {error}");
    world.objects.commit(batch(1).collect()).await.unwrap();
}

#[tokio::test]
async fn usage_charged_by_admission_stays_until_the_controller_observes_it() {
    let world = World::new().await.with_admission(Arc::new(Quotas));
    let usage = Usage::default();
    let watches = usage.watches();
    let used = async || {
        let quota = world.reconcile(&usage, "/ResourceQuota", "small").await;
        quota.pointer("/status/used/pods").cloned()
    };
    let empty = world.settled().await;
    world.create(quota(json!({ "hard": { "pods": "5" } }))).await;
    let first = world.settled().await;
    report_changes(&watches, &empty, &first);
    assert_eq!(used().await, Some(json!("0")));
    world.create(pod("a", "web")).await;
    assert_eq!(used().await, Some(json!("1")), "nobody has told it");
    world.create(pod("b", "web")).await;
    world.delete("/Pod", Some("shop"), "a").await;
    report_changes(&watches, &first, &world.settled().await);
    assert_eq!(used().await, Some(json!("1")), "the other one");
}

#[tokio::test]
async fn quotas_count_each_other() {
    let (world, _running) = world(json!({ "hard": { "resourcequotas": "3" } })).await;
    let used =
        |count: &'static str| move |status: &Value| status["used"]["resourcequotas"] == count;
    world.status_when("/ResourceQuota", "small", used("1")).await;
    let mut other = quota(json!({ "hard": { "pods": "1" } }));
    other.metadata.name = "other".to_owned();
    world.create(other).await;
    world.status_when("/ResourceQuota", "small", used("2")).await;
    world.delete("/ResourceQuota", Some("shop"), "other").await;
    world.status_when("/ResourceQuota", "small", used("1")).await;
}

#[tokio::test]
async fn pod_level_resources_count_against_the_quota() {
    let (world, _running) =
        world(json!({ "hard": { "requests.cpu": "2", "limits.cpu": "4" } })).await;
    let whole = |name: &str, resources: Value| {
        with_spec(requesting(name, "100m"), &json!({ "resources": resources }))
    };
    let most = json!({ "requests": { "cpu": "1500m" }, "limits": { "cpu": "3" } });
    world.objects.create(whole("a", most)).await.unwrap();
    let more = json!({ "limits": { "cpu": "2" } });
    let words = "requested: limits.cpu=2, used: limits.cpu=3, limited: limits.cpu=4";
    world.refuses(whole("b", more), words).await;
    world.objects.create(whole("c", json!({ "limits": { "cpu": "1" } }))).await.unwrap();
    let used =
        |status: &Value| status["used"] == json!({ "requests.cpu": "1600m", "limits.cpu": "4" });
    world.status_when("/ResourceQuota", "small", used).await;
}

#[tokio::test]
async fn an_init_container_counts_together_with_earlier_sidecars() {
    let (world, _running) = world(json!({ "hard": { "requests.cpu": "4" } })).await;
    let sidecar = json!({ "name": "log", "image": "log:1", "restartPolicy": "Always",
        "resources": { "requests": { "cpu": "1" } } });
    let first = json!({ "name": "first", "image": "first:1",
        "resources": { "requests": { "cpu": "4" } } });
    let starting = |name: &str, order: [&Value; 2]| {
        with_spec(requesting(name, "1"), &json!({ "initContainers": order }))
    };
    world.refuses(starting("a", [&sidecar, &first]), "requested: requests.cpu=5").await;
    world.objects.create(starting("b", [&first, &sidecar])).await.unwrap();
}

#[tokio::test]
async fn a_scope_selects_the_pods_that_count() {
    let (world, _running) =
        world(json!({ "hard": { "pods": "1" }, "scopes": ["BestEffort"] })).await;
    world.objects.create(requesting("a", "1")).await.unwrap();
    world.objects.create(pod("b", "web")).await.unwrap();
    assert!(world.objects.create(pod("c", "web")).await.is_err(), "it requests nothing");
    world.objects.create(requesting("d", "1")).await.unwrap();
}

#[tokio::test]
async fn a_replica_set_over_quota_reports_it_and_recovers() {
    let (world, _running) = World::new().await.with_admission(Arc::new(Quotas)).run_all();
    world.create(quota(json!({ "hard": { "pods": "1" } }))).await;
    world.status_when("/ResourceQuota", "small", |status| status["used"].is_object()).await;
    world.create(replica_set("web", 2)).await;
    world.pods_when("one may be", |pods| pods.len() == 1).await;
    world.event("FailedCreate").await;
    world.set_spec("/ResourceQuota", "small", &["hard", "pods"], json!("3")).await;
    world.pass(std::time::Duration::from_secs(40)).await;
    world.pods_when("both are made", |pods| pods.len() == 2).await;
}

#[tokio::test]
async fn each_container_has_to_name_what_a_quota_limits() {
    let (world, _running) = world(json!({ "hard": { "requests.cpu": "1" } })).await;
    let mut pod = requesting("a", "100m");
    pod.body["spec"]["initContainers"] = json!([{ "name": "free", "image": "web" }]);
    world.refuses(pod, "must specify requests.cpu").await;
}

#[tokio::test]
async fn a_lowered_amount_counts_only_once_the_node_has_applied_it() {
    let (world, _running) = world(json!({ "hard": { "requests.cpu": "1" } })).await;
    world.create(requesting("a", "100m")).await;
    for actual in ["900m", "100m"] {
        let container = json!({
            "name": "main", "image": "web", "imageID": "", "ready": true, "restartCount": 0,
            "resources": { "requests": { "cpu": actual } },
        });
        let status = json!({ "phase": "Running", "containerStatuses": [container] });
        world.set_pod_status("a", status).await;
        let is_used = |status: &Value| status["used"]["requests.cpu"] == actual;
        world.status_when("/ResourceQuota", "small", is_used).await;
    }
}

/// Counts transactions, and lets other writers run between reading a quota and writing it.
#[derive(Debug, Default)]
struct Interleaved(AtomicI64);

#[async_impl]
impl Admission for Interleaved {
    fn name(&self) -> &'static str {
        "Interleaved"
    }

    async fn admit(
        &self,
        _objects: &Objects,
        _operation: Operation,
        _object: &mut Object,
        _old: Option<&Object>,
    ) -> Result<Claims, quorate_resources::Error> {
        Ok(Claims::default())
    }

    async fn admit_all(
        &self,
        _objects: &Objects,
        _changes: &[Admitted<'_>],
    ) -> Result<Vec<Change>, quorate_resources::Error> {
        self.0.fetch_add(1, Ordering::Relaxed);
        tokio::task::yield_now().await;
        Ok(Vec::new())
    }
}

#[tokio::test]
async fn writers_under_a_quota_need_few_attempts_however_many_they_are() {
    for writers in [3, 30] {
        let (world, _running) = world(json!({ "hard": { "count/configmaps": "100" } })).await;
        let attempts = Arc::new(Interleaved::default());
        let objects = world.objects.clone().with_built_in_admission(attempts.clone());
        let create = |at: i64| {
            let objects = objects.clone();
            quorate_seams::spawn(async move { objects.create(config_map(&format!("m{at}"))).await })
        };
        let tasks: Vec<_> = (0..writers).map(create).collect();
        for task in tasks {
            task.join().await.unwrap().unwrap();
        }
        let attempts = attempts.0.load(Ordering::Relaxed);
        assert!(writers < attempts && attempts <= 3 * writers, "{attempts} for {writers}");
    }
}
