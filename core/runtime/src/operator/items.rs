//! Requests about the items of placements, and drains.

use super::protocol::{ItemName, ItemReport, Refusal, unknown};
use super::server::{Answer, RequestHandler, answer};
use quorate_placement::operator::ItemHandle;
use quorate_placement::overview::ItemFilter;
use quorate_placement::{Explanation, Registration};

impl RequestHandler {
    pub(super) async fn items(&self, placement: &str, filter: ItemFilter) -> Answer {
        filter.owner.iter().try_for_each(|name| self.check_instance(name))?;
        answer(self.with_placement(placement)?.list_items(placement, filter).await?)
    }

    pub(super) async fn explain(&self, name: &ItemName) -> Answer {
        report(&self.item(name).await?).await
    }

    pub(super) async fn pin(&self, name: &ItemName, instances: Vec<String>) -> Answer {
        instances.iter().try_for_each(|name| self.check_instance(name))?;
        let item = self.item(name).await?;
        let names = instances.join(", ");
        item.pin(instances).await?;
        self.log(format_args!(
            "has pinned {} of placement {} to {names}",
            item.key(),
            name.placement
        ));
        report(&item).await
    }

    pub(super) async fn unpin(&self, name: &ItemName) -> Answer {
        let item = self.item(name).await?;
        item.unpin().await?;
        self.log(format_args!("has unpinned {} of placement {}", item.key(), name.placement));
        report(&item).await
    }

    /// The instances log who drains.
    pub(super) async fn drain(&self, name: &str) -> Answer {
        self.check_instance(name)?;
        answer(self.instance.drain_instance(name).await?)
    }

    pub(super) async fn undrain(&self, name: &str) -> Answer {
        self.check_instance(name)?;
        answer(self.instance.undrain_instance(name).await?)
    }

    pub(super) fn check_instance(&self, name: &str) -> Result<(), Refusal> {
        let registration = self.registration()?;
        if registration.knows_instance(name) {
            return Ok(());
        }
        let live: Vec<_> =
            registration.instance_overview().live.into_iter().map(|it| it.name).collect();
        Err(unknown("instance", name, &live))
    }

    async fn item(&self, ItemName { placement, key }: &ItemName) -> Result<ItemHandle, Refusal> {
        Ok(self.with_placement(placement)?.find_item(placement, key).await?)
    }

    fn with_placement(&self, name: &str) -> Result<Registration, Refusal> {
        let registration = self.registration()?;
        let mut open = registration.placement_names();
        open.retain(|it| !it.starts_with(super::OWN_NAMES));
        if !open.iter().any(|it| it == name) {
            return Err(unknown("placement", name, &open));
        }
        Ok(registration)
    }
}

async fn report(item: &ItemHandle) -> Answer {
    let explanation = item.explain().await?;
    let summary = explanation.to_string();
    let Explanation { owners, moving_to, unplaced, misplaced, pinned_to, failures, .. } =
        explanation;
    let owners = owners.iter().map(|owner| owner.name().to_owned()).collect();
    let key = item.key();
    answer(ItemReport { key, summary, owners, moving_to, pinned_to, unplaced, misplaced, failures })
}
