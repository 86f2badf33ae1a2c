//! A PostgreSQL primary with two standbys, one of which confirms each commit. All connections use TLS.

use super::load::{Run, schema};
use crate::Outcome;
use quorate_seams::unused_loopback;
use std::fs::File;
use std::net::SocketAddr;
use std::os::unix::fs::{MetadataExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::Duration;
use tempfile::TempDir;
use tokio::time::sleep;

const POLLS: usize = 600;
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const ACCESS: &str =
    "hostssl all all 127.0.0.0/8 trust\nhostssl replication all 127.0.0.0/8 trust\n";
/// What differs from the defaults. The tables fit into the buffers, as ours fit into memory.
const SETTINGS: [&str; 4] = [
    "ssl=on",
    "synchronous_standby_names=ANY 1 (*)",
    "shared_buffers=256MB",
    "unix_socket_directories=",
];

pub(super) struct Servers {
    bin: PathBuf,
    /// The user and group that run the programs if this process is root's, which PostgreSQL refuses.
    user: Option<(u32, u32)>,
    addresses: Vec<SocketAddr>,
    /// The primary comes first. The data of each is in the directory with its number.
    servers: Vec<Child>,
    dir: TempDir,
}

impl Servers {
    /// Returns once the servers have this many users.
    pub(super) async fn start(bin: &Path, dir: &Path, rows: u64) -> Outcome<Self> {
        let dir = tempfile::tempdir_in(dir)?;
        let mut user = None;
        if dir.path().metadata()?.uid() == 0 {
            let uid = id_of_postgres("-u").await?;
            let gid = id_of_postgres("-g").await?;
            chown(dir.path(), Some(uid), Some(gid))?;
            user = Some((uid, gid));
        }
        let addresses = unused_loopback(3)?;
        let mut this = Self { bin: bin.to_owned(), user, addresses, servers: Vec::new(), dir };
        this.create_primary().await?;
        this.start_next()?;
        this.wait_for("SELECT true").await?;
        for standby in ["1", "2"] {
            let copy = ["-D", standby, "--write-recovery-conf", "--checkpoint=fast", "--no-sync"];
            output(this.program("pg_basebackup", &copy)).await?;
            this.start_next()?;
        }
        this.wait_for(
            "SELECT count(*) = 2 FROM pg_stat_replication JOIN pg_stat_ssl USING (pid) \
             WHERE sync_state = 'quorum' AND ssl",
        )
        .await?;
        this.sql(&schema(rows)).await?;
        this.sql("VACUUM ANALYZE users").await?;
        Ok(this)
    }

    pub(super) fn pids(&self) -> Vec<u32> {
        self.servers.iter().map(Child::id).collect()
    }

    /// Returns the number of calls.
    pub(super) async fn run(&self, run: Run) -> Outcome<u64> {
        std::fs::write(self.dir.path().join("script"), run.load.script(run.rows) + "\n")?;
        let mut pgbench = self.program("pgbench", &["-n", "--protocol=prepared", "--file=script"]);
        pgbench.arg(format!("--client={}", run.callers)).arg(format!("--time={}", run.seconds));
        let report = output(pgbench).await?;
        let prefix = "number of transactions actually processed: ";
        let calls = report.lines().find_map(|line| line.strip_prefix(prefix));
        Ok(calls.ok_or_else(|| format!("pgbench has reported no count: {report}"))?.parse()?)
    }

    async fn create_primary(&self) -> Outcome<()> {
        let create = ["-D", "0", "--username=bench", "--auth=trust", "--locale=C", "--no-sync"];
        output(self.program("initdb", &create)).await?;
        std::fs::write(self.dir.path().join("0/pg_hba.conf"), ACCESS)?;
        let mut openssl = self.command(Path::new("openssl"));
        openssl.args(["req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=bench"]);
        openssl.args(["-keyout", "0/server.key", "-out", "0/server.crt"]);
        output(openssl).await.map(drop)
    }

    fn start_next(&mut self) -> Outcome<()> {
        let number = self.servers.len();
        let address = self.addresses[number];
        let mut postgres = self.program("postgres", &["-D", &number.to_string()]);
        postgres.args(["-h", &address.ip().to_string(), "-p", &address.port().to_string()]);
        postgres.args(SETTINGS.iter().flat_map(|setting| ["-c", setting]));
        postgres.stderr(File::create(self.dir.path().join(format!("{number}.log")))?);
        self.servers.push(postgres.spawn()?);
        Ok(())
    }

    async fn wait_for(&self, condition: &str) -> Outcome<()> {
        for _ in 0..POLLS {
            if self.sql(condition).await.is_ok_and(|answer| answer.trim() == "t") {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
        let log = self.dir.path().join(format!("{}.log", self.servers.len() - 1));
        Err(format!("PostgreSQL has not started: {}", std::fs::read_to_string(log)?).into())
    }

    async fn sql(&self, statements: &str) -> Outcome<String> {
        output(self.program("psql", &["--no-psqlrc", "--tuples-only", "-c", statements])).await
    }

    /// One of PostgreSQL's programs. A client connects to the primary.
    fn program(&self, name: &str, arguments: &[&str]) -> Command {
        let primary = self.addresses[0];
        let mut command = self.command(&self.bin.join(name));
        command.args(arguments);
        command.env("PGHOST", primary.ip().to_string()).env("PGPORT", primary.port().to_string());
        command.envs([("PGUSER", "bench"), ("PGDATABASE", "postgres"), ("PGSSLMODE", "require")]);
        command
    }

    fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        command.current_dir(self.dir.path()).env("HOME", self.dir.path()).env("LC_ALL", "C");
        if let Some((uid, gid)) = self.user {
            command.uid(uid).gid(gid);
        }
        command
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        while let Some(mut server) = self.servers.pop() {
            // Unlike a kill, this also ends the server's children and frees its shared memory.
            let stop = ["stop", "--mode=immediate", "-D", &self.servers.len().to_string()];
            drop(self.program("pg_ctl", &stop).output());
            drop(server.kill());
            drop(server.wait());
        }
    }
}

async fn id_of_postgres(flag: &str) -> Outcome<u32> {
    let mut id = Command::new("id");
    id.args([flag, "postgres"]);
    Ok(output(id).await?.trim().parse()?)
}

/// Runs a program, which has to succeed.
async fn output(command: Command) -> Outcome<String> {
    let program = command.get_program().display().to_string();
    let done = tokio::process::Command::from(command).kill_on_drop(true).output().await;
    let done = done.map_err(|error| format!("{program}: {error}"))?;
    if !done.status.success() {
        return Err(format!("{program}: {}", String::from_utf8_lossy(&done.stderr)).into());
    }
    Ok(String::from_utf8(done.stdout)?)
}
