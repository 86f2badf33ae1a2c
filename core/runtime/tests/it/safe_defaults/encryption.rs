//! With encryption on, nothing that the application writes is stored in plain text.

use crate::notes::{Notes, write};
use quorate_runtime::store::{Compare, CompareOp, CompareTarget, Op, RequestId, Txn};
use quorate_runtime::{EncryptionKey, Fence, Instance, Keyring};
use quorate_test_support::eventually;
use std::path::Path;
use std::time::Duration;

const SECRET: &str = "correct horse battery staple";

fn has_secret(path: &Path) -> bool {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().any(|entry| has_secret(&entry.path())),
        Err(_) => {
            std::fs::read(path).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(SECRET))
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn values_of_maps_and_of_the_store_are_encrypted_and_can_be_compared() {
    let dir = tempfile::tempdir().unwrap();
    let builder = Instance::builder(dir.path().join("data")).machine(Notes);
    let instance = builder.encryption(EncryptionKey::generate()).start().await.unwrap();
    let store = instance.store();
    let tokens = instance.map::<String>("/tokens/");
    tokens.insert("ada", &SECRET.to_owned()).await.unwrap();
    write(&instance, 1, SECRET).await;
    store.txn(Txn::put("owner", SECRET)).await.unwrap();
    let session = instance.session(Duration::from_secs(30)).await.unwrap();
    let lock = session.lock("lock").await.unwrap();

    let value = |op, text: &'static str| Compare {
        op,
        target: CompareTarget::Value(text.into()),
        ..Compare::absent("owner")
    };
    for (id, (compare, holds)) in (0..).zip([
        (value(CompareOp::Equal, SECRET), true),
        (value(CompareOp::Equal, "other"), false),
        (value(CompareOp::Greater, "b"), true),
        (value(CompareOp::Less, "b"), false),
    ]) {
        let txn = Txn::put("copy", SECRET).when(compare).otherwise([Op::put("other", SECRET)]);
        assert_eq!(
            store.txn(txn.clone().identified(RequestId(id))).await.unwrap().succeeded,
            holds
        );
        assert_eq!(lock.txn(txn).await.unwrap().succeeded, holds);
    }
    let fence = Fence::new("owner", SECRET);
    assert!(store.txn(fence.guard(Txn::put("copy", ""))).await.unwrap().succeeded);
    let notes = crate::notes::client(&instance).fenced(fence);
    notes.execute(crate::notes::Command::Remove(1)).await.unwrap().unwrap();

    assert_eq!(tokens.get("ada").await.unwrap().unwrap().value, SECRET);
    instance.backup(dir.path().join("backup")).await.unwrap();
    instance.shutdown().await.unwrap();
    assert!(!has_secret(dir.path()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rotation_covers_the_values_of_maps() {
    let dir = tempfile::tempdir().unwrap();
    let [old, new] = [(); 2].map(|()| EncryptionKey::generate());
    let instance = Instance::builder(dir.path()).encryption(old.clone()).start().await.unwrap();
    for prefix in ["!", "~"] {
        instance.map(prefix).insert("ada", &1).await.unwrap();
    }
    instance.shutdown().await.unwrap();
    for keys in [Keyring::new(new.clone()).and(old), new.into()] {
        let instance = Instance::builder(dir.path()).encryption(keys).start().await.unwrap();
        eventually("the rewrite", async || {
            instance.outdated_encrypted_values().await.unwrap() == 0
        })
        .await;
        for prefix in ["!", "~"] {
            assert_eq!(instance.map::<u8>(prefix).get("ada").await.unwrap().unwrap().value, 1);
        }
        instance.shutdown().await.unwrap();
    }
}

#[cfg(feature = "workloads")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_secret_of_a_workload_needs_a_key_that_encrypts() {
    use quorate_runtime::workloads::{Program, Workload};
    let dir = tempfile::tempdir().unwrap();
    let builder = Instance::builder(dir.path()).workloads(quorate_runtime::Policy::new());
    let instance = builder
        .encryption(Keyring::plaintext().and(EncryptionKey::generate()))
        .start()
        .await
        .unwrap();
    let program =
        Program::new(quorate_runtime::executor::Job::new("/bin/true")).secret("PASSWORD", SECRET);
    let refusal = instance
        .workloads()
        .await
        .unwrap()
        .apply(&Workload::service("web", program))
        .await
        .unwrap_err();
    assert!(refusal.is_invalid_input(), "{refusal}");
}
