//! Disaster recovery: turning one member into a single-member cluster after the majority is lost
//! for good.

use crate::data_dir::{DataDir, owner_with_log};
use crate::error::Error;
use crate::log_repair::{FoundLog, reliable_part};
use crate::member::{blocking, open_state, state_options};
use crate::options::MemberOptions;
use crate::restoring;
use quorate_log::{Identity, LogId, RaftLog};
use quorate_mvcc::{Applied, RocksDb};
use quorate_raft::{ClusterMember, Role};
use quorate_seams::Seams;
use std::path::Path;
use std::sync::mpsc;

/// Turns a stopped member into the only member of its cluster, which keeps its cluster id; start
/// the member afterwards. Its data stays; whatever only the other members had is lost. It begins a
/// new lineage: they are refused with their old data directories, and end when they reach it.
///
/// # Errors
/// The directory is in use or belongs to another member, or the member has never run.
pub async fn force_new_cluster(
    options: MemberOptions,
    addr: impl Into<String> + Send,
    seams: Seams,
) -> Result<(), Error> {
    let addr = addr.into();
    blocking("forcing a new cluster", move || force(&options, addr, &seams)).await
}

fn force(options: &MemberOptions, addr: String, seams: &Seams) -> Result<(), Error> {
    restoring::check(&*seams.disk, &options.data_dir)?;
    if owner_with_log(&seams.disk, &options.data_dir, options.wal_dir.as_deref())?.is_none() {
        // `DataDir::open` would initialize the directory for a new member.
        let missing = std::io::Error::other("it has no file `identity`: no member has run there");
        return Err(Error::io(&options.data_dir)(missing));
    }
    let dir = DataDir::of_member(&seams.disk, options, true)?;
    let path = options.wal_dir.clone().unwrap_or_else(|| dir.log());
    dir.check_log(&seams.disk, &path)?;
    let identity = Identity { cluster: options.cluster, member: options.id };
    let failed = |source| Error::Log { path: path.clone(), source };
    let log = FoundLog::open(seams.disk.clone(), &path, identity, options.log)?
        .repair_alone(&dir.state())?;
    skip_applied(&log, &applied(options, &dir.state())?).map_err(failed)?;
    let (told, durable) = mpsc::channel();
    let alone = ClusterMember::new(options.id, addr, Role::Voter);
    // A send fails only after this function has returned with an error.
    let done = Box::new(move |result| drop(told.send(result)));
    let appended = quorate_raft::force_new_cluster(&log, &alone, seams.clock.wall(), done)
        .map_err(Error::io(&path));
    // This waits for the write, also in a simulation, which has no other thread.
    log.close();
    appended?;
    match durable.into_iter().next() {
        Some(result) => result.map_err(failed),
        None => Err(Error::io(&path)(std::io::Error::other(
            "the log was closed before the write was durable",
        ))),
    }
}

/// The last entry that the state in this directory has.
fn applied(options: &MemberOptions, path: &Path) -> Result<Applied, Error> {
    if let Some(platform) = &options.platform {
        return Ok(open_state(path, state_options(options), Some(&**platform))?.applied());
    }
    let found = RocksDb::inspect(path, 0);
    Ok(reliable_part(&found.map_err(|source| Error::State { path: path.to_owned(), source })?))
}

/// A leader whose log has hung may have applied more than that log has. Its next start would skip the log's end, and with it the
/// forced membership.
fn skip_applied(log: &RaftLog, applied: &Applied) -> Result<(), quorate_log::Error> {
    let Some(index) = applied.index else { return Ok(()) };
    if log.state().last.is_some_and(|last| last.index < index) {
        // The log writes in order, so the wait for the membership covers this too.
        log.purge(LogId { term: applied.term, index }, Box::new(drop))?;
    }
    Ok(())
}
