//! If `main` does not call the shim, `start` fails with the remedy before it starts anything. The main function of a
//! test program is an example.

use quorate::Cluster;

#[tokio::test]
async fn a_missing_or_late_call_is_an_error_with_the_remedy() {
    let dir = tempfile::tempdir().unwrap();
    let start = async || {
        let cluster = Cluster::builder().data_dir(dir.path().join("data")).agents(1);
        cluster.start().await.unwrap_err().to_string()
    };
    let never = start().await;
    quorate::maybe_shim();
    let late = start().await;
    for (error, fault) in
        [(never, "has not called maybe_shim()"), (late, "after threads had been started")]
    {
        for words in [fault, "#[quorate::main]", "quorate-shim", "first statement"] {
            assert!(error.contains(words), "{error}");
        }
    }
    assert!(!dir.path().join("data").exists(), "nothing was begun");
    let nodes = Cluster::builder().data_dir(dir.path().join("data")).agents(1);
    let error = nodes.shim("/bin/true").start().await.unwrap_err().to_string();
    assert!(error.contains("/bin/true does not become a shim"), "{error}");
}
