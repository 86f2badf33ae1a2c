//! Instances and servers whose encryption keys differ.

use crate::loopback::Loopback;
use crate::notes::{NOTES, Notes, client, wait_for_text, write};
use futures::future::{join_all, try_join_all};
use quorate_embedded::{AutopilotSettings, SeedLauncher};
use quorate_runtime::assembly::{HostedInstance, Profile, StoreSettings};
use quorate_runtime::store::Txn;
use quorate_runtime::{EncryptionKey, Error, Instance, InstanceBuilder, Keyring, Policy, Secret};
use quorate_test_support::{eventually, soon};
use std::sync::Arc;
use std::time::Duration;

/// The keyrings of a rotation: before it, and after each of its steps.
fn rotation() -> [Keyring; 4] {
    let old = EncryptionKey::generate();
    let new = EncryptionKey::generate();
    [
        Keyring::new(old.clone()),
        Keyring::new(old.clone()).and(new.clone()),
        Keyring::new(new.clone()).and(old),
        Keyring::new(new),
    ]
}

/// A change of keys takes a lease.
fn builder(loopback: &Loopback, number: usize, keys: &Keyring) -> InstanceBuilder {
    loopback.builder(number).encryption(keys.clone()).lease(Duration::from_secs(5))
}

async fn wait_for_rewrite(instance: &Instance) {
    let outdated = async || instance.outdated_encrypted_values().await.ok();
    eventually("all values are rewritten", async || outdated().await == Some(0)).await;
}

/// Asserts that a reader can decrypt what a command and an insertion of the writer leave.
async fn assert_reads(reader: &Instance, writer: &Instance, id: u32) {
    let written = writer.placement::<u32, String>("items", Policy::new()).await.unwrap();
    let read = reader.placement::<u32, String>("items", Policy::new()).await.unwrap();
    let mirror = client(reader).mirror(NOTES).await.unwrap();
    write(writer, id, "note").await;
    written.insert(&id, &"item".to_owned()).await.unwrap();
    assert_eq!(mirror.sync().await.unwrap().get(&id).unwrap(), "note");
    eventually("the item", async || read.get(&id).is_ok_and(|item| item.is_some())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_that_missed_a_rotation_leads_with_the_new_key() {
    let loopback = Loopback::new(3);
    let [_, first, second, third] = rotation();
    let start = |number, keys: &Keyring| builder(&loopback, number, keys).start();
    let mut all = soon(try_join_all((0..3).map(|number| start(number, &first)))).await.unwrap();
    write(&all[0], 0, "hello").await;
    for keys in [&second, &third] {
        join_all(all.iter().map(Instance::kill)).await;
        all = soon(try_join_all((0..2).map(|number| start(number, keys)))).await.unwrap();
        wait_for_rewrite(&all[0]).await;
    }

    let late = soon(start(2, &first)).await.unwrap();
    eventually("the late voter leads", async || {
        if let Some(number) = all.iter().position(Instance::is_leader) {
            all[number].shutdown().await.unwrap();
            all[number] = start(number, &third).await.unwrap();
        }
        late.is_leader()
    })
    .await;
    assert_reads(&all[0], &late, 1).await;
    assert_eq!(all[0].outdated_encrypted_values().await.unwrap(), 0);
    wait_for_text(&all[1], 0, "hello").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_instance_without_a_vote_holds_a_new_key_back_but_not_an_old_one() {
    let loopback = Loopback::new(1);
    let [before, first, second, third] = rotation();
    let start = |number, keys: &Keyring| {
        soon(builder(&loopback, number, keys).voters(1).may_vote(number == 0).start())
    };
    let voter = start(0, &before).await.unwrap();
    write(&voter, 0, "hello").await;
    let backup = loopback.path("backup");
    voter.backup(&backup).await.unwrap();
    let other = start(1, &before).await.unwrap();
    voter.kill().await;
    let voter = start(0, &second).await.unwrap();
    wait_for_text(&other, 0, "hello").await;
    assert_reads(&other, &voter, 1).await;

    other.kill().await;
    let other = start(1, &first).await.unwrap();
    wait_for_rewrite(&voter).await;
    voter.kill().await;
    let voter = start(0, &third).await.unwrap();
    wait_for_text(&other, 0, "hello").await;
    assert_reads(&voter, &other, 2).await;
    join_all([voter.kill(), other.kill()]).await;

    let error = builder(&loopback, 0, &third).offline().check_backup(&backup).await.unwrap_err();
    assert!(matches!(error, Error::Encryption(_)), "{error}");
    let elsewhere = Loopback::new(1);
    let restored = builder(&elsewhere, 0, &second).offline().restore(&backup).await.unwrap();
    let restored = soon(restored.start()).await.unwrap();
    wait_for_text(&restored, 0, "hello").await;
    wait_for_rewrite(&restored).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn encryption_is_switched_off_on_purpose() {
    let loopback = Loopback::new(1);
    let key = EncryptionKey::generate();
    for keys in [Keyring::new(key.clone()), Keyring::plaintext().and(key)] {
        let instance = soon(builder(&loopback, 0, &keys).start()).await.unwrap();
        write(&instance, 0, "hello").await;
        wait_for_rewrite(&instance).await;
        instance.shutdown().await.unwrap();
    }
    let instance = soon(loopback.builder(0).start()).await.unwrap();
    wait_for_text(&instance, 0, "hello").await;
    write(&instance, 1, "again").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_value_that_cannot_be_decrypted_is_not_taken_for_a_lost_connection() {
    let loopback = Loopback::new(1);
    let [keys, ..] = rotation();
    let instance = builder(&loopback, 0, &keys).start().await.unwrap();
    let member = &instance.maintenance().running()[0];
    let foreign = Txn::put("/quorate/placement/items/a/1", "quorate:enc:1:aesgcm:other:");
    member.store().txn(foreign).await.unwrap();
    let error = instance.placement::<u32, String>("a", Policy::new()).await.unwrap_err();
    let text = error.to_string();
    assert!(text.contains("aesgcm:other") && !text.contains("cut off"), "{text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_servers_of_a_cluster_agree_on_their_keys_too() {
    let loopback = Loopback::new(3);
    let secret = Secret::generate();
    let start = async |number: usize, keys: &Keyring| {
        let mut settings = StoreSettings::default();
        settings.machines.add(Notes);
        settings.encryption = Some(keys.to_encryption());
        let dir = loopback.path(&number.to_string());
        std::fs::create_dir_all(&dir).unwrap();
        let mut own = AutopilotSettings::new(loopback.address(number), secret.clone());
        own.seeds = (0..3).map(|seed| loopback.address(seed).to_owned()).collect();
        let launcher = Arc::new(SeedLauncher::new(own, settings.member_settings(&dir)));
        let launcher = settings.encrypting(launcher).await.unwrap();
        HostedInstance::start(launcher, settings, Profile::default()).await.unwrap()
    };
    let [_, first, second, third] = rotation();
    let mut all = soon(join_all((0..3).map(|number| start(number, &first)))).await;
    write(all[0].instance(), 0, "hello").await;
    for keys in [&second, &third] {
        all.pop().unwrap().shutdown().await.unwrap();
        all.push(soon(start(2, keys)).await);
        wait_for_rewrite(all[2].instance()).await;
        eventually("the difference is reported", async || {
            let page = all[0].instance().metrics().await.unwrap();
            page.contains("quorate_setting_differences{setting=\"encryption\"} 1")
        })
        .await;
    }
    assert_reads(all[2].instance(), all[0].instance(), 1).await;
    assert_eq!(all[2].instance().outdated_encrypted_values().await.unwrap(), 0);
}
