//! The steps that the probe can run.

use crate::output::{err, out, say};
use crate::{family, sys};
use std::io::Read;
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::Path;
use std::time::{Duration, Instant};

/// Interval between two checks of a condition.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// How to continue after a step.
pub(crate) enum Next {
    Step,
    Exit(i32),
}

/// Runs one step. Some steps consume the arguments after them.
pub(crate) fn run(
    name: &str,
    value: &str,
    rest: &mut impl Iterator<Item = String>,
) -> Result<Next, String> {
    match name {
        // Exits and signals.
        "exit" => return Ok(Next::Exit(number(value)?)),
        "raise" => sys::raise(number(value)?),
        "hang" => hang(),
        "wait" => wait_for(value),
        "ignore" => sys::ignore(number(value)?),
        "trap" => trap(value)?,
        // Output.
        "out" => say(value)?,
        "part" => out(value.as_bytes())?,
        "err" => err(format!("{value}\n").as_bytes())?,
        "lines" => lines(number(value)?)?,
        "flood" => flood(number(value)?)?,
        "bytes" => out(&(0..=255).collect::<Vec<u8>>())?,
        "echo" => echo()?,
        // The process's environment.
        "args" => rest.try_for_each(|arg| say(&format!("arg {arg}")))?,
        "env" => environment()?,
        "cwd" => say(&format!("cwd {}", current_dir()?))?,
        "user" => say(&format!("user {}", sys::user()))?,
        "fds" => descriptors()?,
        "read" => say(&format!("read {}", text(value)?))?,
        "link" => say(&format!("link {}", link(value)?))?,
        "write" => write(value)?,
        "refused" => refused(value)?,
        #[cfg(unix)]
        "syscall" => syscall(value)?,
        // Resource usage and network.
        "alloc" => allocate(number(value)?)?,
        "spin" => spin(Duration::from_millis(number(value)?)),
        "listen" => listen(number(value)?)?,
        "connect" => connect(value)?,
        // Children.
        "spawn" => drop(family::child(&value.split(' ').collect::<Vec<_>>())?),
        "daemon" => family::daemon()?,
        "crowd" => family::crowd(number(value)?)?,
        "setsid" => sys::leave_session(),
        // Marks the command line.
        "token" => {}
        _ => return Err("there is no such step".to_owned()),
    }
    Ok(Next::Step)
}

fn number<T: std::str::FromStr>(text: &str) -> Result<T, String> {
    text.parse().map_err(|_| format!("{text:?} is not a number that fits"))
}

#[allow(clippy::disallowed_methods, reason = "a program of its own, outside any simulated world")]
fn pause() {
    std::thread::sleep(POLL_INTERVAL);
}

fn hang() -> ! {
    loop {
        sys::rest();
    }
}

fn wait_for(path: &str) {
    while !Path::new(path).exists() {
        pause();
        sys::poll_stop();
    }
}

/// Parses `signal:code`.
fn trap(value: &str) -> Result<(), String> {
    let (signal, code) = value.split_once(':').ok_or("wants signal:code")?;
    sys::trap(number(signal)?, number(code)?);
    Ok(())
}

fn lines(count: u64) -> Result<(), String> {
    let mut block = String::new();
    for line in 0..count {
        block.push_str(&format!("line {line} of {count}\n"));
        if block.len() > 4096 {
            out(block.as_bytes())?;
            block.clear();
        }
    }
    out(block.as_bytes())
}

/// Prints many bytes without a line end.
fn flood(mut count: usize) -> Result<(), String> {
    let block = [b'x'; 4096];
    while count > 0 {
        let now = count.min(block.len());
        out(&block[..now])?;
        count -= now;
    }
    Ok(())
}

/// Copies standard input to standard output until it ends.
fn echo() -> Result<(), String> {
    let mut buffer = [0; 4096];
    let mut input = std::io::stdin().lock();
    loop {
        match input.read(&mut buffer).map_err(|error| error.to_string())? {
            0 => return say("end of input"),
            length => out(&buffer[..length])?,
        }
    }
}

fn environment() -> Result<(), String> {
    for (name, value) in std::env::vars_os() {
        say(&format!("env {}={}", name.display(), value.display()))?;
    }
    Ok(())
}

fn current_dir() -> Result<String, String> {
    let dir = std::env::current_dir().map_err(|error| error.to_string())?;
    Ok(dir.display().to_string())
}

/// Prints the open file descriptors, except the one that reads the directory: it is closed by then.
fn descriptors() -> Result<(), String> {
    let entries = std::fs::read_dir("/proc/self/fd").map_err(|error| error.to_string())?;
    let mut numbers: Vec<u32> =
        entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok()).collect();
    numbers.retain(|number| Path::new(&format!("/proc/self/fd/{number}")).is_symlink());
    numbers.sort_unstable();
    say(&format!("fds {numbers:?}"))
}

fn text(path: &str) -> Result<String, String> {
    let text = std::fs::read_to_string(path).map_err(|error| error.to_string())?;
    Ok(text.trim_end().to_owned())
}

fn link(path: &str) -> Result<String, String> {
    let target = std::fs::read_link(path).map_err(|error| error.to_string())?;
    Ok(target.display().to_string())
}

/// Parses `path:text`.
fn write(value: &str) -> Result<(), String> {
    let (path, text) = value.split_once(':').ok_or("wants path:text")?;
    std::fs::write(path, text).map_err(|error| error.to_string())
}

/// Prints whether a file can be written.
fn refused(path: &str) -> Result<(), String> {
    say(if std::fs::write(path, "intruder").is_ok() { "written" } else { "refused" })
}

/// Parses `number:argument`, and prints the call's `errno`.
#[cfg(unix)]
fn syscall(value: &str) -> Result<(), String> {
    let (call, first) = value.split_once(':').ok_or("wants number:argument")?;
    say(&format!("errno {}", sys::errno_of(number(call)?, number(first)?)))
}

/// Allocates and touches memory.
fn allocate(mebibytes: usize) -> Result<(), String> {
    let mut held: Vec<Vec<u8>> = Vec::new();
    for _ in 0..mebibytes {
        held.push(vec![1; 1 << 20]);
    }
    // Read the memory back, so that the compiler cannot omit the writes.
    let touched: usize = held.iter().map(|block| usize::from(block[block.len() / 2])).sum();
    say(&format!("allocated {touched}"))?;
    // Keep the memory until the program ends.
    std::mem::forget(held);
    Ok(())
}

/// Keeps the CPU busy.
#[allow(clippy::disallowed_methods, reason = "a program of its own, outside any simulated world")]
fn spin(time: Duration) {
    let start = Instant::now();
    while start.elapsed() < time {
        std::hint::spin_loop();
    }
}

/// Answers one connection with a line.
fn listen(port: u16) -> Result<(), String> {
    use std::io::Write;
    let listener =
        TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).map_err(|error| error.to_string())?;
    let port = listener.local_addr().map_err(|error| error.to_string())?.port();
    say(&format!("port {port}"))?;
    let (mut stream, _) = listener.accept().map_err(|error| error.to_string())?;
    stream.write_all(b"hello\n").map_err(|error| error.to_string())
}

/// Prints whether an address can be reached.
fn connect(address: &str) -> Result<(), String> {
    match TcpStream::connect(address) {
        Ok(_) => say("connected"),
        Err(_) => say("not connected"),
    }
}
