//! Jobs, and the sessions before a task's start on which those of a cluster depend.

use crate::failure::{holds, same};
use crate::{Bench, Case, Failure, Need, Verdict};
use bytes::Bytes;
use futures::{SinkExt, TryStreamExt};
use quorate_executor::{
    Child, Console, ExecEvent, Job, JobError, JobErrorKind, Output, PipeReader, TaskMount,
};
use std::net::{Ipv4Addr, TcpListener};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

pub(super) const CASES: &[Case] = &[
    case!("job.returns_its_code_and_both_outputs", outputs, [Jobs]),
    case!("job.input_of_any_bytes_comes_back", input, [Jobs]),
    case!("job.need_not_read_its_input", unread_input, [Jobs]),
    case!("job.streams_carry_a_conversation", conversation, [Jobs]),
    case!("job.waits_for_a_slow_reader", back_pressure, [Jobs, Files, Mounts]),
    case!("job.ends_at_its_timeout", timeout, [Jobs]),
    case!("job.ends_at_its_limit_of_output", too_much, [Jobs]),
    case!("job.ends_at_its_limit_of_memory", memory, [Jobs, LimitsMemory]),
    case!(
        "job.dropping_it_kills_its_descendants",
        dropped,
        [Jobs, Unix, Processes, ContainsDescendants]
    ),
    case!("job.errors_have_kinds", errors, [Jobs]),
    case!("job.a_session_before_the_start_gets_all_output", early_session, [AttachBeforeStart]),
    case!("job.a_graceful_stop_lets_it_end_by_itself", graceful, [Jobs, Unix]),
    case!("job.one_that_ignores_a_stop_is_killed_after_its_grace", escalation, [Jobs, Unix]),
    case!("job.a_signal_reaches_it", signalled, [Jobs, Unix, Signals]),
    case!(
        "job.without_a_network_it_reaches_no_port_of_its_machine",
        no_network,
        [Jobs, Unix, Network, NoNetwork]
    ),
    case!(
        "job.reads_no_file_and_no_variable_of_its_caller",
        confined,
        [Jobs, Files, Mounts, Confines]
    ),
    case!(
        "job.a_container_reaches_no_loopback_port_of_its_machine",
        own_network,
        [Jobs, Network, OwnNetworks]
    ),
    case!("job.a_port_of_a_container_is_published", published, [Network, OwnNetworks]),
];

/// It is as confined as this machine allows.
fn job(b: &Bench<'_>, steps: &[&str]) -> Job {
    let task = b.new_task("main", steps);
    let can = b.executor().capabilities();
    let job = Job::new(task.image).args(task.args);
    let job = if can.refuses_confined { job.unconfined() } else { job };
    if can.refuses_own_network { job.host_network() } else { job }
}

async fn outcome(b: &Bench<'_>, job: Job) -> Result<Result<Output, JobError>, Failure> {
    b.answer("the job ends", job.output(&b.executor())).await
}

/// Starts a job whose first step is `out=up`, and reads that line.
async fn up(b: &Bench<'_>, job: Job) -> Result<(Child, PipeReader), Failure> {
    let mut child = b.answer("the job starts", job.spawn(&b.executor())).await??;
    let mut stdout = child.stdout.take().expect("a new child has its outputs");
    expect(b, &mut stdout, "up\n").await?;
    Ok((child, stdout))
}

async fn expect(b: &Bench<'_>, stdout: &mut PipeReader, text: &str) -> Verdict {
    let mut bytes = vec![0; text.len()];
    b.answer("the job is heard", stdout.read_exact(&mut bytes))
        .await?
        .map_err(Failure::kit("read a job's output"))?;
    same("its output", text, &*String::from_utf8_lossy(&bytes))
}

async fn outputs(b: &Bench<'_>) -> Verdict {
    let before = b.executor().adopt().await.map_err(Failure::call("listing tasks"))?;
    let output = outcome(b, job(b, &["bytes", "err=oh", "echo", "exit=3"])).await??;
    same("its code", Some(3), output.status.code())?;
    same("its output", (0..=255).chain(*b"end of input\n").collect(), output.stdout)?;
    same("its errors", &b"oh\n"[..], &output.stderr[..])?;
    same(
        "the tasks afterwards",
        before,
        b.executor().adopt().await.map_err(Failure::call("listing tasks"))?,
    )
}

async fn input(b: &Bench<'_>) -> Verdict {
    let input: Vec<u8> = (0..=255).chain([7]).cycle().take(600_000).collect();
    let output = outcome(b, job(b, &["echo"]).stdin(input.clone())).await??;
    holds(
        "all bytes return",
        output.stdout == [&input[..], b"end of input\n"].concat(),
        output.stdout.len(),
    )
}

async fn unread_input(b: &Bench<'_>) -> Verdict {
    let output = outcome(b, job(b, &["out=done"]).stdin(vec![0; 4 << 20])).await??;
    holds("it succeeds", output.status.success() && output.stdout == b"done\n", &output)?;
    same("its standard error", "", &*String::from_utf8_lossy(&output.stderr))
}

async fn conversation(b: &Bench<'_>) -> Verdict {
    let (mut child, mut stdout) = up(b, job(b, &["out=up", "echo", "hang"]).piped_stdin()).await?;
    let mut stdin = child.stdin.take().expect("the input is piped");
    stdin.write_all(b"ping").await.map_err(Failure::kit("write a job's input"))?;
    expect(b, &mut stdout, "ping").await?;
    drop(stdin);
    expect(b, &mut stdout, "end of input\n").await?;
    same("its signal", Some(9), b.answer("it is killed", child.kill()).await??.signal())?;
    b.no_process_left("after it was killed")
}

async fn back_pressure(b: &Bench<'_>) -> Verdict {
    const BYTES: usize = 16 << 20;
    let marker = b.file("written");
    let steps = ["out=up", &format!("flood={BYTES}"), &format!("write={}:all", marker.display())];
    let dir = marker.parent().expect("a file has a directory");
    let (mut child, mut stdout) = up(b, job(b, &steps).mount(TaskMount::new(dir, dir))).await?;
    // This gives a job that does not wait the chance to finish. One that waits passes however long it takes.
    b.subject().clock.sleep(Duration::from_millis(500)).await;
    holds("it waits while it is not read", !marker.exists(), "it has written everything")?;
    let mut rest = Vec::new();
    b.answer("it goes on", stdout.read_to_end(&mut rest))
        .await?
        .map_err(Failure::kit("read a job's output"))?;
    same("its bytes", BYTES, rest.len())?;
    same("its code", Some(0), b.answer("it ends", child.wait()).await??.code())
}

async fn timeout(b: &Bench<'_>) -> Verdict {
    let output = outcome(b, job(b, &["spin=600000"]).timeout(Duration::from_millis(50))).await??;
    holds("it has timed out", output.status.timed_out() && !output.status.success(), &output)?;
    b.no_process_left("after its timeout")
}

async fn too_much(b: &Bench<'_>) -> Verdict {
    let error =
        fails(b, job(b, &["flood=1001", "hang"]).max_output(1000), JobErrorKind::OutputLimit)
            .await?;
    same("the bytes up to the limit", 1000, error.partial_output().0.len())?;
    b.no_process_left("after it wrote too much")
}

async fn memory(b: &Bench<'_>) -> Verdict {
    let output = outcome(b, job(b, &["out=up", "alloc=256"]).memory(48 << 20)).await??;
    holds("it is out of memory", output.status.out_of_memory() && output.stdout == b"up\n", &output)
}

async fn dropped(b: &Bench<'_>) -> Verdict {
    let running = up(b, job(b, &["daemon", "out=up", "hang"])).await?;
    holds("it has descendants", b.processes().len() > 1, b.processes())?;
    drop(running);
    b.until("nothing is left of it", async || {
        let tasks = b.executor().adopt().await.map_err(|error| error.to_string())?;
        if let Some(found) = tasks.iter().find(|found| found.task.name == "job") {
            return Err(format!("{found:?}"));
        }
        b.no_process_left("after it was dropped").map_err(|failure| failure.to_string())
    })
    .await
}

async fn errors(b: &Bench<'_>) -> Verdict {
    if b.subject().unix {
        fails(b, job(b, &[]).command(["/nonexistent/program"]), JobErrorKind::Start).await?;
    }
    fails(b, job(b, &[]).env("A=B", "C"), JobErrorKind::Refused).await?;
    fails(b, job(b, &[]).runtime_class("another"), JobErrorKind::Refused).await?;
    fails(b, job(b, &[]).option("unheard-of", "1"), JobErrorKind::Refused).await?;
    // No executor asks a registry for this.
    fails(b, Job::new("/nonexistent/image"), JobErrorKind::Image).await.map(drop)
}

async fn fails(b: &Bench<'_>, job: Job, kind: JobErrorKind) -> Result<JobError, Failure> {
    match outcome(b, job).await? {
        Err(error) if error.kind() == kind => Ok(error),
        other => Err(Failure::differs("the job's error", kind, other)),
    }
}

async fn graceful(b: &Bench<'_>) -> Verdict {
    let (mut child, _stdout) = up(b, job(b, &["trap=15:7", "out=up", "hang"])).await?;
    let status = b.answer("it stops", child.stop(Duration::from_secs(3600))).await??;
    same("its code", Some(7), status.code())
}

async fn escalation(b: &Bench<'_>) -> Verdict {
    let (mut child, _stdout) = up(b, job(b, &["ignore=15", "out=up", "hang"])).await?;
    let status = b.answer("it is killed", child.stop(Duration::from_millis(50))).await??;
    same("its signal", Some(9), status.signal())?;
    b.no_process_left("after its grace")
}

async fn signalled(b: &Bench<'_>) -> Verdict {
    let (mut child, _stdout) = up(b, job(b, &["trap=10:4", "out=up", "hang"])).await?;
    let unknown = child.signal(200).await;
    holds("an unknown signal is refused", unknown.is_err(), unknown)?;
    child.signal(10).await.map_err(Failure::call("sending a signal"))?;
    same("its code", Some(4), b.answer("it ends", child.wait()).await??.code())?;
    child.signal(10).await.map_err(Failure::call("sending a signal after its end"))
}

async fn no_network(b: &Bench<'_>) -> Verdict {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).map_err(Failure::kit("listen"))?;
    let address = listener.local_addr().map_err(Failure::kit("listen"))?;
    let connecting = job(b, &[&format!("connect={address}")]).host_network();
    for (job, said) in
        [(connecting.clone(), "connected\n"), (connecting.no_network(), "not connected\n")]
    {
        same("its output", said, &*String::from_utf8_lossy(&outcome(b, job).await??.stdout))?;
    }
    Ok(())
}

async fn early_session(b: &Bench<'_>) -> Verdict {
    let mut task = b.new_task("main", &["out=first", "echo"]);
    task.console = Console { stdin: true, stdin_once: true, tty: false };
    b.create(&task).await?;
    let mut session =
        b.executor().attach(&task.id, true).await.map_err(Failure::call("attaching"))?;
    session
        .input
        .send(Bytes::from_static(b"early\n"))
        .await
        .map_err(Failure::call("sending input"))?;
    session.input.close().await.map_err(Failure::call("ending the input"))?;
    b.start(&task.id).await?;
    let events = b.answer("the session ends", session.events.try_collect::<Vec<_>>()).await?;
    let mut output = Vec::new();
    for event in events.map_err(Failure::call("reading the session"))? {
        if let ExecEvent::Stdout(bytes) = event {
            output.extend(bytes);
        }
    }
    same("its output", "first\nearly\nend of input\n", &*String::from_utf8_lossy(&output))
}

async fn confined(b: &Bench<'_>) -> Verdict {
    let secret = b.file("secret");
    std::fs::write(&secret, "the secret").map_err(Failure::kit("write a file"))?;
    let read = |path: &str| job(b, &[&format!("read={path}")]);
    let mounted = read("/given").mount(TaskMount::new(&secret, "/given"));
    same(
        "what it reads in a mount",
        "read the secret\n",
        &*String::from_utf8_lossy(&outcome(b, mounted).await??.stdout),
    )?;
    let caller = format!("/proc/{}", std::process::id());
    let secret = secret.display();
    for path in [
        format!("{secret}"),
        format!("{caller}/environ"),
        format!("{caller}/root{secret}"),
        format!("/proc/1/root{secret}"),
    ] {
        same(
            &format!("what it reads in {path}"),
            "",
            &*String::from_utf8_lossy(&outcome(b, read(&path)).await??.stdout),
        )?;
    }
    Ok(())
}

async fn own_network(b: &Bench<'_>) -> Verdict {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).map_err(Failure::kit("listen"))?;
    let address = listener.local_addr().map_err(Failure::kit("listen"))?;
    let output = outcome(b, job(b, &[&format!("connect={address}")])).await??;
    same("its output", "not connected\n", &*String::from_utf8_lossy(&output.stdout))
}

async fn published(b: &Bench<'_>) -> Verdict {
    let address = quorate_seams::unused_loopback(1).map_err(Failure::kit("find a port"))?[0];
    let mut spec = b.new_task("main", &[&format!("listen={}", address.port()), "hang"]);
    spec.own_network = true;
    spec.serves = vec![address];
    b.run_task(&spec).await?;
    b.said(&spec, &format!("port {}", address.port())).await?;
    let greeting = quorate_seams::spawn_blocking(move || {
        let mut said = [0; 6];
        std::io::Read::read_exact(&mut std::net::TcpStream::connect(address)?, &mut said)
            .map(|()| said)
    });
    let said = b
        .answer("it greets", greeting)
        .await?
        .unwrap_or_else(|| Err(std::io::ErrorKind::Interrupted.into()));
    same("what it says", b"hello\n", &said.map_err(Failure::kit("talk to the task"))?)?;
    b.kill(&spec.id).await?;
    b.until("its port is free", async || {
        TcpListener::bind(address).map(drop).map_err(|error| error.to_string())
    })
    .await
}
