//! The command `versions dry-run`.

use super::Session;
use super::terminal::Outcome;
use crate::operator::protocol::{Refusal, RefusalKind, Request};
use quorate_machine::operator::DryRun;
use quorate_metrics::printable;
use serde_json::json;

impl Session<'_> {
    /// A release that only adds an index has the version of the former one, so instances are asked until one has something to try. The
    /// copy may fill an instance's memory, so no other is asked after a failure.
    pub(super) async fn dry_run(&self, machine: String, instance: Option<String>) -> Outcome<()> {
        let (mut instance, others) = match instance {
            Some(name) => (name, Vec::new()),
            None => self.most_upgraded(&machine).await?,
        };
        let mut passed = self.dry_run_on(&instance, &machine).await?;
        for other in others {
            if !passed.tried.is_empty() {
                break;
            }
            passed = self.dry_run_on(&other, &machine).await?;
            instance = other;
        }
        let DryRun { version, tried } = passed;
        let message = if tried.is_empty() {
            format!(
                "nothing was tried: {instance} supports version {version} of {machine}, and has no migration or index that is due. If \
                 the new release has one, ask an instance that runs it"
            )
        } else {
            let tried = tried.join(" or ");
            format!(
                "the dry run on {instance} has passed: no row of {machine} stops {tried} of version {version}"
            )
        };
        let result =
            json!({ "message": message, "instance": instance, "version": version, "tried": tried });
        self.terminal.show(&result, || printable(&message))
    }

    async fn dry_run_on(&self, instance: &str, machine: &str) -> Result<DryRun, Refusal> {
        let request = Request::DryRun { machine: machine.to_owned() };
        let answer = self.operator.ask_instance(instance, &request);
        let progress = || std::future::ready(format!("{instance} works on a copy of {machine}"));
        let tried = self.terminal.with_progress(answer, progress).await;
        tried.map_err(|Refusal { kind, reason }| match kind {
            RefusalKind::NotHere | RefusalKind::Elsewhere => {
                kind.because(format!("{instance} cannot try {machine}: {reason}"))
            }
            _ => kind.because(format!("the dry run on {instance} has failed: {reason}")),
        })
    }

    /// The live instances that support the highest version: the one to ask first, which is the one that answers if possible, and the others.
    async fn most_upgraded(&self, machine: &str) -> Outcome<(String, Vec<String>)> {
        let machines = self.fetch_status().await?.machines;
        let found = machines.into_iter().find(|it| it.name == machine);
        let supported = found.map(|it| it.supported).unwrap_or_default();
        let greeting = self.operator.refresh().await?;
        let mut live = Vec::from_iter(greeting.instances.into_keys());
        let highest = live.iter().map(|name| supported.get(name)).max().flatten();
        live.retain(|name| supported.get(name) == highest);
        live.sort_by_key(|name| *name == greeting.name);
        Ok((live.pop().unwrap_or(greeting.name), live))
    }
}
