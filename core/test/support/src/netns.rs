//! Threads that stand for machines or pods: each one, and every process it starts, has a network namespace of its own.

use crate::{Need, namespaces, on_path, require};
use std::cell::OnceCell;
use std::fs::File;
use std::os::fd::{AsFd, AsRawFd};
use std::process::Command;
use std::sync::mpsc;
use std::thread::{JoinHandle, spawn};

/// Runs a test in a network namespace of its own.
pub fn on_machine(test: impl FnOnce() + Send + 'static) {
    let Some(()) = on_path(&["ip"]) else { return };
    if let Some(host) =
        require(Need::Privilege("CAP_SYS_ADMIN, for network namespaces"), Host::run(test))
    {
        host.ended();
    }
}

/// A machine or a pod.
#[derive(Debug)]
pub struct Host<T = ()> {
    /// The network namespace.
    pub namespace: File,
    thread: JoinHandle<T>,
}

impl<T: Send + 'static> Host<T> {
    /// Runs `work` in a new namespace; `None` if this process cannot create one.
    pub fn run(work: impl FnOnce() -> T + Send + 'static) -> Option<Self> {
        let (made, namespace) = mpsc::channel();
        let thread = spawn(move || {
            assert!(own_network(), "cannot create a network namespace");
            made.send(current()).unwrap();
            work()
        });
        // A thread that could not create its namespace has panicked, which closes the channel.
        namespace.recv().ok().map(|namespace| Self { namespace, thread })
    }

    /// Waits until `work` has ended.
    pub fn ended(self) -> T {
        self.thread.join().unwrap()
    }
}

/// Moves this thread, and everything that it starts from now on, into a new namespace, unless an earlier call has done so.
/// Returns whether that has succeeded.
pub fn own_network() -> bool {
    thread_local! {
        static ENTERED: OnceCell<bool> = const { OnceCell::new() };
    }
    ENTERED.with(|entered| *entered.get_or_init(enter_new))
}

fn enter_new() -> bool {
    let has_ip = Command::new("ip").arg("-V").output().is_ok();
    let entered = has_ip && namespaces::unshare_network().is_ok();
    if entered {
        run("ip link set lo up");
    }
    entered
}

/// Shows this thread, and everything that it starts from now on, another file at a path such as `/etc/hosts`. Returns
/// whether that has succeeded.
pub fn replace_file(path: &str, with: &std::path::Path) -> bool {
    let script = r#"mount --make-rslave / && mount --bind "$0" "$1""#;
    let mount = || Command::new("sh").args(["-c", script]).arg(with).arg(path).status();
    namespaces::unshare_mounts().is_ok() && mount().is_ok_and(|status| status.success())
}

/// The caller's namespace.
pub fn current() -> File {
    File::open("/proc/thread-self/ns/net").unwrap()
}

/// A new namespace with only a loopback interface.
pub fn create() -> File {
    Host::run(current).unwrap().ended()
}

/// Moves this thread into a namespace.
pub fn enter(namespace: &File) {
    namespaces::enter_network(namespace.as_fd()).unwrap();
}

/// Runs `work` in a namespace. The sockets, threads and processes that it creates stay there.
pub fn inside<T: Send>(namespace: &File, work: impl FnOnce() -> T + Send) -> T {
    let visit = || {
        enter(namespace);
        work()
    };
    std::thread::scope(|scope| scope.spawn(visit).join().unwrap())
}

/// Connects a new interface of the caller's with a new `eth0` in another namespace.
pub fn link(interface: &str, namespace: &File) {
    let file = format!("/proc/{}/fd/{}", std::process::id(), namespace.as_raw_fd());
    run(&format!("ip link add name {interface} up type veth peer name eth0 netns {file}"));
    inside(namespace, || run("ip link set eth0 up"));
}

/// A new machine behind a [`link`]. It has the address `net`.2, and the caller gets `net`.1.
pub fn neighbour(interface: &str, net: &str) -> File {
    let namespace = create();
    link(interface, &namespace);
    run(&format!("ip address add {net}.1/24 dev {interface}"));
    inside(&namespace, || run(&format!("ip address add {net}.2/24 dev eth0")));
    namespace
}

/// Runs a command in the caller's network namespace, and returns its output.
pub fn run(line: &str) -> String {
    let mut words = line.split_whitespace();
    let output = Command::new(words.next().unwrap()).args(words).output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{line}: {said}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}
