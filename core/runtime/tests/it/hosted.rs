//! The instance of a `Cluster` with a fixed set of members.

use crate::notes::{Notes, serve, write};
use quorate_embedded::{LocalLauncher, MemberLauncher, MemberSettings, PeerLauncher, Peers};
use quorate_runtime::assembly::{HostedInstance, Profile, StoreSettings};
use quorate_runtime::seams::unused_loopback;
use quorate_runtime::store::RangeRequest;
use quorate_test_support::soon;
use std::sync::Arc;
use std::time::Duration;

async fn restore_twice(launcher: impl Fn(MemberSettings) -> Arc<dyn MemberLauncher>) {
    let dir = tempfile::tempdir().unwrap();
    let backup = dir.path().join("backup");
    let mut former_epoch = 0;
    for name in ["original", "restored", "again"] {
        let mut settings = StoreSettings::default();
        settings.machines.add(Notes);
        let launcher = launcher(settings.member_settings(&dir.path().join(name)));
        if backup.exists() {
            launcher.restore(&backup).await.unwrap();
        }
        let launcher = settings.encrypting(launcher).await.unwrap();
        let mut profile = Profile::default();
        profile.lease = Duration::from_secs(4);
        let hosted = HostedInstance::start(launcher, settings, profile).await.unwrap();
        let instance = hosted.instance();
        let store = instance.store();
        if backup.exists() {
            let voided =
                store.range(RangeRequest::key("/quorate/placement/restored")).await.unwrap();
            let hold =
                RangeRequest::key("/quorate/placement/cluster/hold").at(voided.kvs[0].mod_revision);
            assert_eq!(store.range(hold).await.unwrap().count, 1);
        } else {
            write(instance, 0, "text").await;
            instance.backup(&backup).await.unwrap();
        }
        let (placement, _serving) = serve(instance).await;
        let epoch = soon(placement.wait_for_owner(&0)).await.unwrap().epoch();
        assert!(epoch > former_epoch, "{name}: {epoch} after {former_epoch}");
        former_epoch = epoch;
        hosted.shut_down().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_restore_in_one_process_holds_grants_back_and_raises_epochs() {
    restore_twice(|settings| Arc::new(LocalLauncher::isolated(settings))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_restore_of_fixed_peers_holds_grants_back_and_raises_epochs() {
    restore_twice(|settings| {
        let address = unused_loopback(1).unwrap()[0];
        Arc::new(PeerLauncher::new(Peers::new("a", [("a".to_owned(), address)].into()), settings))
    })
    .await;
}
