//! Users of the page, in a headless Chromium.

use crate::world::World;
use movie_recommender::ViewerSpec;
use quorate_test_support::chromium::Page;
use serde_json::json;

const NAME: &str = "Zoë <b>& friends</b>";

async fn open() -> Option<(World, Page)> {
    let world = World::new().await;
    world.publish_any().await;
    let page = Page::open(&format!("http://{}/", world.page)).await?;
    Some((world, page))
}

async fn enter(page: &mut Page) {
    page.until("document.activeElement.id === 'name'").await;
    page.write(NAME).await;
    page.click("#welcome button", "Start").await;
    page.until("document.querySelectorAll('#recommended li').length === 20").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rating_a_film_updates_the_list() {
    let Some((_world, mut page)) = open().await else { return };
    page.picture("films-welcome").await;
    enter(&mut page).await;
    page.shows("#who", NAME).await;
    page.shows("#model", "until you rate one").await;
    let films = "[...document.querySelectorAll('#recommended li')].map((one) => one.dataset.film)";
    let before = page.run(&format!("return {films};")).await;
    page.run("document.querySelectorAll('#rate li')[1].querySelectorAll('button')[4].click();")
        .await;
    page.shows("#model", "Based on your 1 rating").await;
    page.shows("#recommended .moved", "new").await;
    assert_ne!(page.run(&format!("return {films};")).await, before);
    page.until("document.getAnimations().length === 0").await;
    page.picture("films").await;

    // By keyboard: a digit rates the focused film, and a rated film is no longer recommended.
    let first = page.run(&format!("return {films}[0];")).await;
    page.run("document.querySelector('#recommended [tabindex=\"0\"]').focus();").await;
    page.press("4").await;
    page.shows("#model", "Based on your 2 ratings").await;
    page.until(&format!("!{films}.includes({first})")).await;
    page.click("#films label", "Only films I have rated").await;
    page.until("document.querySelectorAll('#rate li').length === 2").await;
    page.until("document.querySelectorAll('#rate .on').length === 9").await;

    page.shrink().await;
    page.fits().await;
    page.picture("films-phone").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_viewer_starts_over() {
    let Some((world, mut page)) = open().await else { return };
    page.run("localStorage.setItem('viewer', 'nobody');").await;
    page.visit(&format!("http://{}/", world.page)).await;
    enter(&mut page).await;
    page.click("#leave", "Not you?").await;
    page.until("document.activeElement.id === 'name'").await;
    page.shows("#who", "you").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_page_retries_until_the_services_are_up() {
    let world = World::new().await;
    let known = ViewerSpec { display_name: NAME.to_owned(), ..ViewerSpec::default() };
    world.viewers.add(Some("early"), known).await.unwrap();
    let url = format!("http://{}/", world.page);
    let Some(mut page) = Page::open(&url).await else { return };
    page.run("localStorage.setItem('viewer', 'early');").await;
    // The page retries after 2 s instead of 10.
    let hurry =
        "{ const every = setInterval; window.setInterval = (job, ms) => every(job, ms / 5); }";
    page.call("Page.addScriptToEvaluateOnNewDocument", json!({ "source": hurry })).await;
    page.visit(&url).await;
    page.shows("#status", "nothing on the volume yet").await;
    world.publish_any().await;
    page.until("document.querySelectorAll('#recommended li').length === 20").await;
    page.until("document.querySelector('#status').textContent === ''").await;
}
