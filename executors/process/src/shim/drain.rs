//! Discards the output of additional commands once their sessions have ended.
//!
//! Otherwise a command whose client has left, or what a hook has started in the background, would die
//! of SIGPIPE when it prints.

use quorate_seams::Monotonic;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{Mode, OFlags, open};
use rustix::io::{Errno, read};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::time::Duration;

/// Later ones are closed, so that a task cannot use up its reaper's descriptors.
const MAX_PIPES: usize = 128;
/// The pause after a read, because the reaper's time is not charged to the task.
const PAUSE: Duration = Duration::from_millis(20);

#[derive(Default)]
pub(super) struct Drain {
    /// For each session, the pipe for its report, which the agent closes last, and its outputs.
    sessions: Vec<(OwnedFd, [OwnedFd; 2])>,
    /// Outputs that nobody else reads.
    pipes: Vec<OwnedFd>,
    pub(super) paused_until: Option<Monotonic>,
}

impl Drain {
    /// Takes the writing ends of a session's pipes.
    pub(super) fn add(&mut self, report: &OwnedFd, outputs: [&OwnedFd; 2]) -> io::Result<()> {
        let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let [stdout, stderr] = outputs
            .map(|it| open(format!("/proc/self/fd/{}", it.as_raw_fd()), flags, Mode::empty()));
        self.sessions.push((report.try_clone()?, [stdout?, stderr?]));
        Ok(())
    }

    pub(super) fn poll_fds(&self) -> impl Iterator<Item = PollFd<'_>> {
        let reports = self.sessions.iter().map(|(it, _)| PollFd::new(it, PollFlags::empty()));
        let pipes = self.pipes.iter().filter(|_| self.paused_until.is_none());
        reports.chain(pipes.map(|it| PollFd::new(it, PollFlags::IN)))
    }

    pub(super) fn run(&mut self, now: Monotonic) {
        let ended = self.sessions.extract_if(.., |(report, _)| has_no_reader(report));
        self.pipes.extend(ended.flat_map(|(_, outputs)| outputs));
        self.paused_until.take_if(|until| *until <= now);
        if self.paused_until.is_some() || self.pipes.is_empty() {
            return;
        }
        let mut buffer = vec![0_u8; 1 << 16];
        self.pipes.retain(|pipe| match read(pipe, &mut buffer[..]) {
            Ok(1..) => {
                self.paused_until = Some(now + PAUSE);
                true
            }
            other => other == Err(Errno::AGAIN),
        });
        self.pipes.truncate(MAX_PIPES);
    }
}

fn has_no_reader(pipe: &OwnedFd) -> bool {
    poll(&mut [PollFd::new(pipe, PollFlags::empty())], Some(&Timespec::default())) == Ok(1)
}
