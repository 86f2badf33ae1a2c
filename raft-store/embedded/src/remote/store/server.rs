//! A member carries out the requests of other instances.

use super::wire::{self, Answer, Call, Request, Response, decode_range, invalid, unknown};
use super::{Lineage, STORE};
use crate::remote::network::MAX_REPLY_BYTES;
use crate::remote::{Network, Registration};
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryFutureExt, TryStreamExt};
use prost::Message;
use quorate_machine::Proposer;
use quorate_machine::unstable::CLUSTER_VERSION;
use quorate_member::MemberStore;
use quorate_mvcc::{Command, Outcome, Reply};
use quorate_seams::sync::Mutex;
use quorate_seams::{Seams, SharedClock, timeout};
use quorate_store::{Certainty, Error, ProgressRequester, Status, Store, Unavailability};
use quorate_types::{LeaseId, MemberId, Revision};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

type Answers = BoxStream<'static, Result<Answer, Error>>;

/// Offers a member's store to the [`crate::remote::RemoteStore`]s of its lineage, with all rights.
pub fn serve_store(
    network: &dyn Network,
    member: MemberStore,
    lineage: Lineage,
    seams: &Seams,
) -> Registration {
    let server = Arc::new(Server {
        member,
        lineage,
        clock: Arc::clone(&seams.clock),
        watches: Mutex::default(),
        is_closing: watch::Sender::new(false),
    });
    network.services().insert_closable(STORE, server.is_closing.clone(), move |request| {
        let server = Arc::clone(&server);
        let answers = Arc::clone(&server).serve(request).try_flatten_stream();
        answers.map(move |answer| server.encode(answer)).boxed()
    })
}

struct Server {
    member: MemberStore,
    lineage: Lineage,
    clock: SharedClock,
    /// The open watches, by the random ids that their callers gave them.
    watches: Mutex<BTreeMap<u64, ProgressRequester>>,
    is_closing: watch::Sender<bool>,
}

impl Server {
    async fn serve(self: Arc<Self>, request: Bytes) -> Result<Answers, Error> {
        let Request { lineage, seen, call, origin, version } =
            Request::decode(request).map_err(invalid)?;
        if Lineage::from(lineage) != self.lineage {
            return Ok(only(Answer::OtherLineage(self.lineage.into())));
        }
        let call =
            call.ok_or_else(|| invalid("the voter does not know this request: upgrade it"))?;
        let member = &self.member;
        // Reads pass, so that an instance can find out that it is too old, and stop.
        if matches!(call, Call::Command(_))
            && version < CLUSTER_VERSION
            && u32::from(member.cluster_version()) >= CLUSTER_VERSION
        {
            return Err(invalid(format!(
                "the cluster has reached version {CLUSTER_VERSION}, and refuses programs of Quorate 0.5: upgrade this program"
            )));
        }
        // A caller that comes from another member must not go back in time.
        if member.revision().0 < seen && !matches!(call, Call::Poll(_) | Call::KeepAlive(_)) {
            member.consensus().read_barrier().await.map_err(|error| {
                Error::decode_unavailable(error.to_string(), Certainty::DefinitelyNot)
            })?;
        }
        Ok(only(match call {
            Call::Watch(watch) => return self.watch(watch).await,
            Call::Poll(poll) => Answer::Report(self.report(poll).await),
            Call::Command(command) => {
                let command = Command::decode(command).map_err(invalid)?;
                let reply = self.execute(command, origin).await?;
                Answer::of_outcome(&Ok(reply))
            }
            Call::Range(range) => Answer::of_range(member.range(decode_range(range)?).await?),
            Call::Page(range) => Answer::of_range(member.page(decode_range(range)?).await?),
            Call::Join(join) => Answer::of_join(member.read_join(join.into_request()?).await?),
            Call::Progress(id) => {
                // A watch that has ended tells the reason in its own call.
                if let Some(progress) = self.watches.lock().get(&id) {
                    progress.request();
                }
                Answer::Accepted(())
            }
            Call::KeepAlive(id) => {
                Answer::Lease(lease(member.lease_keep_alive(LeaseId(id)).await?))
            }
            Call::TimeToLive(id) => {
                let found = member.lease_time_to_live(LeaseId(id)).await?;
                Answer::Lease(wire::Lease {
                    granted_seconds: found.granted.as_secs(),
                    keys: found.keys,
                    ..lease(found.remaining)
                })
            }
            Call::Leases(()) => Answer::Leases(wire::Leases {
                ids: member.leases().await?.iter().map(|id| id.0).collect(),
            }),
        }))
    }

    async fn execute(&self, command: Command, origin: u64) -> Outcome {
        let member = self.member.for_origin(origin);
        match command {
            Command::Txn(txn) => member.txn(txn).await.map(Reply::Txn),
            Command::Custom { machine, body } => {
                let (revision, answer) = member.propose(&machine, body).await?;
                Ok(Reply::Custom { revision, answer })
            }
            Command::Compact { revision } => {
                member.compact(revision).await?;
                Ok(Reply::Compacted { revision: member.revision() })
            }
            Command::LeaseGrant { id, ttl_seconds } => {
                let ttl = Duration::from_secs(ttl_seconds.try_into().map_err(invalid)?);
                member.lease_grant(id, ttl).await.map(Reply::LeaseGranted)
            }
            Command::LeaseRevoke { ids } if ids.len() == 1 => {
                member.lease_revoke(ids[0]).await?;
                Ok(Reply::LeaseRevoked { revision: member.revision() })
            }
            _ => Err(invalid("only members can propose this command")),
        }
    }

    async fn report(&self, poll: wire::Poll) -> wire::Report {
        let mut changes = self.member.status_watch();
        let differs = |status: &Status| {
            status.leader != poll.leader.map(MemberId) || status.term.0 != poll.term
        };
        let changed = async {
            // A member that has stopped answers no faster than one at rest.
            if changes.wait_for(differs).await.is_err() {
                std::future::pending::<()>().await;
            }
        };
        let mut is_closing = self.is_closing.subscribe();
        tokio::select! {
            biased;
            _ = timeout(&*self.clock, Duration::from_millis(poll.wait_millis.into()), changed) => {}
            // The caller's next poll is refused, and so it turns to another voter.
            _ = is_closing.wait_for(|is_closing| *is_closing) => {}
        }
        let status = self.member.status();
        wire::Report {
            member: status.member.0,
            leader: status.leader.map(|leader| leader.0),
            term: status.term.0,
            voters: self.member.consensus().voters().into_values().collect(),
            is_supported: true,
        }
    }

    async fn watch(self: Arc<Self>, watch: wire::Watch) -> Result<Answers, Error> {
        let id = watch.id;
        let progress = ProgressRequester::new();
        let batches =
            self.member.watch(watch.into_request()?.with_progress_requester(&progress)).await?;
        self.watches.lock().insert(id, progress);
        let open = OpenWatch { server: self, id };
        let batches = batches.map_ok(move |batch| {
            let _open = &open;
            Answer::Batch(batch.into())
        });
        Ok(only(Answer::Accepted(())).chain(batches).boxed())
    }

    fn encode(&self, answer: Result<Answer, Error>) -> Bytes {
        let answer =
            answer.unwrap_or_else(|error| Answer::of_outcome(&Err(self.for_caller(error))));
        let status = self.member.status();
        let response = Response {
            revision: status.revision.0,
            compacted: status.compacted.0,
            answer: Some(answer),
        };
        if response.encoded_len() <= MAX_REPLY_BYTES {
            return response.encode_to_vec().into();
        }
        let reason =
            format!("the answer has more than {MAX_REPLY_BYTES} bytes: read fewer keys at a time");
        self.encode(Err(match response.answer {
            // This tells the watcher to read the keys again, which it can do in pages.
            Some(Answer::Batch(batch)) => Error::Compacted {
                requested: Revision(batch.revision),
                compacted: Revision(batch.revision).next(),
            },
            _ => unknown(reason),
        }))
    }

    fn for_caller(&self, error: Error) -> Error {
        match error {
            // The caller's store has not failed: it goes on with another voter.
            Error::Fatal { reason } => unknown(format!("a voter has failed: {reason}")),
            refusal if Unavailability::of(&refusal) == Some(Unavailability::TooManyRequests) => {
                refusal
            }
            other => self.member.explain(other),
        }
    }
}

/// Forgets a watch when its stream is dropped.
struct OpenWatch {
    server: Arc<Server>,
    id: u64,
}

impl Drop for OpenWatch {
    fn drop(&mut self) {
        self.server.watches.lock().remove(&self.id);
    }
}

fn only(answer: Answer) -> Answers {
    stream::iter([Ok(answer)]).boxed()
}

fn lease(remaining: Duration) -> wire::Lease {
    let remaining_millis = u64::try_from(remaining.as_millis()).unwrap_or(u64::MAX);
    wire::Lease { remaining_millis, ..wire::Lease::default() }
}
