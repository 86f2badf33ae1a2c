//! Failures while images are pulled and containers are created.

use super::fake::Injection;
use super::support::{Node, spec};
use crate::engine::{Container, EngineError};
use crate::options::DockerOptions;
use crate::{container_config, names};
use quorate_executor::{Error, Executor, Login, Observed, Pull, PullPolicy};

fn login(registry: &str, user: &str) -> Login {
    Login { registry: registry.to_owned(), user: user.to_owned(), password: "secret".to_owned() }
}

#[tokio::test]
async fn create_recovers_from_a_lost_response() {
    let node = Node::new().await;
    node.engine.inject("create", Injection::LostAfter);
    node.executor.create_task(&node.spec).await.unwrap();
    assert_eq!(node.observe().await, Observed::Created);
    assert_eq!(node.engine.count("create"), 1);
}

#[tokio::test]
async fn a_lost_create_request_is_a_transient_error() {
    let node = Node::new().await;
    node.engine.inject("create", Injection::LostBefore);
    let error = node.executor.create_task(&node.spec).await.unwrap_err();
    assert!(matches!(error, Error::Unreachable { .. }) && error.is_transient(), "{error}");
    node.executor.create_task(&node.spec).await.unwrap();
    assert_eq!(node.engine.count("create"), 1);
}

#[tokio::test]
async fn a_request_that_is_carried_out_twice_makes_one_container() {
    let node = Node::new().await;
    node.engine.inject("create", Injection::Twice);
    node.executor.create_task(&node.spec).await.unwrap();
    assert_eq!(node.engine.world().containers.len(), 1);
}

#[tokio::test]
async fn a_name_that_is_taken_by_the_task_itself_is_as_good_as_created() {
    let node = Node::new().await;
    let options = DockerOptions::new("node-1", "/");
    let container_config = container_config::of(&node.spec, &options).unwrap();
    // An earlier call was abandoned but is still in progress: the name is taken, the container not
    // yet visible.
    node.engine.world().reserved.insert(node.name.clone(), (4, container_config));
    node.executor.create_task(&node.spec).await.unwrap();
    assert_eq!(node.observe().await, Observed::Created);
}

#[tokio::test]
async fn a_name_that_is_taken_by_another_container_is_an_error_that_names_it() {
    let node = Node::new().await;
    let foreign = Container { id: "foreign".to_owned(), ..Container::default() };
    node.engine.world().containers.insert(node.name.clone(), foreign.clone());
    let error = node.executor.create_task(&node.spec).await.unwrap_err();
    assert!(matches!(error, Error::Invalid { field: "name", .. }), "{error}");
    assert!(error.to_string().contains(&format!("{} (foreign)", node.name)), "{error}");
    // It belongs to somebody else: the executor must not observe, stop or remove it.
    assert_eq!(node.observe().await, Observed::Absent);
    node.executor.stop(&node.spec.id, quorate_executor::Stop::Kill).await.unwrap();
    node.executor.remove(&node.spec.id).await.unwrap();
    assert_eq!(node.engine.world().containers.get(&node.name), Some(&foreign));
}

#[tokio::test]
async fn an_image_that_has_gone_since_it_was_prepared_is_prepared_again_once() {
    let node = Node::new().await;
    node.executor.pull("probe:1", &Pull::default()).await.unwrap();
    node.engine.world().images.clear();
    node.engine.world().registry.insert("probe:1".to_owned());
    node.executor.create_task(&node.spec).await.unwrap();
    assert_eq!(node.engine.count("pull"), 1);
    // If the registry does not have the image either, this is a definite answer.
    node.engine.world().images.clear();
    node.engine.world().registry.clear();
    let error = node.executor.create_task(&spec("other")).await.unwrap_err();
    assert!(matches!(error, Error::Artifact { .. }) && !error.is_transient(), "{error}");
}

#[tokio::test]
async fn a_registry_that_is_not_reached_is_no_missing_image() {
    let node = Node::new().await;
    node.engine.fail("pull", EngineError::Failed, "dial tcp: timeout");
    let error = node.executor.pull("other:1", &Pull::default()).await.unwrap_err();
    assert!(error.is_transient(), "{error}");
    assert_eq!(error.to_string(), "image \"other:1\" cannot be pulled: dial tcp: timeout");
    let error = node.executor.pull("other:1", &Pull::default()).await.unwrap_err();
    assert!(matches!(error, Error::Artifact { .. }), "{error}");
}

#[tokio::test]
async fn policies_say_when_an_image_is_pulled() {
    for (policy, had, pulls) in [
        (PullPolicy::Always, true, 1),
        (PullPolicy::IfMissing, true, 0),
        (PullPolicy::IfMissing, false, 1),
        (PullPolicy::Never, true, 0),
        (PullPolicy::Never, false, 0),
    ] {
        let node = Node::new().await;
        node.engine.world().registry.insert("other:1".to_owned());
        if had {
            node.engine.world().images.insert("other:1".to_owned());
        }
        let pulled = node.executor.pull("other:1", &Pull { policy, logins: Vec::new() }).await;
        assert_eq!(pulled.is_ok(), had || policy != PullPolicy::Never, "{policy:?} {had}");
        assert_eq!(node.engine.count("pull"), pulls, "{policy:?} {had}");
    }
}

#[tokio::test]
async fn a_pull_uses_the_pods_policy_and_credentials() {
    let node = Node::with(|options| options.pull = PullPolicy::IfMissing).await;
    node.engine.world().registry.insert("host:5000/web:1".to_owned());

    let logins = vec![login("docker.io", "one"), login("host:5000", "two")];
    let always = Pull { policy: PullPolicy::Always, logins };
    for _ in 0..2 {
        node.executor.pull("host:5000/web:1", &always).await.unwrap();
    }
    let pulls = ["pull host:5000/web:1 as two", "pull host:5000/web:1 as two"];
    assert_eq!(node.engine.calls("pull"), pulls);
    let never = Pull { policy: PullPolicy::Never, ..always };
    let refused = node.executor.pull("other:1", &never).await.unwrap_err();
    assert!(matches!(refused, Error::Artifact { .. }), "{refused}");
}

#[tokio::test]
async fn of_several_logins_for_a_registry_each_is_tried() {
    let node = Node::new().await;
    node.engine.world().registry.insert("host:5000/b/web:1".to_owned());

    let logins = vec![login("host:5000", "one"), login("host:5000/b", "two")];
    node.engine.fail("pull", EngineError::Missing, "access denied");
    let how = Pull { logins, ..Pull::default() };
    node.executor.pull("host:5000/b/web:1", &how).await.unwrap();
    assert!(node.engine.world().done.contains(&"pull host:5000/b/web:1 as two".to_owned()));
}

#[tokio::test]
async fn concurrent_pulls_of_an_image_are_deduplicated() {
    let node = Node::new().await;
    node.engine.world().registry.insert("other:1".to_owned());
    let pull = async || node.executor.pull("other:1", &Pull::default()).await;
    let both = tokio::join!(pull(), pull());
    assert!(both.0.is_ok() && both.1.is_ok(), "{both:?}");
    assert_eq!(node.engine.count("pull"), 1);
}

#[tokio::test]
async fn image_archives_are_loaded() {
    let node = Node::new().await;
    node.executor.load("archived:1".into()).await.unwrap();
    assert!(node.engine.world().images.contains("archived:1"));
    node.engine.fail("load", EngineError::Refused, "not a tar");
    let error = node.executor.load("nonsense".into()).await.unwrap_err();
    assert!(matches!(error, Error::Artifact { .. }), "{error}");
    node.engine.inject("load", Injection::LostBefore);
    assert!(node.executor.load("archived:2".into()).await.unwrap_err().is_transient());
}

#[test]
fn names_differ_for_every_task() {
    let (one, mut two) = (spec("web").id, spec("web").id);
    two.attempt = 1;
    assert_ne!(names::container(&one), names::container(&two));
}

#[tokio::test]
async fn image_gc_removes_only_images_that_this_node_pulled() {
    let node = Node::with(|options| options.image_bytes = 2000).await;
    let images = ["a:1", "b:1", "c:1"];
    node.engine.world().registry.extend(images.map(str::to_owned));
    for image in images {
        node.executor.pull(image, &Pull::default()).await.unwrap();
    }
    let left: Vec<String> = node.engine.world().images.iter().cloned().collect();
    assert_eq!(left, ["b:1", "c:1", "probe:1"]);
    // The engine refuses to remove an image that a container uses: another one has to go.
    node.engine.fail("remove_image", EngineError::Conflict, "in use");
    node.executor.pull("a:1", &Pull::default()).await.unwrap();
    let left: Vec<String> = node.engine.world().images.iter().cloned().collect();
    assert_eq!(left, ["a:1", "b:1", "probe:1"]);
}

#[tokio::test]
async fn run_as_non_root_rejects_images_that_may_run_as_root() {
    let node = Node::new().await;
    let mut spec = node.spec.clone();
    spec.security.non_root = true;
    for (user, allowed) in [("", false), ("0:0", false), ("nobody", false), ("65534", true)] {
        node.engine.world().user = user.to_owned();
        assert_eq!(node.executor.create_task(&spec).await.is_ok(), allowed, "{user:?}");
    }
    spec.security.user = Some(0);
    let error = node.executor.create_task(&spec).await.unwrap_err().to_string();
    assert!(error.contains("set runAsUser"), "{error}");
}

#[tokio::test]
async fn a_public_image_is_pulled_despite_an_expired_login_and_without_one_for_another_path() {
    let node = Node::new().await;
    node.engine.world().registry.insert("host:5000/b/web:1".to_owned());
    node.engine.fail("pull", EngineError::Failed, "expired");
    let logins = vec![login("host:5000/b", "expired"), login("host:5000/a", "other")];
    node.executor.pull("host:5000/b/web:1", &Pull { logins, ..Pull::default() }).await.unwrap();
    assert_eq!(node.engine.calls("pull"), ["pull host:5000/b/web:1"]);
}

#[tokio::test]
async fn no_odd_number_passes_for_a_user_other_than_root() {
    let mut node = Node::new().await;
    node.spec.security.non_root = true;
    for user in ["00", "+0", "-0", "0:7", ":7", "-1", " 7", "2147483648", "4294967296"] {
        node.engine.world().user = user.to_owned();
        let error = node.executor.create_task(&node.spec).await.unwrap_err();
        assert!(error.to_string().contains("must not run as root"), "{user}: {error}");
    }
}
