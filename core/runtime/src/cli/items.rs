//! The commands `owners`, `explain`, `pin` and `unpin`.

use super::Session;
use super::arguments::{Item, Owners};
use super::columns::{Columns, cell};
use super::terminal::Outcome;
use crate::operator::protocol::{ItemName, ItemReport, Request};
use crate::status::PlacementStatus;
use quorate_metrics::printable;
use quorate_placement::overview::{ItemFilter, ItemList, ListedItem};

impl Session<'_> {
    pub(super) async fn owners(&self, arguments: Owners) -> Outcome<()> {
        let Owners { placement, instance, key, unsettled, limit } = arguments;
        let Some(placement) = placement else {
            let all = self.fetch_status().await?.placements;
            return self.terminal.show(&all, || placements(&all).to_string());
        };
        let filter = ItemFilter {
            key: key.unwrap_or_default(),
            owner: instance,
            is_unsettled: unsettled,
            skip: 0,
            limit: if limit == 0 { usize::MAX } else { limit },
        };
        let list: ItemList = self.operator.ask(&Request::Items { placement, filter }).await?;
        let row = |ListedItem { key, owners, moving_to, pinned_to, reason }: &ListedItem| {
            let owners = if owners.is_empty() { "none".to_owned() } else { owners.join(",") };
            [
                key.clone(),
                owners,
                cell(moving_to.as_ref()),
                pinned_to.join(","),
                cell(reason.as_ref()),
            ]
        };
        let heading = ["KEY", "OWNERS", "MOVING TO", "PINNED TO", "REASON"];
        self.terminal
            .show(&list, || Columns::new(heading, list.items.iter().map(row)).to_string())?;
        if list.is_stale {
            self.terminal.note("no leader answers, so these are the owners as last known");
        }
        if list.items.len() < list.total {
            let shown = list.items.len();
            self.terminal.note(&format!("{shown} of {} items: --limit 0 lists all", list.total));
        }
        Ok(())
    }

    pub(super) async fn explain(&self, item: Item) -> Outcome<()> {
        self.show_item(&Request::Explain(item.into())).await
    }

    pub(super) async fn pin(&self, item: Item, instances: Vec<String>) -> Outcome<()> {
        self.show_item(&Request::Pin { item: item.into(), instances }).await
    }

    pub(super) async fn unpin(&self, item: Item) -> Outcome<()> {
        self.show_item(&Request::Unpin(item.into())).await
    }

    async fn show_item(&self, request: &Request) -> Outcome<()> {
        let report: ItemReport = self.operator.ask(request).await?;
        self.terminal
            .show(&report, || printable(format_args!("{}: {}", report.key, report.summary)))
    }
}

impl From<Item> for ItemName {
    fn from(Item { placement, key }: Item) -> Self {
        Self { placement, key }
    }
}

pub(super) fn placements(all: &[PlacementStatus]) -> Columns<6> {
    let row = |it: &PlacementStatus| {
        let note = if it.is_stale { "as last known" } else { "" };
        let [items, unowned, moving, failing] =
            [it.items, it.unowned, it.moving, it.failing].map(|count| count.to_string());
        [it.name.clone(), items, unowned, moving, failing, note.to_owned()]
    };
    let heading = ["PLACEMENT", "ITEMS", "UNOWNED", "MOVING", "FAILING", "NOTE"];
    Columns::new(heading, all.iter().map(row))
}
