//! The commands that act on one instance, or on the whole cluster: `drain`, `undrain`, `remove`, `found` and `backup`.

use super::Session;
use super::arguments::Confirmation;
use super::columns::size;
use super::status::work_of;
use super::terminal::{Exit, Outcome};
use crate::operator::protocol::{RefusalKind, Request};
use crate::status::{InstanceState, Role};
use quorate_metrics::printable;
use serde_json::json;
use std::future::ready;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

impl Session<'_> {
    pub(super) async fn drain(&self, name: &str) -> Outcome<()> {
        let progress = async || match self.fetch_status().await {
            Ok(status) => format!("{name} still has {}", work_of(&status, name).unwrap_or(0)),
            Err(_) => "no instance answers".to_owned(),
        };
        let drained = self.terminal.with_progress(self.operator.drain(name), progress).await;
        if drained.as_ref().is_err_and(|refusal| refusal.kind == RefusalKind::Failed) {
            self.terminal.note(&format!(
                "{name} goes on draining, and takes no work until `undrain {name}`"
            ));
        }
        drained?;
        self.terminal.done(&format!("{name} is drained, and takes no work until `undrain {name}`"))
    }

    pub(super) async fn undrain(&self, instance: String) -> Outcome<()> {
        let message = format!("{instance} takes work again");
        self.operator.ask::<()>(&Request::Undrain { instance }).await?;
        self.terminal.done(&message)
    }

    pub(super) async fn remove(&self, instance: String, confirmation: Confirmation) -> Outcome<()> {
        let status = self.fetch_status().await?;
        let known = status.instances.iter().find(|it| it.name == instance);
        if known.is_some_and(|it| it.state == InstanceState::Starting) {
            return Err(Exit::Failed.because(format!("{instance} is starting: stop it first")));
        }
        let mut consequence = vec![format!("No item will wait for {instance} any more.")];
        if known.is_some_and(|it| it.role.is_some()) {
            consequence.push("Its copy of the store will not count again.".to_owned());
        }
        if known.is_some_and(|it| it.role == Some(Role::Voter)) {
            let text =
                "The cluster will have one voter fewer, until another instance takes the vote.";
            consequence.push(text.to_owned());
        }
        self.terminal.confirm(confirmation.yes, &consequence).await?;
        let request = Request::Remove { instance: instance.clone() };
        let progress = || ready(format!("waiting until the lease of {instance} has expired"));
        self.terminal.with_progress(self.operator.ask::<()>(&request), progress).await?;
        self.terminal.done(&format!("{instance} is removed"))
    }

    pub(super) async fn found(&self) -> Outcome<()> {
        let address = self.own_address()?;
        let failed = |reason: &str| Exit::Failed.because(format!("{address}: {reason}"));
        let before = self.operator.greet_at(address).await.map_err(|it| failed(&it.reason))?;
        let progress = || ready(format!("{address} makes sure that there is no cluster yet"));
        let founding = self.operator.ask_at::<u64>(address, &Request::Found);
        let id = self.terminal.with_progress(founding, progress).await;
        let id = format!("{:x}", id.map_err(|it| failed(&it.reason))?);
        let verb = if before.lineage.is_some() { "already belongs" } else { "now belongs" };
        let text = || printable(format_args!("{} {verb} to the cluster {id}", before.name));
        self.terminal.show(&json!({ "cluster_id": id }), text)
    }

    pub(super) async fn backup(&self, file: &Path) -> Outcome<()> {
        let received = AtomicU64::new(0);
        let progress = || ready(format!("received {}", size(received.load(Ordering::Relaxed))));
        let bytes =
            self.terminal.with_progress(self.operator.backup(file, &received), progress).await?;
        let file = file.display().to_string();
        let text = || printable(format_args!("wrote {} to {file}", size(bytes)));
        self.terminal.show(&json!({ "file": file, "bytes": bytes }), text)
    }
}
