//! Requests about the allocations of workloads, and their logs.

use super::protocol::{Allocation, LogRequest, OUTPUT, Refusal, RefusalKind, unknown};
use super::server::{Answer, RequestHandler, answer, end, no_workloads};
use crate::workloads::{AllocationStatus, LogOptions, Workloads};
use crate::{Error, Result};
use bytes::Bytes;
use futures::TryFutureExt;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};

impl RequestHandler {
    pub(super) async fn allocations(&self, workload: &str) -> Answer {
        let (_, allocations) = self.workload(workload).await?;
        let summary = |it: AllocationStatus| Allocation {
            id: it.id,
            replica: it.replica,
            version: it.version,
            instance: it.instance,
            state: format!("{:?}", it.program.state).to_lowercase(),
            is_healthy: it.program.is_healthy,
            restarts: it.program.restarts,
            message: it.program.message,
        };
        answer(allocations.into_iter().map(summary).collect::<Vec<_>>())
    }

    pub(super) fn logs(self, request: LogRequest) -> BoxStream<'static, Bytes> {
        let chunks = async move { self.open_logs(request).await }.try_flatten_stream().boxed();
        let replies = stream::unfold(Some(chunks), async |open| {
            let mut chunks = open?;
            Some(match chunks.try_next().await {
                Ok(Some(chunk)) => ([&[OUTPUT], &chunk[..]].concat().into(), Some(chunks)),
                Ok(None) => (end(answer(())), None),
                Err(refusal) => (end(Err(refusal)), None),
            })
        });
        replies.boxed()
    }

    async fn open_logs(
        &self,
        request: LogRequest,
    ) -> Result<BoxStream<'static, Result<Bytes, Refusal>>, Refusal> {
        let LogRequest { workload, allocation, follows, previous, tail_lines, timestamps } =
            request;
        let (workloads, allocations) = self.workload(&workload).await?;
        let chosen = allocations.iter().rfind(|it| allocation.is_none_or(|id| id == it.id));
        let chosen = chosen.ok_or_else(|| {
            let which = allocation.map(|id| format!(" {id}")).unwrap_or_default();
            RefusalKind::NotFound.because(format!("{workload} has no allocation{which}"))
        })?;
        let options = LogOptions { previous, tail_lines, timestamps, ..LogOptions::default() };
        let read = if follows { Workloads::follow_logs } else { Workloads::logs };
        Ok(read(&workloads, chosen, options).err_into().boxed())
    }

    async fn workload(&self, name: &str) -> Result<(Workloads, Vec<AllocationStatus>), Refusal> {
        let workloads = match self.instance.workloads().await {
            Err(Error::Setting { .. }) => return Err(no_workloads()),
            opened => opened?,
        };
        let mut all = self.instance.last_known_workloads();
        match all.iter().position(|it| it.name == name) {
            Some(at) => Ok((workloads, all.swap_remove(at).allocations)),
            None => Err(unknown("workload", name, &Vec::from_iter(all.iter().map(|it| &it.name)))),
        }
    }
}
