//! What users do with the page.

use crate::base::{create, pod};
use crate::chromium::Page;
use crate::cluster::{Cluster, LAST_WORDS};
use serde_json::json;

async fn open(cluster: &Cluster, place: &str) -> Option<Page> {
    Page::open(&cluster.dashboard(place)).await
}

#[tokio::test]
async fn it_says_why_a_pod_is_pending_and_why_another_one_fails() {
    let cluster = Cluster::start().await;
    let Some(mut page) = open(&cluster, "").await else { return };
    page.shows("#list", "No problems").await;
    cluster.deploy("training", "large:1", 2).await;
    cluster.deploy("broken", "broken:1", 1).await;
    page.shows(".entries .wait", "Insufficient cpu").await;
    page.shows(".entries .wait", "One of 2 pods").await;
    page.shows(".entries .wait", "Lower resources.requests.cpu").await;
    // The log explains more than the exit code.
    page.shows(".entries .bad", "Address already in use").await;
    page.shows(".entries .bad", LAST_WORDS).await;

    page.click(".entries .wait a", "One of 2 pods").await;
    page.shows("#details .finding", "Not enough cpu is free on the only node").await;
    page.press("Escape").await;
    page.until("document.querySelector('#details').hidden").await;
}

/// Delays the list of nodes until the test calls `allow`.
const NODES_LATER: &str = "
const ask = window.fetch;
window.fetch = async (url, options) => {
  if (String(url).includes('/api/v1/nodes?')) await new Promise((done) => { window.allow = done; });
  return ask(url, options);
};";

#[tokio::test]
async fn pods_that_wait_for_the_same_are_explained_together_by_nodes_that_are_read_later() {
    let cluster = Cluster::start().await;
    for name in ["hungry-1", "hungry-2"] {
        let mut pod = pod(name, "large:1");
        pod["spec"]["containers"][0]["resources"] = json!({ "requests": { "cpu": "64" } });
        create(&cluster.objects, pod).await;
    }
    let Some(mut page) = open(&cluster, "#pods").await else { return };
    let states = "[...document.querySelectorAll('.row .what')].map((one) => one.textContent)";
    page.until(&format!("{states}.join() === 'Insufficient cpu,Insufficient cpu'")).await;
    page.call("Page.addScriptToEvaluateOnNewDocument", json!({ "source": NODES_LATER })).await;
    page.visit(&cluster.dashboard("?again")).await;
    page.shows(".tile", "Pods running").await;
    page.until("window.allow").await;
    page.run("allow();").await;
    page.shows(".entries .wait", "no node has more than 4 (node-1)").await;
    page.shows(".entries .wait", "2 pods, such as hungry-").await;
    page.until("document.querySelectorAll('.entries li').length === 1").await;
}

#[tokio::test]
async fn a_rollout_can_be_followed() {
    let cluster = Cluster::start().await;
    cluster.deploy("web", "web:1", 3).await;
    let Some(mut page) = open(&cluster, "#workloads").await else { return };
    page.shows(".row", "3/3").await;
    page.click(".row", "web").await;
    page.shows("#details .line", "Revision 1").await;
    cluster.roll_out("web", "web:2").await;
    page.shows("#details .line", "Revision 2 new").await;
    page.shows("#details .line", "web:2").await;
    page.until("!document.querySelector('#details').textContent.includes('Revision 1')").await;
    page.shows("#details .finding", "3 of 3 pods are ready.").await;
    page.shows("#details h3", "3 pods").await;
}

#[tokio::test]
async fn a_log_and_a_terminal_open_by_keyboard() {
    let cluster = Cluster::start().await;
    cluster.deploy("web", "web:1", 1).await;
    let Some(mut page) = open(&cluster, "#pods").await else { return };
    page.shows(".row", "Running").await;
    for key in ["ArrowDown", "ArrowDown", "Enter"] {
        page.press(key).await;
    }
    page.shows("#details h2", "web-").await;
    page.press("l").await;
    page.shows(".log .text", "ready to serve").await;
    page.shows(".log .text", "still there").await;
    page.until("document.querySelectorAll('.log .text div').length === 2").await;
    page.press("t").await;
    page.shows(".terminal .screen .front-2", "box").await;
    page.write("make tea").await;
    page.shows(".terminal .screen", "box> make tea").await;
    // The terminal stays open while another tab is shown.
    page.click("#details nav a", "YAML").await;
    page.shows("#details pre", "kind: Pod").await;
    page.click("#details nav a", "Terminal").await;
    page.shows(".terminal .screen", "box> make tea").await;
}

#[tokio::test]
async fn a_list_is_narrowed_by_words_and_states() {
    let cluster = Cluster::start().await;
    cluster.deploy("web", "web:1", 3).await;
    cluster.deploy("broken", "broken:1", 2).await;
    let Some(mut page) = open(&cluster, "#pods").await else { return };
    let rows = "[...document.querySelectorAll('.row')].map((one) => one.textContent)";
    page.shows(".levels", "All5Failing2Healthy3").await;
    page.click(".levels button", "Failing").await;
    page.until(&format!("{rows}.length === 2 && {rows}.every((one) => one.includes('broken'))"))
        .await;
    page.click(".levels button", "All").await;
    page.press("/").await;
    page.write("web runn").await;
    page.until(&format!("{rows}.length === 3 && {rows}.every((one) => one.includes('web'))")).await;
    page.shows(".levels", "All3Healthy3").await;
}

/// Visits every list, and every tab of a pod.
async fn tour(page: &mut Page, size: &str) {
    for view in ["Attention", "Workloads", "Services", "Nodes", "Store", "Events", "Pods"] {
        page.click("#views a", view).await;
        page.until(&format!(
            "document.querySelector('#views [aria-current=page]').textContent.startsWith('{view}')"
        ))
        .await;
        if view == "Store" {
            page.shows(".store tr", "Leader").await;
        }
        page.fits().await;
        page.picture(&format!("{size}-{view}")).await;
    }
    page.click(".row", "web-").await;
    page.shows("#details .finding", "No problems found.").await;
    page.fits().await;
    page.picture(&format!("{size}-summary")).await;
    for tab in ["Logs", "Terminal", "YAML"] {
        page.click("#details nav a", tab).await;
        page.fits().await;
        page.picture(&format!("{size}-{tab}")).await;
    }
    page.shows("#details pre", "image: web:<b>one</b>").await;
}

#[tokio::test]
async fn a_phone_has_room_for_everything_and_texts_stay_texts() {
    let cluster = Cluster::start().await;
    cluster.deploy("web", "web:<b>one</b>", 1).await;
    cluster.deploy("broken", "broken:1", 2).await;
    let Some(mut page) = open(&cluster, "").await else { return };
    page.shows(".entries .bad", "Address already in use").await;
    tour(&mut page, "wide").await;
    page.press("Escape").await;
    page.until("document.querySelector('#details').hidden").await;
    page.shrink().await;
    tour(&mut page, "phone").await;
}
