//! Code of the application that panics or hangs.

use crate::releases::Release;
use crate::world::{Widget, World, widget};
use futures::poll;
use quorate_resources::{
    Admission, Admitted, Change, Claims, Error, KindInfo, Object, Objects, Operation,
};
use serde_json::json;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

/// Does what the name of the object says.
#[derive(Debug)]
struct Careless;

#[async_trait::async_trait]
impl Admission for Careless {
    fn name(&self) -> &'static str {
        "Careless"
    }

    async fn admit(
        &self,
        objects: &Objects,
        _: Operation,
        new: &mut Object,
        _: Option<&Object>,
    ) -> Result<Claims, Error> {
        match new.metadata.name.as_str() {
            "panic" => panic!("no team"),
            "hang" => std::future::pending().await,
            "slow" => objects.seams().clock.sleep(Duration::from_secs(5)).await,
            _ => {}
        }
        Ok(Claims::default())
    }

    async fn admit_all(&self, _: &Objects, all: &[Admitted<'_>]) -> Result<Vec<Change>, Error> {
        assert!(all.iter().all(|it| it.object.metadata.name != "panic-together"));
        Ok(Vec::new())
    }
}

#[tokio::test]
async fn an_admission_plugin_fails_only_the_object_on_which_it_panics_or_hangs() {
    let world = World::new().await;
    let objects = world.objects.clone().with_admission(Arc::new(Careless));
    let names = ["panic", "hang", "slow", "good", "panic-together"];
    let groups = names.map(|name| vec![Change::Create(widget(name, json!({ "size": 1 })))]);
    let mut commit = pin!(objects.commit_each(groups.into()));
    let mut waits = [(1, false), (30, true)].into_iter();
    let results = loop {
        if let Poll::Ready(results) = poll!(&mut commit) {
            break results.unwrap();
        }
        if world.clock.next_deadline().is_some() {
            let (seconds, is_written) = waits.next().unwrap();
            assert_eq!(world.read("good").await.is_some(), is_written);
            world.clock.advance(Duration::from_secs(seconds));
        }
        tokio::task::yield_now().await;
    };
    let [
        Err(Error::Panicked { message, .. }),
        Err(Error::TimedOut { .. }),
        Ok(_),
        Ok(_),
        Err(Error::Panicked { .. }),
    ] = &results[..]
    else {
        panic!("{results:?}");
    };
    assert_eq!(message, "admission plugin Careless panicked in admit: no team");
}

#[tokio::test]
async fn a_panic_in_the_rules_of_a_kind_is_an_error() {
    let info = KindInfo { namespaced: false, ..KindInfo::of::<Widget>() };
    for info in [
        KindInfo { default: |_| panic!(), ..info.clone() },
        KindInfo { validate: |_, _| panic!(), ..info },
    ] {
        let created = Release::first(info).create(json!({ "size": 1 })).await;
        assert!(matches!(created, Err(Error::Panicked { .. })), "{created:?}");
    }
}
