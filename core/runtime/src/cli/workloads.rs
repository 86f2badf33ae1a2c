//! The commands `workloads` and `logs`.

use super::Session;
use super::arguments::Logs;
use super::columns::{Columns, cell};
use super::terminal::{Outcome, write_output};
use crate::operator::protocol::{Allocation, LogRequest, RefusalKind, Request};
use crate::status::WorkloadSummary;

impl Session<'_> {
    pub(super) async fn workloads(&self, workload: Option<String>) -> Outcome<()> {
        let Some(workload) = workload else {
            let all = self.fetch_status().await?.workloads;
            return self.terminal.show(&all, || summaries(&all).to_string());
        };
        let all: Vec<Allocation> = self.operator.ask(&Request::Allocations { workload }).await?;
        let row = |it: &Allocation| {
            [
                it.id.to_string(),
                it.replica.to_string(),
                it.version.to_string(),
                it.instance.clone(),
                if it.is_healthy { "healthy".to_owned() } else { it.state.clone() },
                it.restarts.to_string(),
                cell(it.message.as_ref()),
            ]
        };
        let heading =
            ["ALLOCATION", "REPLICA", "VERSION", "INSTANCE", "STATE", "RESTARTS", "MESSAGE"];
        self.terminal.show(&all, || Columns::new(heading, all.iter().map(row)).to_string())
    }

    /// The output is the program's own bytes, in either format.
    pub(super) async fn logs(&self, arguments: Logs) -> Outcome<()> {
        let Logs { workload, allocation, follow: follows, previous, tail: tail_lines, timestamps } =
            arguments;
        let request =
            LogRequest { workload, allocation, follows, previous, tail_lines, timestamps };
        let mut unwritten = None;
        let mut print = |bytes: &[u8]| {
            unwritten = write_output(bytes).err();
            unwritten.as_ref().map_or(Ok(()), |it| Err(RefusalKind::Failed.because(it.to_string())))
        };
        let sent = self.operator.send(&Request::Logs(request), &mut print).await;
        match unwritten {
            Some(error) => Err(error.into()),
            None => Ok(sent.map(drop)?),
        }
    }
}

pub(super) fn summaries(all: &[WorkloadSummary]) -> Columns<5> {
    let row = |it: &WorkloadSummary| {
        let healthy = it.healthy.values().sum::<usize>().to_string();
        [
            it.name.clone(),
            it.state.clone(),
            it.version.to_string(),
            healthy,
            cell(it.message.as_ref()),
        ]
    };
    Columns::new(["WORKLOAD", "STATE", "VERSION", "HEALTHY", "MESSAGE"], all.iter().map(row))
}
