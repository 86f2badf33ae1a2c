//! The type [`Job`].

use super::supervisor::{Destination, Supervisor};
use super::{Child, JobError, JobSpec, Output, Runner};
use crate::pipe::CAPACITY;
use crate::{Login, Security, TaskMount};
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use std::future::pending;
use std::path::PathBuf;
use std::time::Duration;

const DEFAULT_START_TIMEOUT: Duration = Duration::from_secs(300);
const DEFAULT_MAX_OUTPUT: usize = 256 << 20;

/// A program to run once, with its input and limits. A [`Runner`] decides where: an executor, a pool of instances or a
/// cluster. The same `Job` can be run any number of times.
///
/// ```
/// use quorate_executor::{Job, JobError, Runner};
/// use std::time::Duration;
///
/// async fn compress(runner: &dyn Runner, text: &str) -> Result<Vec<u8>, JobError> {
///     let job = Job::new("/bin/gzip").stdin(text).memory(64 << 20).timeout(Duration::from_secs(10));
///     let output = job.output(runner).await?;
///     assert!(output.status.success(), "gzip: {}", output.status);
///     Ok(output.stdout)
/// }
/// ```
#[derive(Clone, Debug)]
#[must_use = "a job runs only through `output` or `spawn`"]
pub struct Job {
    spec: JobSpec,
    /// `None` if the caller writes it.
    input: Option<Bytes>,
    max_output: usize,
}

impl Job {
    /// A job of an image. An absolute path is short for `file://` and that path.
    pub fn new(image: impl Into<String>) -> Self {
        let mut image = image.into();
        if image.starts_with('/') {
            image.insert_str(0, "file://");
        }
        let spec = JobSpec { image, start_timeout: DEFAULT_START_TIMEOUT, ..JobSpec::default() };
        Self { spec, input: Some(Bytes::new()), max_output: DEFAULT_MAX_OUTPUT }
    }

    /// Replaces the image's entry point.
    pub fn command(mut self, command: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.spec.command = command.into_iter().map(Into::into).collect();
        self
    }

    /// Adds an argument.
    pub fn arg(self, arg: impl Into<String>) -> Self {
        self.args([arg])
    }

    /// Adds arguments.
    pub fn args(mut self, args: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.spec.args.extend(args.into_iter().map(Into::into));
        self
    }

    /// Sets an environment variable. A job inherits none from its caller.
    pub fn env(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        let name = name.into();
        self.spec.env.retain(|(other, _)| *other != name);
        self.spec.env.push((name, value.into()));
        self
    }

    /// Sets the working directory.
    pub fn current_dir(mut self, dir: impl Into<PathBuf>) -> Self {
        self.spec.working_dir = Some(dir.into());
        self
    }

    /// Sets all of its standard input, which is empty by default. The program need not read it.
    pub fn stdin(mut self, bytes: impl Into<Vec<u8>>) -> Self {
        let bytes = Bytes::from(bytes.into());
        self.spec.stdin = !bytes.is_empty();
        self.input = Some(bytes);
        self
    }

    /// Lets the caller of [`spawn`](Self::spawn) write the standard input, to [`Child::stdin`].
    pub fn piped_stdin(mut self) -> Self {
        self.spec.stdin = true;
        self.input = None;
        self
    }

    /// Limits its memory, in bytes.
    pub fn memory(mut self, bytes: u64) -> Self {
        self.spec.resources.memory_bytes = Some(bytes);
        self
    }

    /// Limits its use of the CPU, in thousandths of a core.
    pub fn cpu_milli(mut self, milli: u64) -> Self {
        self.spec.resources.cpu_milli = Some(milli);
        self
    }

    /// Limits the number of its processes and threads.
    pub fn pids(mut self, count: u64) -> Self {
        self.spec.resources.pids = Some(count);
        self
    }

    /// Kills it this long after its start, unless it has ended and its output has been delivered. Its status then says
    /// that it [timed out](crate::ExitStatus::timed_out).
    pub fn timeout(mut self, limit: Duration) -> Self {
        self.spec.timeout = Some(limit);
        self
    }

    /// Limits the time for finding a machine, and for fetching and compiling the image; five minutes by default.
    pub fn start_timeout(mut self, limit: Duration) -> Self {
        self.spec.start_timeout = limit;
        self
    }

    /// Limits the bytes that [`output`](Self::output) collects of both streams together; 256 MiB by default.
    pub fn max_output(mut self, bytes: usize) -> Self {
        self.max_output = bytes;
        self
    }

    /// Lets it see a directory or file of the machine on which it runs.
    pub fn mount(mut self, mount: TaskMount) -> Self {
        self.spec.mounts.push(mount);
        self
    }

    /// Sets its user and restrictions.
    pub fn security(mut self, security: Security) -> Self {
        self.spec.security = security;
        self
    }

    /// Cuts it off from all networks, including the loopback interface of its machine.
    pub fn no_network(mut self) -> Self {
        self.spec.no_network = true;
        self
    }

    /// Runs a process with the user of its caller, and with all files, devices and processes of the machine. The program
    /// can then read the secret and the data of an instance on that machine. Containers and WebAssembly stay confined.
    pub fn unconfined(mut self) -> Self {
        self.spec.host_access.unconfined = true;
        self
    }

    /// Puts a container into the network of its machine, where it also reaches the loopback interface. A process is in
    /// that network anyway.
    pub fn host_network(mut self) -> Self {
        self.spec.host_access.network = true;
        self
    }

    /// Sets one of its executor's [own options](crate::Capabilities::options).
    pub fn option(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.spec.options.insert(name.into(), value.into());
        self
    }

    /// Adds credentials for the registry of its image.
    pub fn login(mut self, login: Login) -> Self {
        self.spec.logins.push(login);
        self
    }

    /// Names the [kind](crate::Executor::kind) of its executor. No other kind will run it.
    pub fn runtime_class(mut self, name: impl Into<String>) -> Self {
        self.spec.runtime_class = Some(name.into());
        self
    }

    /// If the runner chooses among instances or nodes, allows only those with this label.
    pub fn require_label(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.spec.required_labels.insert(key.into(), value.into());
        self
    }

    /// Its settings.
    #[must_use]
    pub fn spec(&self) -> &JobSpec {
        &self.spec
    }

    /// Runs it to its end, and collects its output. Dropping the future kills it.
    ///
    /// # Errors
    /// It did not start, was lost, or exceeded [`max_output`](Self::max_output). A program that fails is no error: check
    /// [`Output::status`].
    pub async fn output(&self, runner: &dyn Runner) -> Result<Output, JobError> {
        let supervisor = Supervisor::start(&self.spec, runner).await?;
        let input = chunks(self.input.clone().unwrap_or_default());
        let mut buffers = [Vec::new(), Vec::new()];
        let destination = Destination::Buffers { buffers: &mut buffers, limit: self.max_output };
        let outcome = supervisor.run(input, destination, pending()).await;
        let [stdout, stderr] = buffers;
        match outcome {
            Ok(status) => Ok(Output { status, stdout, stderr }),
            Err(error) => Err(error.with_output(stdout, stderr)),
        }
    }

    /// Starts it, and returns its streams. Dropping the future or the [`Child`] kills it.
    ///
    /// # Errors
    /// It did not start, or was lost.
    pub async fn spawn(&self, runner: &dyn Runner) -> Result<Child, JobError> {
        let supervisor = Supervisor::start(&self.spec, runner).await?;
        Ok(Child::new(supervisor, self.input.clone().map(chunks)))
    }
}

fn chunks(input: Bytes) -> BoxStream<'static, Bytes> {
    let starts = stream::iter((0..input.len()).step_by(CAPACITY));
    starts.map(move |start| input.slice(start..input.len().min(start + CAPACITY))).boxed()
}
