//! Arguments of the commands for a running cluster, such as `mini-kube status`.

use super::common::{duration, values};
use super::server::peer;
use super::{Invalid, Output, Service, precedence};
use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::{ArgMatches, Args, Subcommand};
use quorate::types::{ContextError, ErrorContext};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A command for a running cluster.
#[derive(Debug, PartialEq, Eq, Args)]
pub(crate) struct Admin<C: Subcommand> {
    #[command(subcommand)]
    pub(crate) command: C,
    #[command(flatten)]
    pub(crate) target: Target,
}

#[derive(Debug, PartialEq, Eq, Args)]
pub(crate) struct Status {
    #[command(flatten)]
    pub(crate) target: Target,
    #[command(flatten)]
    pub(crate) output: Output,
}

#[derive(Debug, PartialEq, Eq, Args)]
pub(crate) struct Push {
    /// A file, a directory, or a tar or zip file.
    pub(crate) path: PathBuf,
    #[command(flatten)]
    pub(crate) target: Target,
}

#[derive(Debug, PartialEq, Eq, Args)]
pub(crate) struct Target {
    /// Data directory of a server on this machine, which contains the administrator's kubeconfig.
    #[arg(long, global = true, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// The administrator's kubeconfig (default: $KUBECONFIG, or that of the service mini-kube-server).
    #[arg(long = "kubeconfig", global = true)]
    file: Option<PathBuf>,
    #[arg(skip)]
    pub(crate) kubeconfig: PathBuf,
}

#[derive(Debug, PartialEq, Eq, Subcommand)]
pub(crate) enum TokenCommand {
    /// Create a token, and print it.
    Create {
        /// The only node that can use the token (default: the first one that does).
        #[arg(long, value_name = "NAME")]
        node: Option<String>,
        /// How long the token is valid (default: 24h).
        #[arg(long, value_name = "TIME", value_parser = ttl)]
        ttl: Option<Duration>,
        /// Text for 'mini-kube token list'.
        #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
        description: String,
    },
    /// Create a token with which one server can join, and print it.
    CreateServer {
        /// How long the token is valid.
        #[arg(long, value_name = "TIME", value_parser = ttl, default_value = "24h")]
        ttl: Duration,
    },
    /// List the tokens, without their secrets.
    List(Output),
    /// Delete the token with an ID from 'mini-kube token list'.
    Delete { id: String },
}

#[derive(Debug, PartialEq, Eq, Subcommand)]
pub(crate) enum CertificateCommand {
    /// Revoke the certificate in a file, or the one with a serial number.
    Revoke {
        /// A certificate in PEM format, or a kubeconfig that contains one.
        #[arg(value_name = "FILE", required_unless_present = "serial", conflicts_with = "serial")]
        path: Option<PathBuf>,
        /// Its serial number, as 'openssl x509 -serial' prints it.
        #[arg(long, value_name = "HEX")]
        serial: Option<String>,
        /// Also revoke your own certificate, or that of a node or a server.
        #[arg(long)]
        force: bool,
    },
    /// List the revoked certificates.
    #[command(visible_alias = "list")]
    ListRevoked(Output),
}

#[derive(Debug, PartialEq, Eq, Subcommand)]
pub(crate) enum BlobCommand {
    /// List the images in the store, and uploads that were not completed.
    List(Output),
    /// Delete an image from the store; pods that run it are not affected.
    Delete {
        /// As 'mini-kube push' has printed it.
        #[arg(value_parser = blob)]
        image: quorate::Digest,
    },
}

#[derive(Debug, PartialEq, Eq, Subcommand)]
pub(crate) enum MemberCommand {
    /// List the servers, and which one is the leader.
    List(Output),
    /// Add a server to fixed --peers; then start it with --join.
    Add {
        #[arg(value_name = "NAME=ADDRESS:PORT", value_parser = peer)]
        member: (String, SocketAddr),
    },
    /// Remove a server permanently; then stop it.
    Remove { name: String },
    /// Replace one of fixed --peers whose data is lost; then start it with --join and no data.
    Replace {
        #[arg(value_name = "NAME[=ADDRESS:PORT]", value_parser = name_or_peer)]
        member: (String, Option<SocketAddr>),
    },
    /// Make another server the leader, with the kubeconfig of the current one.
    MoveLeader { name: String },
    /// Replace the authority of the peer certificates, and revoke all tokens of servers.
    RotateCa,
}

#[derive(Debug, PartialEq, Eq, Subcommand)]
pub(crate) enum StoreCommand {
    /// Show size, quota and alarms.
    Status(Output),
    /// Write a backup of the whole store to a new file on this machine.
    Backup {
        #[arg(value_name = "FILE", value_parser = PathBufValueParser::new().try_map(values::local_file))]
        path: PathBuf,
    },
    /// Discard old revisions now; interrupted watches must start again.
    Compact,
    /// Return the space of deleted objects to the disk.
    Defragment,
    /// Check that all servers have the same data.
    Verify(Output),
}

impl Target {
    pub(super) fn resolve(&mut self, matches: &ArgMatches) -> Result<(), ContextError> {
        let named = if precedence(matches, "file") > precedence(matches, "data_dir") {
            self.file.clone()
        } else if let Some(dir) = &self.data_dir {
            refuse_agent(dir)?;
            Some(dir.join("kubeconfig"))
        } else {
            None
        };
        let of_kubectl = std::env::var_os("KUBECONFIG").filter(|path| !path.is_empty());
        let found = named.or_else(|| of_kubectl.map(PathBuf::from));
        self.kubeconfig = found.map_or_else(kubeconfig_of_service, Ok)?;
        Ok(())
    }
}

/// Fails if a data directory is that of an agent, and not of a server.
pub(super) fn refuse_agent(dir: &Path) -> Result<(), ContextError> {
    let has = |file: &str| dir.join(file).exists();
    let is_server = ["kubeconfig", "server.json", "member", "members"].into_iter().any(has);
    if has("node.pem") && !is_server {
        let dir = dir.display();
        return Err(format!(
            "{dir} is the data directory of an agent: run this command on a server"
        )
        .into());
    }
    Ok(())
}

/// The kubeconfig that the package's server has written on this machine.
fn kubeconfig_of_service() -> Result<PathBuf, ContextError> {
    const MISSING: &str = "no kubeconfig: use --kubeconfig, --data-dir or KUBECONFIG; if this machine is an agent, \
                           run this command on a server";
    let service = Service::read("server").context(MISSING)?;
    let file = service.path_of("kubeconfig");
    let file = file.unwrap_or_else(|| service.data_dir().join("kubeconfig"));
    if file.exists() {
        return Ok(file);
    }
    if let Ok(agent) = Service::read("agent") {
        refuse_agent(&agent.data_dir()).context("no kubeconfig")?;
    }
    Err(MISSING.into())
}

fn blob(text: &str) -> Result<quorate::Digest, Invalid> {
    Ok(text.strip_prefix("blob://").unwrap_or(text).parse()?)
}

fn ttl(text: &str) -> Result<Duration, Invalid> {
    Ok(Some(duration(text)?).filter(|time| !time.is_zero()).ok_or("must be longer than zero")?)
}

fn name_or_peer(text: &str) -> Result<(String, Option<SocketAddr>), Invalid> {
    match text.split_once('=') {
        Some((name, address)) => Ok((name.to_owned(), Some(address.parse()?))),
        None => Ok((text.to_owned(), None)),
    }
}
