//! Backups to a real server of S3, and restores from there.

mod minio;

use super::harness::{program, succeeded, text};
use minio::{ADDRESS, ID, Minio, REGION, SECRET};
use quorate::store::{KeyRange, RangeRequest, Txn};
use quorate::{BackupSchedule, Cluster, S3Options};
use quorate_test_support::until;
use std::fs::{self, File};
use std::io::Read;
use std::net::TcpListener;
use std::process::Command;
use std::time::Duration;

/// mini-kube with the credentials, and with no other variable.
fn command(minio: &Minio, line: &str) -> Command {
    let mut command = program(line);
    command.current_dir(minio.dir.path()).env_clear();
    command.envs([("AWS_ACCESS_KEY_ID", ID), ("AWS_SECRET_ACCESS_KEY", SECRET)]);
    command
}

#[test]
fn a_server_copies_its_backups_to_s3_and_is_restored_from_there() {
    let Some(minio) = Minio::start() else { return };
    let (dir, data) = (minio.dir.path(), minio.dir.path().join("data"));
    let server = format!(
        "server --data-dir {} --name a --listen 127.0.0.1:6443 --disable-agent --shared-network \
         --backup-interval 1s --backup-retention 2 --backup-s3 s3://backups/shop \
         --s3-endpoint {ADDRESS} --s3-region {REGION} --s3-ca public.crt",
        data.display()
    );
    let log = File::create(dir.join("log")).unwrap();
    let kube = minio.dir.spawn(command(&minio, &server).stderr(log));
    kube.ok("create configmap kept --from-literal=at=1", "");

    // Without the bucket, backups go only to the directory.
    let name = until("a backup", || {
        let names = fs::read_dir(data.join("backups")).ok()?.flatten();
        names.filter_map(|it| it.file_name().into_string().ok()).find(|it| it.ends_with(".backup"))
    });
    let log = fs::read_to_string(dir.join("log")).unwrap();
    assert!(log.contains("s3://backups/shop/: cannot list: 404 Not Found: NoSuchBucket"), "{log}");
    let has_metric = |line: &str| {
        kube.ok("get --raw /metrics", "").contains(&format!("\nquorate_backup_{line}"))
    };
    assert!(has_metric("failures_total ") && !has_metric("failures_total 0"));
    assert!(!has_metric("age_seconds"));

    // What belongs to others fills the first page of a listing.
    let owner = name.split_once('-').unwrap().1;
    minio.create("backups");
    minio.create("backups/shop/0[000-999]");
    let old = "19990101T000000Z";
    let others = [
        format!("shop/{old}-b-{owner}"),
        format!("shop/{old}-a-0000000000000001.backup"),
        format!("shop/below/{old}-{owner}"),
        format!("shop2/{old}-{owner}"),
    ];
    others.iter().for_each(|key| minio.create(&format!("backups/{key}")));
    let own = || minio.list("shop%2F2", "Key");
    let first = until("a copy", || own().pop());
    until("newer copies", || Some(own()).filter(|keys| keys.len() == 2 && keys[0] > first));
    assert!(has_metric("age_seconds"));
    kube.stop();
    for key in others {
        assert_eq!(minio.list(&key.replace('/', "%2F"), "Key"), [key]);
    }

    fs::remove_dir_all(&data).unwrap();
    let restore = |what: &str| {
        command(&minio, &format!("restore s3://backups/{what} {server}")).output().unwrap()
    };
    let newest = own().pop().unwrap();
    let offer = text(&restore("shop/").stderr);
    assert!(offer.contains(newest.trim_start_matches("shop/")), "{offer}");
    succeeded("the rehearsal", &restore(&format!("{newest} --dry-run")));
    assert!(!data.exists());
    succeeded("restore", &restore(&newest));
    succeeded("restore in place", &restore(&format!("{newest} --in-place")));
    assert!(!data.join(".download").exists());
    let kube = minio.dir.spawn(&mut command(&minio, &server));
    assert_eq!(kube.ok("get configmap kept -o jsonpath={.data.at}", ""), "1");
}

#[test]
fn a_restore_from_s3_that_fails_says_why_and_leaves_nothing() {
    let Some(minio) = Minio::start() else { return };
    minio.create("backups{,/empty}");
    let _silent = TcpListener::bind("127.0.0.1:9001").unwrap();
    for (key, variables, reason) in [
        ("missing", "", "NoSuchKey"),
        ("empty", "", "is not a backup"),
        ("empty", "AWS_SECRET_ACCESS_KEY=not-sesame", "SignatureDoesNotMatch"),
        ("empty", "AWS_SECRET_ACCESS_KEY=", "set AWS_ACCESS_KEY_ID and"),
        ("empty", "AWS_SESSION_TOKEN=sesame", "InvalidTokenId"),
        ("empty", "AWS_REGION=elsewhere", "region"),
        ("empty", "AWS_CA_BUNDLE=", "certificate"),
        ("empty", "AWS_ENDPOINT_URL=", "set an endpoint"),
        ("empty", "AWS_ENDPOINT_URL=127.0.0.1:9001 MINI_KUBE_S3_TIMEOUT=1s", "no answer in 1s"),
    ] {
        let line =
            format!("restore s3://backups/{key} server --data-dir data --listen 127.0.0.1:6443");
        let mut restore = command(&minio, &line);
        restore.envs([("AWS_ENDPOINT_URL", ADDRESS), ("AWS_REGION", REGION)]);
        restore.env("AWS_CA_BUNDLE", minio.ca());
        restore.envs(variables.split(' ').filter_map(|it| it.split_once('=')));
        let output = restore.output().unwrap();
        let told = text(&output.stderr);
        assert!(!output.status.success() && told.contains(reason), "{variables}: {told}");
        assert!(!["sesame", ID, "X-Amz-Signature"].iter().any(|it| told.contains(it)), "{told}");
        assert!(!minio.dir.path().join("data").exists());
    }
}

#[test]
fn a_program_uploads_a_large_backup_to_s3_in_parts() {
    let Some(minio) = Minio::start() else { return };
    minio.create("backups");
    // Its threads inherit the network of this one.
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let s3 = S3Options::default().endpoint(ADDRESS).region(REGION).ca_file(minio.ca());
    let builder = |name: &str| {
        let builder = Cluster::builder().data_dir(minio.dir.path().join(name)).members(1).agents(0);
        builder.store(|store| store.s3(s3.clone().credentials(ID, SECRET)))
    };
    let mut noise = vec![0; 10 << 20];
    File::open("/dev/urandom").unwrap().read_exact(&mut noise).unwrap();
    let cluster = runtime.block_on(async {
        let cluster = builder("old").start().await.unwrap();
        for (at, value) in noise.chunks(1 << 20).enumerate() {
            cluster.store().txn(Txn::put(format!("/noise/{at}"), value.to_vec())).await.unwrap();
        }
        cluster.shutdown().await.unwrap();
        let schedule = BackupSchedule::default().interval(Duration::from_secs(1));
        builder("old")
            .store(|store| store.backups(schedule.copy_to_s3("s3://backups/a b+ü%/")))
            .start()
            .await
            .unwrap()
    });
    until("a copy", || minio.list("a", "Key").pop());
    runtime.block_on(async {
        cluster.shutdown().await.unwrap();
        let tag = minio.list("a", "ETag").pop().unwrap();
        assert!(tag.contains('-') && !tag.contains("-1"), "{tag} ends with the number of parts");
        let url = format!("s3://backups/{}", minio.list("a", "Key").pop().unwrap());
        let cluster = builder("new").offline().restore(url).await.unwrap().start().await.unwrap();
        let found = cluster.store().range(RangeRequest::new(KeyRange::prefix("/noise/"))).await;
        assert!(found.unwrap().kvs.iter().map(|kv| &kv.value[..]).eq(noise.chunks(1 << 20)));
        cluster.shutdown().await.unwrap();
    });
}
