//! Encryption at rest of rows and remembered answers, on a real disk.

use crate::bank::only;
use crate::cluster::{Cluster, TIMEOUT};
use crate::shop::{ORDERS, Shop, order, stock, write};
use quorate_encryption::{EncryptionKey, Keyring, count_outdated};
use quorate_machine::{Client, Machines};
use quorate_seams::{Seams, Task};
use quorate_test_support::eventually;
use std::fs;
use std::path::Path;
use std::sync::Arc;

/// Texts without repetitions, which compression leaves as they are.
const SECRET: &str = "Zq8vK2xWm5Rt7Yb";
const KEY: &str = "Hn4cJ9fLd3Gs6Pu";

fn encrypting(keys: &Keyring) -> Machines {
    let mut machines = only(Shop);
    machines.encrypt(Arc::new(keys.to_encryption()), &Seams::system());
    machines
}

async fn client(cluster: &Cluster, keys: &Keyring) -> (Client<Shop>, Task<()>) {
    let member = cluster.member(0);
    let seams = Seams::system();
    let with = Some(Arc::new(keys.to_encryption()));
    let (store, rewriting) = quorate_encryption::start(member.store(), with, &seams).await.unwrap();
    let shop = only(Shop).client(store, Arc::new(member.core().clone()), &seams).unwrap();
    (shop.activation_timeout(TIMEOUT), rewriting)
}

fn reveals(path: &Path, text: &str) -> bool {
    if path.is_dir() {
        return fs::read_dir(path).unwrap().any(|entry| reveals(&entry.unwrap().path(), text));
    }
    String::from_utf8_lossy(&fs::read(path).unwrap()).contains(text)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_log_the_state_and_a_backup_have_keys_but_no_rows_or_answers() {
    let keys = Keyring::new(EncryptionKey::generate());
    let mut cluster = Cluster::start(&[&encrypting(&keys)]).await;
    let (shop, _rewriting) = client(&cluster, &keys).await;
    let orders = shop.mirror(ORDERS).await.unwrap();
    write(&shop, [order(1, SECRET), stock(KEY, 1)]).await;
    let id = shop.request_id();
    for _ in 0..2 {
        assert_eq!(shop.execute_once(id, Vec::new()).await.unwrap().unwrap(), [SECRET]);
    }
    assert_eq!(shop.table(ORDERS).get(&1).await.unwrap().unwrap(), SECRET);
    assert_eq!(orders.sync().await.unwrap().get(&1).unwrap(), SECRET);

    let backup = cluster.dir.path().join("backup");
    cluster.member(0).backup(&backup).await.unwrap();
    cluster.stop(0).await;
    for path in [backup, cluster.dir.path().join("0")] {
        assert!(reveals(&path, KEY), "{path:?}");
        assert!(!reveals(&path, SECRET), "{path:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn existing_rows_are_encrypted_and_rotated_under_commands() {
    let mut cluster = Cluster::start(&[&only(Shop)]).await;
    write(&cluster.client(0), (0..500).map(|id| order(id, SECRET))).await;
    let old = EncryptionKey::generate();
    let new = Keyring::new(EncryptionKey::generate());
    for keys in [Keyring::new(old.clone()), new.clone().and(old), new] {
        cluster.restart(0, &encrypting(&keys)).await.unwrap();
        let (shop, rewriting) = client(&cluster, &keys).await;
        eventually("all values are rewritten", async || {
            write(&shop, [order(250, SECRET)]).await;
            count_outdated(&cluster.member(0).store(), &keys.to_encryption()).await.unwrap() == 0
        })
        .await;
        assert_eq!(shop.execute(Vec::new()).await.unwrap().unwrap(), [SECRET; 500]);
        rewriting.stop().await;
    }
    cluster.restart(0, &only(Shop)).await.unwrap();
    let error = cluster.client::<Shop>(0).execute(Vec::new()).await.unwrap_err();
    assert!(error.to_string().contains("no encryption keys"), "{error}");
}
