//! Joining with a token, and what can go wrong with it.

use crate::servers::{host, joining, members, replicates, server};
use crate::{eventually, read, refusal, says, shut_down};
use futures::future::join_all;
use quorate::client::JoinToken;
use quorate::kinds::Node;
use quorate::machine::{State, StateMachine};
use quorate::server::Kubeconfig;
use quorate::{AdminClient, Cluster, Worker};
use std::time::Duration;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn four_servers_join_at_once_and_leave_again() {
    let (_alone, dir) = crate::alone();
    let a = server(dir.path(), "a").start().await.unwrap();
    replicates(&a, &a, "first").await;
    let names = ["b", "c", "d", "e"];
    let others = join_all(names.map(|name| joining(server(dir.path(), name), &a).start())).await;
    let others: Vec<Cluster> = others.into_iter().map(Result::unwrap).collect();
    assert_eq!(members(&a).await, ["a", "b", "c", "d", "e"]);
    assert_eq!(read(&others[3]).await, "first");

    // The kubeconfig learns all servers, and its client goes on without the one that wrote it.
    let kubeconfig = a.kubeconfig().unwrap().to_owned();
    eventually("five URLs", async || Kubeconfig::read(&kubeconfig).unwrap().servers().count() == 5)
        .await;
    a.shutdown().await.unwrap();
    let admin = AdminClient::open(&kubeconfig).unwrap();
    admin.remove_member("a").await.unwrap();
    for (name, removed) in names.into_iter().zip(&others).take(3) {
        others[3].maintenance().remove_member(name).await.unwrap();
        assert!(removed.failed().await.to_string().contains("was removed"));
    }
    assert_eq!(members(&others[3]).await, ["e"]);
    replicates(&others[3], &others[3], "last").await;
    shut_down(others).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wrong_used_and_expired_tokens_are_refused() {
    let (_alone, dir) = crate::alone();
    let a = server(dir.path(), "a").start().await.unwrap();
    let stranger = server(dir.path(), "stranger").start().await.unwrap();
    let admin = AdminClient::open(a.kubeconfig().unwrap()).unwrap();
    let with = |name, token: &JoinToken| server(dir.path(), name).join(a.api_url(), token);
    let once = admin.create_server_token(Duration::from_secs(3600)).await.unwrap();
    // A request that is refused for another reason does not use the token up.
    let taken =
        Cluster::builder().data_dir(dir.path().join("b")).advertise(host()).server_name("a");
    says(refusal(taken.join(a.api_url(), &once)).await, "the name \"a\" belongs to");
    let b = with("b", &once).start().await.unwrap();
    for (token, cause) in [
        (once.clone(), "has used this token"),
        (admin.create_server_token(Duration::ZERO).await.unwrap(), "has expired"),
        (JoinToken::new("server-0", once.authority()), "is wrong"),
        (a.join_token().unwrap().clone(), "is for nodes"),
        (stranger.server_token().unwrap(), "not a server of the cluster that made the token"),
    ] {
        let error = refusal(with("c", &token)).await;
        assert!(error.starts_with("cannot join the cluster") && error.contains(cause), "{error}");
    }
    let node = Worker::builder("node", dir.path().join("node")).join(a.api_url(), &once).await;
    assert!(node.unwrap_err().to_string().contains("is for servers"));
    assert_eq!(members(&a).await, ["a", "b"]);

    stranger.shutdown().await.unwrap();
    says(refusal(joining(server(dir.path(), "stranger"), &a)).await, "belongs to another cluster");
    // A member needs its token only once.
    let c = joining(server(dir.path(), "c"), &b).start().await.unwrap();
    b.shutdown().await.unwrap();
    let b = with("b", &once).start().await.unwrap();
    c.shutdown().await.unwrap();
    replicates(&a, &b, "at its new address").await;
    shut_down([a, b]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_two_servers_with_one_name_one_joins() {
    let (_alone, dir) = crate::alone();
    let a = server(dir.path(), "a").start().await.unwrap();
    let twin = |name| joining(server(dir.path(), name).server_name("twin"), &a).start();
    let (joined, refused) = match tokio::join!(twin("b"), twin("c")) {
        (Ok(joined), Err(refused)) | (Err(refused), Ok(joined)) => (joined, refused),
        both => panic!("{both:?}"),
    };
    assert!(refused.to_string().contains("the name \"twin\" belongs to"), "{refused}");
    assert_eq!(members(&a).await, ["a", "twin"]);
    shut_down([a, joined]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_that_fails_half_way_gets_no_vote_and_can_try_again() {
    let (_alone, dir) = crate::alone();
    let (a, at) = (server(dir.path(), "a").start().await.unwrap(), host());
    let b = || joining(server(dir.path(), "b").advertise(&at), &a);
    // This fails after its member has caught up.
    let failing = || b().agents(1).executor(|_| Err("no such runtime".into()));
    for is_emptied in [true, false] {
        assert!(refusal(failing()).await.contains("no such runtime"));
        assert_eq!(members(&a).await, ["a", "b?"]);
        replicates(&a, &a, "without b").await;
        if is_emptied {
            std::fs::remove_dir_all(dir.path().join("b")).unwrap();
            a.handle().api::<Node>(None).delete("b", Default::default()).await.unwrap();
        }
    }
    let b = b().start().await.unwrap();
    assert_eq!(members(&a).await, ["a", "b"]);
    assert_eq!(read(&b).await, "without b");
    shut_down([a, b]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_encryption_a_backup_has_no_token_of_servers() {
    let (_alone, dir) = crate::alone();
    let (file, key) = (dir.path().join("encryption.yaml"), format!("{}=", "A".repeat(43)));
    let provider = format!("{{ aesgcm: {{ keys: [{{ name: one, secret: {key} }}] }} }}");
    let head = "apiVersion: apiserver.config.k8s.io/v1\nkind: EncryptionConfiguration";
    std::fs::write(
        &file,
        format!("{head}\nresources: [{{ resources: [secrets], providers: [{provider}] }}]"),
    )
    .unwrap();
    let a = server(dir.path(), "a")
        .store(|store| store.encryption_config(&file))
        .start()
        .await
        .unwrap();
    let b = || joining(server(dir.path(), "b"), &a);
    // Until it has joined, it may change its name.
    assert!(refusal(b().server_name("mistyped")).await.contains("encrypted values"));
    let b = b().store(|store| store.encryption_config(&file)).start().await.unwrap();
    assert_eq!(members(&a).await, ["a", "b"]);
    let stored = b.maintenance().backup_to(Vec::new()).await.unwrap().0;
    // The files are compressed, which leaves only text that has not occurred before as it is.
    let contains = |text: &[u8]| stored.windows(text.len()).any(|part| part == text);
    assert!(contains(b"enc:1:"));
    let backup = dir.path().join("backup");
    std::fs::write(&backup, &stored).unwrap();
    Cluster::builder()
        .store(|store| store.encryption_config(&file))
        .offline()
        .check_backup(&backup)
        .await
        .unwrap();
    says(Cluster::builder().offline().check_backup(&backup).await.unwrap_err(), "encrypted values");
    assert!(!a.server_token().unwrap().secret().as_bytes()[7..].windows(12).any(contains));
    shut_down([b, a]).await;

    let keyless =
        server(dir.path(), "new").offline().restore(&backup).await.unwrap_err().to_string();
    assert!(keyless.contains("encrypted values") && !dir.path().join("new").exists(), "{keyless}");
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap().replacen("AAAA", "BBBB", 1))
        .unwrap();
    let wrong = server(dir.path(), "a")
        .store(|store| store.encryption_config(&file))
        .offline()
        .restore_in_place(&backup)
        .await;
    let wrong = wrong.unwrap_err().to_string();
    assert!(wrong.contains("decrypt") && !dir.path().join("a/replaced").exists(), "{wrong}");
}

struct Counter;

impl StateMachine for Counter {
    const NAME: &'static str = "counter";
    type Command = ();
    type Response = u64;
    type Rejection = String;
    type Value = u64;

    fn apply(&self, state: &mut State<'_, u64>, (): ()) -> Result<u64, String> {
        let next = state.get("count").unwrap_or_default() + 1;
        state.put("count", &next);
        Ok(next)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_needs_the_state_machines_of_its_cluster_and_a_backup_has_them() {
    let (_alone, dir) = crate::alone();
    let count = async |cluster: &Cluster| {
        cluster.handle().machine::<Counter>().unwrap().execute(()).await.unwrap()
    };
    let a = server(dir.path(), "a").machine(Counter).start().await.unwrap();
    assert_eq!(count(&a).await, Ok(1));
    says(refusal(joining(server(dir.path(), "b"), &a)).await, "counter");
    let b = joining(server(dir.path(), "b"), &a).machine(Counter).start().await.unwrap();
    assert_eq!(count(&b).await, Ok(2));
    let backup = dir.path().join("backup");
    b.maintenance().backup(&backup).await.unwrap();
    shut_down([b, a]).await;

    says(server(dir.path(), "restored").offline().restore(&backup).await.unwrap_err(), "counter");
    let restored =
        server(dir.path(), "restored").machine(Counter).offline().restore(&backup).await.unwrap();
    let restored = restored.start().await.unwrap();
    let c = joining(server(dir.path(), "c"), &restored).machine(Counter).start().await.unwrap();
    assert_eq!((count(&c).await, members(&c).await), (Ok(3), vec!["c".into(), "restored".into()]));

    // One of two servers is lost for good.
    shut_down([restored, c]).await;
    let alone =
        server(dir.path(), "c").machine(Counter).offline().force_new_cluster().await.unwrap();
    let alone = alone.start().await.unwrap();
    assert_eq!((count(&alone).await, members(&alone).await), (Ok(4), vec!["c".into()]));
    alone.shutdown().await.unwrap();
}
