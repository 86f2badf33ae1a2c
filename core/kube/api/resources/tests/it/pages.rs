//! Objects that are read page by page.

use crate::world::{World, kind};
use quorate_resources::{PageRequest, Revision};

#[tokio::test]
async fn objects_are_counted_once_however_many_pages_they_fill() {
    let world = World::new().await;
    for name in ["a", "b", "c", "d", "e"] {
        world.widget(name).await;
    }
    let first = PageRequest { limit: 2, ..PageRequest::new(kind(), Some("shop")) };
    let (mut request, mut pages) = (first.clone(), Vec::new());
    loop {
        let page = world.objects.page(request.clone()).await.unwrap();
        let names: String = page.items.iter().map(|item| item.metadata.name.as_str()).collect();
        pages.push((names, page.remaining));
        // Objects that are created later belong to no page.
        world.widget(&format!("x{}", pages.len())).await;
        request.revision = page.revision;
        match page.next {
            Some(next) => request.after = Some(next),
            None => break,
        }
    }
    assert_eq!(pages, [("ab".to_owned(), 3), ("cd".to_owned(), 1), ("e".to_owned(), 0)]);
    assert_eq!(world.store.counts(), 1);
    let now =
        world.objects.page(PageRequest { revision: Revision::NONE, ..request }).await.unwrap();
    assert_eq!((now.items.len(), now.remaining), (2, 2), "at another revision there are others");
    let all = world.objects.page(PageRequest { limit: 0, ..first }).await.unwrap();
    assert_eq!((all.items.len(), all.remaining, all.next), (8, 0, None));
    assert_eq!(world.store.counts(), 2);
}
