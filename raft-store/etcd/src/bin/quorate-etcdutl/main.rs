//! quorate-etcdutl: imports the data of an etcd into quorate-etcd, while neither is running, and
//! salvages the data of a damaged member.
//!
//! ```text
//! quorate-etcdutl snapshot status FILE [-w simple|table|json|fields]
//! quorate-etcdutl snapshot restore FILE --data-dir DIR [--skip-hash-check]
//! quorate-etcdutl import ETCD-DATA-DIR --data-dir DIR
//! quorate-etcdutl salvage FILE --data-dir DIR [--wal-dir DIR]
//! ```
//!
//! FILE is the output of `etcdctl snapshot save`, taken from etcd 3.4 to 3.6 or from quorate-etcd.
//! The flags are those of `etcdutl snapshot restore`: `--name`, `--initial-cluster`,
//! `--initial-cluster-token`, `--initial-advertise-peer-urls`, `--wal-dir`, and `--bump-revision`
//! with `--mark-compacted`, which keep clients with a cache from mistaking new changes for old
//! ones. For a cluster with several members, restore the same file once for each member, and start
//! all of them. For the opposite direction, run `etcdctl snapshot save` on quorate-etcd and
//! `etcdutl snapshot restore`. `salvage` writes such a FILE, and lists what it lacks.

mod arguments;
mod status;
mod wal_dir;

use arguments::{Arguments, Failure, UsageError};
use quorate_etcd::snapshot::{Imported, RevisionBump, SnapshotFile, import, save};
use quorate_etcd::{InitialCluster, InitialMember};
use quorate_member::{Restore, SalvageOptions};
use quorate_metrics::draw_progress;
use quorate_seams::Seams;
use std::ffi::OsString;
use std::io::{Write, stdout};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// The exit code of etcd's tools for invalid arguments.
const BAD_ARGUMENTS: u8 = 128;

const USAGE: &str = "quorate-etcdutl snapshot status FILE [-w simple|table|json|fields]
quorate-etcdutl snapshot restore FILE --data-dir DIR [--skip-hash-check] [MEMBER]
quorate-etcdutl import ETCD-DATA-DIR --data-dir DIR [MEMBER]
quorate-etcdutl salvage FILE --data-dir DIR [--wal-dir DIR]
MEMBER: [--name NAME] [--initial-cluster NAME=URL,…] [--initial-cluster-token TOKEN]
        [--initial-advertise-peer-urls URL,…] [--wal-dir DIR] [--bump-revision N --mark-compacted]
";

#[tokio::main]
async fn main() -> ExitCode {
    // The written files contain secrets.
    rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o077));
    match run().await {
        Ok(told) => print(&told),
        Err(error) => {
            print_error(&*error);
            if error.is::<UsageError>() { ExitCode::from(BAD_ARGUMENTS) } else { ExitCode::FAILURE }
        }
    }
}

fn print(text: &str) -> ExitCode {
    match stdout().write_all(text.as_bytes()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => ExitCode::FAILURE,
    }
}

fn print_error(error: &dyn std::error::Error) {
    // A failure to print the error cannot be reported.
    let _ = writeln!(std::io::stderr(), "quorate-etcdutl: {error}");
}

async fn run() -> Result<String, Failure> {
    let _shown = draw_progress();
    let given: Result<Vec<_>, _> = std::env::args_os().skip(1).map(OsString::into_string).collect();
    let given =
        given.map_err(|word| UsageError(format!("{} is not valid UTF-8", word.display())))?;
    let arguments = Arguments::parse(given.into_iter())?;
    let words: Vec<&str> = arguments.words.iter().map(String::as_str).collect();
    match words[..] {
        _ if arguments.is_on("help") => Ok(USAGE.to_owned()),
        ["snapshot", "status", file] => {
            let status = SnapshotFile::open_unchecked(file)?.status()?;
            Ok(status::write(&status, arguments.get("write-out", "simple"))?)
        }
        ["snapshot", "restore", file] => restore(open(file, &arguments)?, &arguments).await,
        ["import", dir] => restore(SnapshotFile::open_data_dir(dir)?, &arguments).await,
        ["salvage", file] => salvage(file, &arguments).await,
        _ => {
            arguments.check_command()?;
            Err(UsageError(format!("unknown command; usage:\n{USAGE}")).into())
        }
    }
}

async fn salvage(file: &str, arguments: &Arguments) -> Result<String, Failure> {
    let mut options = SalvageOptions::new(arguments.needed("data-dir")?, file);
    options.wal_dir = arguments.given("wal-dir").map(PathBuf::from);
    let salvaged = quorate_member::salvage(options, Seams::system()).await?;
    salvaged.history(|history| save(history, Path::new(file)))??;
    Ok(format!("{file}: {}\n", salvaged.report()))
}

fn open(file: &str, arguments: &Arguments) -> Result<SnapshotFile, Failure> {
    Ok(match arguments.is_on("skip-hash-check") {
        true => SnapshotFile::open_unchecked(file)?,
        false => SnapshotFile::open(file)?,
    })
}

/// With only one of the flags, the cluster would reuse old revisions (etcd's rule).
fn bump(arguments: &Arguments) -> Result<RevisionBump, UsageError> {
    let bump = arguments.get("bump-revision", "0").parse::<u32>();
    let bump = bump.map_err(|error| UsageError(format!("--bump-revision: {error}")))?;
    match (bump, arguments.is_on("mark-compacted")) {
        (0, true) => Err(UsageError("--mark-compacted requires --bump-revision".to_owned())),
        (1.., false) => {
            Err(UsageError("--mark-compacted required if --bump-revision > 0".to_owned()))
        }
        _ => Ok(RevisionBump(bump)),
    }
}

async fn restore(from: SnapshotFile, arguments: &Arguments) -> Result<String, Failure> {
    let data_dir = arguments.needed("data-dir")?;
    let name = arguments.get("name", "default");
    let advertised = arguments.get("initial-advertise-peer-urls", "http://localhost:2380");
    let alone = advertised.split(',').map(|url| format!("{name}={url}"));
    let alone = alone.collect::<Vec<_>>().join(",");
    let initial = InitialCluster::parse(
        arguments.get("initial-cluster", &alone),
        arguments.get("initial-cluster-token", "etcd-cluster"),
    )?;
    let missing = || format!("--initial-cluster does not contain member {name:?}: add it");
    let own = initial.named(name).ok_or_else(missing)?;
    if let Some(urls) = arguments.given("initial-advertise-peer-urls") {
        check_advertised(urls, own).await?;
    }
    let id = own.id;
    let (bump, wal_dir) = (bump(arguments)?, arguments.given("wal-dir").map(Path::new));
    if let Some(wal_dir) = wal_dir {
        wal_dir::check(wal_dir)?;
    }
    let as_member = Restore::new(initial.cluster, id, initial.voters());
    let Imported { loaded, users, roles, alarms_dropped, .. } =
        import(from, bump, data_dir, as_member, Seams::system()).await?;
    if let Some(wal_dir) = wal_dir {
        wal_dir::take(&Path::new(data_dir).join("log"), wal_dir)?;
    }
    Ok(format!(
        "{data_dir}: revision {}, {} changes, {} leases, {users} users, {roles} roles, {alarms_dropped} alarms dropped\n",
        loaded.revision, loaded.changes, loaded.leases,
    ))
}

/// Both flags must name the same addresses.
async fn check_advertised(advertised: &str, own: &InitialMember) -> Result<(), Failure> {
    if own.is_at(advertised, &Seams::system().clock).await {
        return Ok(());
    }
    let named = own.peer_urls.join(",");
    let text = format!(
        "--initial-advertise-peer-urls is {advertised}, but --initial-cluster has {named} for this \
         member"
    );
    Err(text.into())
}
