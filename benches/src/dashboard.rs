//! `quorate-bench dashboard`: how fast the page loads, how soon it shows a change, and how smoothly
//! it scrolls, in a headless Chromium.

use crate::Outcome;
use crate::api::MiniKube;
use crate::figure::{print, quantile};
use chromium::Page;
use quorate_test_support::chromium;
use serde_json::{Value, json};

const VISITS: usize = 9;
const CHANGES: usize = 20;
const SCROLLS: usize = 7;
const FEW: u32 = 50;
const MANY: u32 = 5000;

/// Milliseconds from the start of a page load until all lists have been read and are being watched.
const LIVE: &str = "
while (!document.querySelector('#connection').textContent.includes('live')) {
  await new Promise(requestAnimationFrame);
}
return performance.now();";

/// Creates a pod through the API. No scheduler handles it, so it stays pending and needs attention.
const CREATE: &str = "
const create = async (name) => {
  const spec = { schedulerName: 'nobody', containers: [{ name: 'main', image: 'none' }] };
  const body = JSON.stringify({ apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec });
  const headers = { 'Content-Type': 'application/json' };
  const created = await fetch('../api/v1/namespaces/default/pods', { method: 'POST', headers, body });
  if (!created.ok) throw new Error(await created.text());
};";

/// Waits for the row of a new pod, whose name puts it first in the list. The time includes the
/// request that creates it.
const CHANGE: &str = "
window.first = (window.first ?? 1000000) - 1;
const name = `a-${window.first}`;
const begun = performance.now();
await create(name);
while (!document.querySelector('.scroller').textContent.includes(name)) {
  await new Promise(requestAnimationFrame);
}
return performance.now() - begun;";

/// Scrolls a little in each frame, and returns the frame times in milliseconds.
const SCROLL: &str = "
const scroller = document.querySelector('.scroller');
const times = [];
let last = await new Promise(requestAnimationFrame);
for (let step = 1; step <= 100; step += 1) {
  scroller.scrollTop = (step * 300) % (scroller.scrollHeight - scroller.clientHeight);
  const now = await new Promise(requestAnimationFrame);
  times.push(now - last);
  last = now;
}
scroller.scrollTop = 0;
return times;";

pub(crate) async fn run() -> Outcome<()> {
    let server = MiniKube::start()?;
    let address = format!("http://{}/dashboard/", server.address);
    let Some(mut page) = Page::open(&address).await else { return Ok(()) };
    visits(&mut page, &address).await?;
    crowd(&mut page, 0, FEW).await;
    let seen = changes(&mut page).await?;
    print("a new pod is seen", "ms", seen);
    let few = frames(&mut page).await?;
    print("frame time, p95, scrolling 50 pods", "ms", few);
    crowd(&mut page, FEW, MANY).await;
    let seen = changes(&mut page).await?;
    print("a new pod is seen among 5,000", "ms", seen);
    print("frame time, p95, scrolling 5,000 pods", "ms", frames(&mut page).await?);
    Ok(())
}

/// Loads the page repeatedly.
async fn visits(page: &mut Page, address: &str) -> Outcome<()> {
    // Disable the cache, so that each visit is like the first. This works only while network events
    // are enabled.
    page.call("Network.enable", json!({})).await;
    page.call("Network.setCacheDisabled", json!({ "cacheDisabled": true })).await;
    let (mut paints, mut lives) = (Vec::new(), Vec::new());
    for visit in 0..VISITS {
        page.visit(&format!("{address}?{visit}#pods")).await;
        lives.push(number(&page.run(LIVE).await)?);
        let paint = "performance.getEntriesByName('first-contentful-paint')[0]";
        page.until(paint).await;
        paints.push(number(&page.run(&format!("return {paint}.startTime;")).await)?);
    }
    print("first paint", "ms", paints);
    print("all lists are loaded and watched", "ms", lives);
    Ok(())
}

/// Creates a range of pods, and waits until the page shows them.
async fn crowd(page: &mut Page, from: u32, to: u32) {
    let writer = format!("while (next < {to}) await create(`pod-${{next++}}`);");
    let writers = format!("Array.from({{ length: 6 }}, async () => {{ {writer} }})");
    page.run(&format!("{CREATE} let next = {from}; await Promise.all({writers});")).await;
    let all = "document.querySelector('.levels b').textContent.replace(',', '')";
    page.until(&format!("Number({all}) >= {to}")).await;
}

async fn changes(page: &mut Page) -> Outcome<Vec<f64>> {
    let mut times = Vec::new();
    for _ in 0..CHANGES {
        times.push(number(&page.run(&format!("{CREATE}{CHANGE}")).await)?);
    }
    Ok(times)
}

/// The 95th percentile of the frame time, for each time that the page is scrolled.
async fn frames(page: &mut Page) -> Outcome<Vec<f64>> {
    let mut slow = Vec::new();
    for _ in 0..SCROLLS {
        let times = page.run(SCROLL).await;
        let times = times.as_array().ok_or("the page does not scroll")?.iter().map(number);
        let times = times.collect::<Outcome<Vec<f64>>>()?;
        slow.push(quantile(&times, 0.95));
    }
    Ok(slow)
}

fn number(value: &Value) -> Outcome<f64> {
    value.as_f64().ok_or_else(|| format!("the page gives {value} in place of a time").into())
}
