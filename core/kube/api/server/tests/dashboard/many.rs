//! The page is as fast with thousands of pods as with a few: the cost of a change does not grow with their number.
//! The test counts calls instead of time, so a busy machine does not affect it.

use crate::chromium::Page;
use crate::cluster::Cluster;
use serde_json::{Value, json};

/// The number of measured changes.
const CHANGES: u32 = 10;

/// The work of the page for these changes of one pod.
#[derive(Debug)]
struct Work {
    /// Calls of the page's functions.
    calls: u64,
    /// Elements in the page.
    elements: u64,
}

/// The number of calls since the previous measurement.
async fn calls(page: &mut Page) -> u64 {
    let taken = page.call("Profiler.takePreciseCoverage", json!({})).await;
    let scripts = taken["result"].as_array().unwrap().iter();
    let own = scripts.filter(|script| script["url"].as_str().unwrap().contains("/dashboard/"));
    let functions = own.flat_map(|script| script["functions"].as_array().unwrap());
    functions.filter_map(|function| function["ranges"][0]["count"].as_u64()).sum()
}

async fn work(cluster: &Cluster, page: &mut Page) -> Work {
    calls(page).await;
    for _ in 0..CHANGES {
        let restarts = cluster.restart(0).await.to_string();
        let shown = "document.querySelector('.row .restarts').textContent";
        page.until(&format!("{shown} === '{restarts}'")).await;
    }
    let elements = page.run("return document.querySelectorAll('*').length;").await;
    Work { calls: calls(page).await, elements: elements.as_u64().unwrap() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_cost_of_a_change_is_independent_of_the_number_of_pods() {
    let cluster = Cluster::start().await;
    cluster.crowd(0..50).await;
    let Some(mut page) = Page::open(&cluster.dashboard("#pods")).await else { return };
    page.shows(".levels", "All50Healthy50").await;
    page.call("Profiler.enable", json!({})).await;
    let counting: Value = json!({ "callCount": true, "detailed": false });
    page.call("Profiler.startPreciseCoverage", counting).await;
    let few = work(&cluster, &mut page).await;
    cluster.crowd(50..5000).await;
    page.shows(".levels", "All5,000Healthy5,000").await;
    let many = work(&cluster, &mut page).await;
    assert_eq!(many.elements, few.elements, "only what is in sight exists");
    // Every second, the page updates some rows even if nothing has changed.
    assert!(few.calls > 1000 && many.calls < 2 * few.calls, "{few:?} {many:?}");
    // Scrolling reaches the last rows at once.
    page.run("document.querySelector('.scroller').scrollTop = 1e9;").await;
    page.shows(".row", "pod-04999").await;
}
