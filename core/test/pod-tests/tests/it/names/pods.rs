//! What a pod gets without configuration: variables, DNS and the service account.

use super::machine::Machine;
use quorate_test_support::installed;
use serde_json::json;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_finds_services_itself_and_the_api() {
    let Some(machine) = Machine::start().await else { return };
    let api = machine.cluster.serve_pods().await.unwrap();
    machine.service("back-end", json!({"ports": [{"name": "http", "port": 80}]})).await;
    let headless = json!({"clusterIP": "None", "selector": {"app": "db"}});
    machine.service("db", headless).await;

    let script = "
        test -n \"$KUBERNETES_SERVICE_HOST\"
        test \"$KUBERNETES_SERVICE_PORT\" = 443
        test \"$BACK_END_SERVICE_PORT_HTTP\" = 80
        for name in back-end back-end.default back-end.default.svc.cluster.local; do
            set -- $(getent ahostsv4 $name)
            test \"$1\" = \"$BACK_END_SERVICE_HOST\"
        done
        getent hosts legacy.example.test
        getent hosts db-0.db.default.svc.cluster.local
        cd /var/run/secrets/kubernetes.io/serviceaccount
        grep -q 'BEGIN CERTIFICATE' ca.crt
        cat namespace";
    let aliases = json!([{"ip": "10.1.2.3", "hostnames": ["legacy.example.test"]}]);
    let pod = json!({"hostname": "db-0", "subdomain": "db", "hostAliases": aliases});
    let log = machine.run("db-0", script, pod).await;
    assert!(log.ends_with("default") && log.contains("10.1.2.3"), "{log}");

    let none = json!({"automountServiceAccountToken": false, "enableServiceLinks": false, "dnsPolicy": "None",
        "dnsConfig": {"nameservers": ["127.0.0.1"], "searches": ["a.test"]}});
    let script = "test -z \"$BACK_END_SERVICE_HOST\"
        test -n \"$KUBERNETES_SERVICE_HOST\"
        test ! -e /var/run/secrets/kubernetes.io/serviceaccount/token
        cat /etc/resolv.conf";
    let log = machine.run("alone", script, none).await;
    assert_eq!(log, "nameserver 127.0.0.1\nsearch a.test\n");
    drop(api);
    machine.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kubectl_in_a_pod_is_the_pods_service_account() {
    let Some(_kubectl) = installed("kubectl") else { return };
    let Some(machine) = Machine::start().await else { return };
    let _api = machine.cluster.serve_pods().await.unwrap();
    let script = "export HOME=$PWD; kubectl auth whoami -o jsonpath='{.status.userInfo.username}'";
    let log = machine.run("client", script, json!({})).await;
    assert_eq!(log, "system:serviceaccount:default:default");
    machine.stop().await;
}
