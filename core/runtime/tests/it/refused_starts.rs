//! A start that is refused leaves the versions of machines as they were.

use quorate_runtime::seams::unused_loopback;
use quorate_runtime::{EncryptionKey, Instance, Secret, State, StateMachine};
use quorate_store::RangeRequest;
use quorate_test_support::soon;
use std::time::Duration;

struct Shop<const VERSION: u32>;

impl<const VERSION: u32> StateMachine for Shop<VERSION> {
    const NAME: &'static str = "shop";
    const VERSION: u32 = VERSION;
    type Command = ();
    type Response = ();
    type Rejection = ();
    type Value = u8;

    fn apply(&self, state: &mut State<'_, u8>, (): ()) -> Result<(), ()> {
        state.put("open", &1);
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refused_namesake_frees_no_version_and_a_successor_does_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let secret = Secret::generate();
    let addresses: Vec<_> = unused_loopback(3).unwrap().iter().map(ToString::to_string).collect();
    let builder = |at: usize, name: &str| {
        let builder = Instance::builder(dir.path().join(at.to_string())).name(name);
        let builder = builder.address(&addresses[at]).seeds([&addresses[0]]).secret(secret.clone());
        builder.may_vote(at == 0).lease(Duration::from_secs(600))
    };
    let voter = soon(builder(0, "voter").machine(Shop::<1>).start()).await.unwrap();
    let old = soon(builder(1, "web").machine(Shop::<1>).start()).await.unwrap();
    let announcements = async || {
        let request = RangeRequest::prefix("/quorate/instance-versions/");
        voter.store().range(request).await.unwrap().kvs
    };
    let before = announcements().await;
    let error = soon(builder(2, "web").machine(Shop::<2>).start()).await.unwrap_err();
    assert!(error.to_string().contains("already running"), "{error}");
    let after = announcements().await;
    assert!(before.iter().all(|announcement| after.contains(announcement)), "{after:?}");

    voter.shutdown().await.unwrap();
    let voter = soon(builder(0, "voter").machine(Shop::<2>).start()).await.unwrap();
    let shop = voter.machine::<Shop<2>>().unwrap();
    let refused = shop.clone().activation_timeout(Duration::from_secs(1)).execute(()).await;
    assert!(refused.is_err());
    assert_eq!(shop.version().await.unwrap(), 1);

    old.kill().await;
    let new = soon(builder(1, "web").machine(Shop::<2>).start()).await.unwrap();
    soon(shop.wait_for_schema()).await.unwrap();
    new.kill().await;
    voter.kill().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_release_that_lacks_the_encryption_key_can_be_rolled_back() {
    let dir = tempfile::tempdir().unwrap();
    let key = EncryptionKey::generate();
    let old = || Instance::builder(dir.path()).encryption(key.clone()).machine(Shop::<1>).start();
    let instance = soon(old()).await.unwrap();
    let shop = instance.machine::<Shop<1>>().unwrap();
    soon(shop.wait_for_schema()).await.unwrap();
    shop.execute(()).await.unwrap().unwrap();
    instance.shutdown().await.unwrap();

    soon(Instance::builder(dir.path()).machine(Shop::<2>).start()).await.unwrap_err();
    let instance = soon(old()).await.unwrap();
    assert_eq!(instance.machine::<Shop<1>>().unwrap().version().await.unwrap(), 1);
    instance.shutdown().await.unwrap();
}
