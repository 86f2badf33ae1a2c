//! Programs that the node fetches.

use crate::support::{Node, lines, pod, write_script};
use quorate_executor::{Error, Executor, Pull, PullPolicy, TaskMount};
use quorate_images::{BlobDir, Digest, pack};
use quorate_test_support::{Need, require};
use std::path::Path;
use std::sync::Arc;

#[tokio::test]
async fn a_program_that_the_cluster_keeps_is_fetched_once_and_runs() {
    let blobs = tempfile::tempdir().unwrap();
    let script = "#!/bin/sh\necho \"$1\"\nexit 7\n";
    let digest = Digest::of(script.as_bytes());
    std::fs::write(blobs.path().join(digest.hex()), script).unwrap();
    let source = BlobDir::new(blobs.path());
    let node = Node::with(|options| options.blobs = Some(Arc::new(source)));
    let mut spec = node.task(&pod(), "main", &[]);
    spec.image = format!("blob://{digest}");
    spec.args = vec!["hello".to_owned()];
    let never = Pull { policy: PullPolicy::Never, ..Pull::default() };
    let early = node.executor.pull(&spec.image, &never).await.unwrap_err();
    assert!(matches!(early, Error::Artifact { .. }), "{early}");
    assert_eq!(node.run_out(&spec).await.code, Some(7));
    assert_eq!(lines(&spec), ["stdout F hello"]);
    node.executor.remove_unused_images().await.unwrap();
    node.executor.pull(&spec.image, &never).await.unwrap();
    node.executor.remove(&spec.id).await.unwrap();
    node.executor.remove_pod(&spec.id.pod).await.unwrap();
    node.executor.remove_unused_images().await.unwrap();
    assert!(node.executor.images().await.unwrap().is_empty());
    let missing = format!("blob://{}", Digest::of(b"none"));
    let refused = node.executor.pull(&missing, &Pull::default()).await.unwrap_err();
    assert!(matches!(refused, Error::Artifact { .. }), "{refused}");
}

#[tokio::test]
async fn a_program_runs_although_a_volume_covers_the_image_directory() {
    let node = Node::new();
    let can_mount = node.executor.capabilities().mounts;
    let Some(()) = require(Need::Privilege("CAP_SYS_ADMIN"), can_mount) else { return };
    let (images, volume) = (node.dir.path().join("images"), tempfile::tempdir().unwrap());
    let program = images.join("list/latest");
    std::fs::create_dir_all(images.join("list")).unwrap();
    write_script(&program, "#!/bin/sh\nls \"$1\"\n");
    std::fs::write(volume.path().join("of-the-volume"), "").unwrap();
    let mut spec = node.task(&pod(), "main", &[]);
    (spec.image, spec.args) = ("list".to_owned(), vec![images.display().to_string()]);
    spec.mounts = vec![TaskMount::new(volume.path(), images)];
    assert_eq!(node.output(&spec).await, ["stdout F of-the-volume"]);
}

/// A node, and an image whose script `bin/start` prints the file `page`, and then changes it.
fn with_shop(dir: &Path) -> (Node, String) {
    std::fs::create_dir_all(dir.join("shop/bin")).unwrap();
    std::fs::write(dir.join("shop/page"), "hello\n").unwrap();
    let script = "#!/bin/sh\ncd \"$(dirname \"$0\")/..\" && cat page && echo changed >page\n";
    std::fs::write(dir.join("shop/bin/start"), script).unwrap();
    let blob = pack(&dir.join("shop"), 1 << 20).unwrap();
    let digest = Digest::of(&blob);
    std::fs::write(dir.join(digest.hex()), blob).unwrap();
    (
        Node::with(|options| options.blobs = Some(Arc::new(BlobDir::new(dir)))),
        format!("blob://{digest}"),
    )
}

#[tokio::test]
async fn each_pod_has_its_own_copy_of_an_artifact_for_all_its_runs() {
    let dir = tempfile::tempdir().unwrap();
    let (node, image) = with_shop(dir.path());
    for (command, working_dir) in [
        (&[][..], None),
        (&["bin/start"], None),
        (&["sh", "bin/start"], None),
        (&["./start"], Some("bin")),
        (&["/bin/sh", "-c", "sh $QUORATE_ARTIFACT_DIR/bin/start"], Some("/")),
        (&["$(QUORATE_ARTIFACT_DIR)/bin/start"], Some("/")),
        (&["/bin/sh", "$(QUORATE_ARTIFACT_DIR)/bin/start"], Some("/")),
        (&["/bin/sh", "-c", "sh $START"], Some("/")),
    ] {
        let mut spec = node.task(&pod(), "main", command);
        spec.image.clone_from(&image);
        spec.env.push(("START".into(), "$(QUORATE_ARTIFACT_DIR)/bin/start".into()));
        spec.working_dir = working_dir.map(Into::into);
        assert_eq!(node.output(&spec).await, ["stdout F hello"], "{command:?}");
        spec.id.attempt += 1;
        assert_eq!(node.output(&spec).await.last().unwrap(), "stdout F changed", "{command:?}");
    }
}

#[tokio::test]
async fn the_copy_of_an_artifact_belongs_to_the_user_of_an_isolated_task() {
    let dir = tempfile::tempdir().unwrap();
    let (node, image) = with_shop(dir.path());
    let can_isolate = node.executor.capabilities().sandboxes;
    let Some(()) = require(Need::Privilege("CAP_SYS_ADMIN"), can_isolate) else { return };
    let mut spec = node.task(&pod(), "main", &[]);
    spec.image = image;
    spec.isolated = true;
    spec.security.user = Some(4321);
    assert_eq!(node.run_out(&spec).await.code, Some(0), "{:?}", lines(&spec));
}

#[tokio::test]
async fn a_mount_replaces_a_file_in_the_copy_of_an_artifact_for_any_user() {
    let dir = tempfile::tempdir().unwrap();
    let (node, image) = with_shop(dir.path());
    let can_isolate = node.executor.capabilities().sandboxes;
    let Some(()) = require(Need::Privilege("CAP_SYS_ADMIN"), can_isolate) else { return };
    let config = dir.path().join("config");
    write_script(&config, "mine\n");
    for user in [None, Some(4321)] {
        let mut spec = node.task(&pod(), "main", &["/bin/sh", "-c", "cat page && ls bin"]);
        spec.image.clone_from(&image);
        spec.security.user = user;
        spec.mounts = vec![TaskMount::new(&config, "/.quorate/work/page")];
        assert_eq!(node.output(&spec).await, ["stdout F mine", "stdout F start"], "{user:?}");
    }
}

#[tokio::test]
async fn the_files_of_an_artifact_fill_a_volume() {
    let dir = tempfile::tempdir().unwrap();
    let volume = tempfile::tempdir().unwrap();
    let (node, image) = with_shop(dir.path());
    let digest = node.executor.pull_volume(&image, &Pull::default()).await.unwrap();
    node.executor.copy_volume(&image, &digest, volume.path()).await.unwrap();
    assert_eq!(std::fs::read_to_string(volume.path().join("page")).unwrap(), "hello\n");
    assert!(volume.path().join("bin/start").is_file());
}
