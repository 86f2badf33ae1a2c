//! Requests about state machines: their versions, their time and their rows.

use super::protocol::{BY_OPERATOR, Refusal, RefusalKind, TableSize, unknown};
use super::server::{Answer, RequestHandler, answer};
use quorate_machine::operator::{Edited, Operator, Start};
use quorate_store::Certainty;

impl RequestHandler {
    pub(super) async fn hold_version(&self, machine: &str) -> Answer {
        let version = self.machine(machine)?.hold_version().await?;
        self.log(format_args!("holds the machine {machine} at version {version}"));
        answer(version)
    }

    pub(super) async fn dry_run(&self, machine: &str) -> Answer {
        answer(self.machine(machine)?.dry_run().await?)
    }

    pub(super) async fn activate_version(&self, machine: &str) -> Answer {
        let was_held = self.machine(machine)?.activate_version().await?;
        if was_held {
            self.log(format_args!("no longer holds the version of the machine {machine}"));
        }
        answer(was_held)
    }

    pub(super) async fn reset_time(&self, machine: &str) -> Answer {
        let seconds = self.machine(machine)?.reset_time().await?.as_secs();
        self.log(format_args!("has set the time of the machine {machine} back by {seconds} s"));
        answer(seconds)
    }

    pub(super) async fn tables(&self) -> Answer {
        let mut sizes = Vec::new();
        for machine in self.application_machines() {
            for table in machine.tables() {
                let (rows, bytes) = machine.size(table).await?;
                sizes.push(TableSize { table: full_name(&machine, table), rows, bytes });
            }
        }
        answer(sizes)
    }

    pub(super) async fn rows(&self, table: &str, start: Start, limit: usize) -> Answer {
        let (machine, table) = self.table(table)?;
        answer(machine.list(table, start, limit).await?)
    }

    pub(super) async fn row(&self, table: &str, key: &str) -> Answer {
        let (machine, table) = self.table(table)?;
        answer(machine.get(table, key).await?.ok_or_else(|| no_row(&machine, table, key))?)
    }

    pub(super) async fn edit(
        &self,
        table: &str,
        key: &str,
        digest: &str,
        row: Option<&str>,
    ) -> Answer {
        let (machine, table) = self.table(table)?;
        let edited = machine.edit(table, key, digest, row).await;
        let record = |has: &str| {
            let verb = if row.is_some() { "mended" } else { "deleted" };
            let table = full_name(&machine, table);
            let text = format!(
                "{BY_OPERATOR} {has} {verb} the row {key:?} of the table {table} without a command (its digest was {digest})"
            );
            tracing::warn!("{}", quorate_metrics::printable(&text));
            self.subject.event_log.keep(&*self.subject.clock, text);
        };
        match edited {
            Ok(Edited::Done) => {
                record("has");
                answer(())
            }
            Ok(Edited::Missing) => Err(no_row(&machine, table, key)),
            Ok(Edited::Changed) => {
                Err(RefusalKind::Changed
                    .because("the row has changed since it was read: get it again"))
            }
            Err(error) if error.certainty() == Certainty::Unknown => {
                record("may have");
                let reason =
                    format!("the row may or may not have changed, so get it again: {error}");
                Err(RefusalKind::Transient.because(reason))
            }
            Err(error) => Err(error.into()),
        }
    }

    fn machine(&self, name: &str) -> Result<Operator, Refusal> {
        let all = self.instance.machine_operators();
        let names: Vec<_> = all.iter().map(Operator::name).collect();
        all.into_iter().find(|it| it.name() == name).ok_or_else(|| unknown("machine", name, &names))
    }

    /// Without Quorate's own, whose rows have the secrets of workloads.
    fn application_machines(&self) -> impl Iterator<Item = Operator> {
        let all = self.instance.machine_operators().into_iter();
        all.filter(|machine| !machine.name().starts_with(super::OWN_NAMES))
    }

    /// The machine's name may be left out if only one has such a table.
    fn table(&self, name: &str) -> Result<(Operator, &'static str), Refusal> {
        let mut known = Vec::new();
        let mut found = Vec::new();
        for machine in self.application_machines() {
            let tables = machine.tables();
            known.extend(tables.iter().map(|table| full_name(&machine, table)));
            let is_meant = |table: &&str| *table == name || full_name(&machine, table) == name;
            if let Some(table) = tables.into_iter().find(is_meant) {
                found.push((machine, table));
            }
        }
        if found.len() > 1 {
            let names: Vec<_> = found.iter().map(|(machine, it)| full_name(machine, it)).collect();
            return Err(RefusalKind::Failed.because(format!("name one of {}", names.join(", "))));
        }
        found.pop().ok_or_else(|| unknown("declared table", name, &known))
    }
}

fn full_name(machine: &Operator, table: &str) -> String {
    format!("{}/{table}", machine.name())
}

fn no_row(machine: &Operator, table: &str, key: &str) -> Refusal {
    RefusalKind::NotFound.because(format!("{} has no row {key}", full_name(machine, table)))
}
