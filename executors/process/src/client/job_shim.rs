//! Starts the shim for jobs when it is first needed, and hands jobs to it.

use super::pod::blocking;
use crate::options::shim_command;
use crate::os::{scm_rights, seqpacket};
use crate::protocol::convert::unreachable;
use crate::protocol::launch::Launch;
use crate::protocol::private_root::ReaperNamespaces;
use crate::protocol::wire::JOB_VERSION;
use crate::shared::Shared;
use crate::shim::{CGROUP_VARIABLE, JOBS};
use quorate_executor::Error;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use std::os::fd::{AsFd, OwnedFd};
use std::process::Stdio;
use std::sync::Arc;
use tokio::sync::Mutex;

/// The socket to the shim, which ends when this is dropped. It is registered with no runtime, since an executor may
/// serve several.
#[derive(Debug, Default)]
pub(crate) struct JobShim(Mutex<Option<Arc<OwnedFd>>>);

impl JobShim {
    /// After an error, the shim has not received the job.
    pub(super) async fn submit(
        &self,
        shared: &Arc<Shared>,
        launch: &Launch,
        descriptors: [OwnedFd; 5],
    ) -> Result<(), Error> {
        let message = [JOB_VERSION, ReaperNamespaces::of(launch.private_root.as_deref()) as u8];
        let mut known = self.0.lock().await;
        let mut is_new = false;
        loop {
            let socket = match known.clone() {
                Some(socket) => socket,
                None => {
                    let shared = Arc::clone(shared);
                    is_new = true;
                    known.insert(Arc::new(blocking(move || start(&shared)).await?)).clone()
                }
            };
            let sent =
                scm_rights::send(&socket, &message, &descriptors.each_ref().map(AsFd::as_fd));
            match sent {
                Ok(_) => return Ok(()),
                Err(Errno::PIPE | Errno::CONNRESET) if !is_new => *known = None,
                Err(Errno::AGAIN) => {
                    let limit = Timespec::try_from(shared.options.call_timeout).ok();
                    blocking(move || wait_for_room(&socket, limit)).await?;
                }
                Err(errno) => return Err(Error::io("handing a job to the shim", errno.into())),
            }
        }
    }
}

fn start(shared: &Shared) -> Result<OwnedFd, Error> {
    let program = shared.options.shim.program();
    let failed = |error| Error::io(format!("starting the shim {}", program.display()), error);
    let (ours, theirs) = seqpacket::pair().map_err(|errno| failed(errno.into()))?;
    // The spawned process starts the shim in the background and exits immediately.
    let output = shim_command(&program)
        .arg(JOBS)
        .arg(&shared.options.dir)
        .env(CGROUP_VARIABLE, shared.restore_cgroups()?.unwrap_or_default())
        .stdin(theirs)
        .stdout(Stdio::null())
        .output()
        .map_err(failed)?;
    if output.status.success() {
        return Ok(ours);
    }
    let said = String::from_utf8_lossy(&output.stderr);
    Err(unreachable(format!(
        "the shim {} runs no jobs; is it of this release? {}",
        program.display(),
        said.trim()
    )))
}

fn wait_for_room(socket: &OwnedFd, limit: Option<Timespec>) -> Result<(), Error> {
    match poll(&mut [PollFd::new(socket, PollFlags::OUT)], limit.as_ref()) {
        Ok(0) => Err(unreachable("the shim for jobs does not respond".to_owned())),
        _ => Ok(()),
    }
}
