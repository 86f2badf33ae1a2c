//! The directories of `mini-kube dev` from the first release and from 0.3.0.

use super::recorded::{
    assert_objects_are_kept, assert_pods_and_token_work, unpack, until_restarted,
};
use crate::harness::{TestDir, ok};
use crate::trust::assert_one_trust;
use quorate_test_support::netns::own_network;
use std::fs;

#[test]
fn a_cluster_of_the_first_release_grows_to_three_servers() {
    let Some(dir) = TestDir::new() else { return };
    unpack("cluster.tar.gz", &dir);
    own_network();
    let hosts = quorate_seams::unused_loopback(9).unwrap();
    let at = dir.path().display();
    let server = |data, number: usize, join: &str| {
        let host = hosts[3 * number];
        let options = format!("--shared-network --advertise {host} --listen {host} {join}");
        dir.server(data, &options)
    };
    let first = server("data", 0, "");
    let join = format!("--join https://{}", hosts[0]);
    let second = server("b", 1, &format!("{join} --token-file {at}/data/server-token"));
    let token = ok(&format!("token create-server --data-dir {at}/b"));
    let third = server("c", 2, &format!("{join} --token {token}"));
    first.stop();

    assert_objects_are_kept(&third);
    let token = fs::read_to_string(dir.path().join("token")).unwrap();
    second.ok(&format!("config set-credentials reader --token {token}"), "");
    second.ok("get configmap settings -n shop --user reader", "");
    let context = format!("mini-kube@{}", hosts[3].to_string().replace(':', "-"));
    third.ok(&format!("create configmap grown --context {context}"), "");
}

#[test]
fn a_data_directory_of_the_first_release_still_works() {
    assert_still_works("cluster.tar.gz");
}

#[test]
fn a_data_directory_of_release_0_3_still_works() {
    assert_still_works("0.3.0.tar.gz");
}

fn assert_still_works(archive: &str) {
    let Some(dir) = TestDir::new() else { return };
    unpack(archive, &dir);
    let kube = dir.dev("--tls --shared-network");
    until_restarted(&kube, 1);
    assert_objects_are_kept(&kube);
    assert_one_trust(&kube);
    assert_pods_and_token_work(&kube);

    kube.ok(r#"patch game chess -n shop --type merge -p {"spec":{"players":3}}"#, "");
    kube.stop();
    let kube = dir.dev("--tls --shared-network");
    assert_eq!(kube.ok("get game chess -n shop -o jsonpath={.spec.players}", ""), "3");
    kube.ok("delete namespace shop --timeout 60s", "");
}
