//! System calls without a safe interface: fork, exec, signal dispositions, mounts and host names.
//!
//! Invariant: the shim and all processes forked from it are single-threaded ([`is_single_threaded`]
//! is checked before the first fork), except while they wait for a thread that looks for a file
//! with a task's rights. Therefore a forked child may allocate memory and use std like its parent.
#![allow(unsafe_code, reason = "fork, execve and signal dispositions have no safe interface")]

use crate::protocol::private_root::ReaperNamespaces;
use rustix::process::Pid;
use rustix::thread::{UnshareFlags, unshare_unsafe};
use std::ffi::CString;
use std::io;
use std::os::fd::{AsRawFd, BorrowedFd, FromRawFd, OwnedFd, RawFd};

/// Signals that the shim ignores. SIGTERM is blocked instead, so that the shim can wait for it.
const IGNORED: [i32; 3] = [libc::SIGHUP, libc::SIGINT, libc::SIGPIPE];

/// Number of signals in the kernel.
const KERNEL_SIGNALS: i32 = 64;

/// Whether this process has only one thread.
pub(super) fn is_single_threaded() -> bool {
    std::fs::read_dir("/proc/self/task").is_ok_and(|tasks| tasks.count() == 1)
}

/// Whether executing its program has given this process privileges that its caller lacks: through
/// set-user-ID, file capabilities or a security module.
pub(super) fn has_gained_privileges() -> bool {
    // SAFETY: takes no pointer, and reads what the kernel has passed to the process.
    unsafe { libc::getauxval(libc::AT_SECURE) != 0 }
}

/// Forks this process. Returns `None` in the child, and the child's process ID in the parent.
pub(super) fn fork() -> io::Result<Option<Pid>> {
    // SAFETY: the process is single-threaded (module invariant), so no lock can be held by a thread
    // that the child lacks.
    match unsafe { libc::fork() } {
        -1 => Err(io::Error::last_os_error()),
        pid => Ok(Pid::from_raw(pid)),
    }
}

/// Like [`fork`], with the child in these namespaces.
pub(super) fn fork_into(namespaces: ReaperNamespaces) -> io::Result<Option<Pid>> {
    let private = libc::CLONE_NEWPID | libc::CLONE_NEWNS | libc::CLONE_NEWIPC | libc::SIGCHLD;
    let flags = match namespaces {
        ReaperNamespaces::Inherited => return fork(),
        ReaperNamespaces::Private => private,
        ReaperNamespaces::PrivateUsers => private | libc::CLONE_NEWUSER,
    };
    // SAFETY: as for `fork`. Without a new stack and without shared memory, this is a fork that skips the C library's
    // handlers, which only matter to a process with threads.
    match unsafe {
        libc::syscall(
            libc::SYS_clone,
            libc::c_long::from(flags),
            0_usize,
            0_usize,
            0_usize,
            0_usize,
        )
    } {
        -1 => Err(io::Error::last_os_error()),
        pid => Ok(Pid::from_raw(i32::try_from(pid).map_err(io::Error::other)?)),
    }
}

/// Moves this process into a new user namespace without any ID mappings.
pub(super) fn unshare_users() -> io::Result<()> {
    // SAFETY: descriptors stay shared, and no code relies on which users exist.
    Ok(unsafe { unshare_unsafe(UnshareFlags::NEWUSER) }?)
}

/// Gives the process of this thread its own copy of the mounts.
pub(super) fn unshare_mounts() -> io::Result<()> {
    // SAFETY: descriptors stay shared, and no code relies on the mounts or the working directory.
    Ok(unsafe { unshare_unsafe(UnshareFlags::NEWNS) }?)
}

/// Gives this thread an empty network namespace, and its own host name.
pub(super) fn unshare_host() -> io::Result<()> {
    // SAFETY: descriptors stay shared, and open sockets stay in the network in which they were opened.
    Ok(unsafe { unshare_unsafe(UnshareFlags::NEWNET | UnshareFlags::NEWUTS) }?)
}

/// Gives this thread a network namespace whose only interface is loopback, which is up.
pub(super) fn leave_network() -> io::Result<()> {
    // SAFETY: descriptors stay shared, and open sockets stay in the network in which they were opened.
    unsafe { unshare_unsafe(UnshareFlags::NEWNET) }?;
    let socket = std::os::unix::net::UnixDatagram::unbound()?;
    // This is `struct ifreq`: a name in 16 bytes, and a union that begins with the flags.
    let mut request = [0_u16; 20];
    request[0] = u16::from_ne_bytes(*b"lo");
    request[8] = u16::try_from(libc::IFF_UP).map_err(io::Error::other)?;
    // SAFETY: the array is as long as the structure, which the kernel copies.
    let done =
        unsafe { libc::ioctl(socket.as_raw_fd(), libc::SIOCSIFFLAGS as _, request.as_mut_ptr()) };
    if done == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Gives this thread an empty IPC namespace.
pub(super) fn unshare_ipc() -> io::Result<()> {
    // SAFETY: descriptors stay shared, and no code uses IPC objects.
    Ok(unsafe { unshare_unsafe(UnshareFlags::NEWIPC) }?)
}

/// Gives the future children of this process a PID namespace, whose init process is the first one.
pub(super) fn unshare_pids() -> io::Result<()> {
    // SAFETY: descriptors stay shared, and this process keeps its own ID.
    Ok(unsafe { unshare_unsafe(UnshareFlags::NEWPID) }?)
}

/// Gives this process and its children their own host name.
pub(super) fn take_name(name: &str) -> io::Result<()> {
    // SAFETY: no code relies on the machine's name.
    unsafe { unshare_unsafe(UnshareFlags::NEWUTS) }?;
    set_name(name)
}

/// Changes the host name.
pub(super) fn set_name(name: &str) -> io::Result<()> {
    // SAFETY: the length matches the name.
    let done = unsafe { libc::sethostname(name.as_ptr().cast(), name.len()) };
    if done == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// The kernel's `struct mount_attr`.
#[derive(Clone, Copy)]
#[repr(C)]
struct MountAttributes {
    set: u64,
    clear: u64,
    propagation: u64,
    user_namespace: u64,
}

/// Makes a mount, or a detached copy of one, read-only, including everything that is mounted below
/// it.
pub(super) fn set_read_only(tree: &OwnedFd) -> io::Result<()> {
    change_attributes(tree, libc::MOUNT_ATTR_RDONLY, 0)
}

/// Allows programs to be executed from such a mount.
pub(super) fn allow_execution(tree: &OwnedFd) -> io::Result<()> {
    change_attributes(tree, 0, libc::MOUNT_ATTR_NOEXEC)
}

/// Keeps the device files of such a mount from being opened.
pub(super) fn forbid_devices(tree: &OwnedFd) -> io::Result<()> {
    change_attributes(tree, libc::MOUNT_ATTR_NODEV, 0)
}

/// Maps the owners of a detached mount's files as a user namespace maps IDs.
pub(super) fn map_ids(tree: &OwnedFd, users: BorrowedFd<'_>) -> io::Result<()> {
    let (set, user_namespace) = (libc::MOUNT_ATTR_IDMAP, users.as_raw_fd().cast_unsigned().into());
    set_attributes(tree, MountAttributes { set, clear: 0, propagation: 0, user_namespace })
}

fn change_attributes(tree: &OwnedFd, set: u64, clear: u64) -> io::Result<()> {
    set_attributes(tree, MountAttributes { set, clear, propagation: 0, user_namespace: 0 })
}

fn set_attributes(tree: &OwnedFd, attributes: MountAttributes) -> io::Result<()> {
    let flags = libc::AT_EMPTY_PATH | libc::AT_RECURSIVE;
    // SAFETY: the path ends with a zero byte, and the size matches the structure.
    let done = unsafe {
        let length = size_of::<MountAttributes>();
        libc::syscall(
            libc::SYS_mount_setattr,
            tree.as_raw_fd(),
            c"".as_ptr(),
            flags,
            &raw const attributes,
            length,
        )
    };
    if done == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Adds a system call filter to this thread. Requires `CAP_SYS_ADMIN` or `no_new_privs`.
pub(super) fn add_filter(filter: &[libc::sock_filter]) -> io::Result<()> {
    let len = u16::try_from(filter.len()).map_err(io::Error::other)?;
    let program = libc::sock_fprog { len, filter: filter.as_ptr().cast_mut() };
    // SAFETY: the length matches the instructions, which the kernel only copies.
    let done = unsafe {
        libc::syscall(libc::SYS_seccomp, libc::SECCOMP_SET_MODE_FILTER, 0, &raw const program)
    };
    if done == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Sends a signal to a process, or to its group. rustix does not support signals without a name.
pub(super) fn signal(leader: Pid, whole_group: bool, signal: i32) -> io::Result<()> {
    let pid = leader.as_raw_nonzero().get();
    // SAFETY: takes no pointer; an invalid signal number is rejected.
    let done = unsafe { libc::kill(if whole_group { -pid } else { pid }, signal) };
    if done == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Exits this process without running any other code.
pub(super) fn exit_now(code: i32) -> ! {
    // SAFETY: takes no pointer and does not return.
    unsafe { libc::_exit(code) }
}

/// Ignores signals that terminals send to many processes.
pub(super) fn ignore_signals() {
    for signal in IGNORED {
        // SAFETY: SIG_IGN is a valid disposition and installs no handler.
        unsafe { libc::signal(signal, libc::SIG_IGN) };
    }
}

/// Makes the kernel collect the children of this process when they exit.
pub(super) fn discard_exits_of_children() {
    // SAFETY: SIG_IGN is a valid disposition and installs no handler.
    unsafe { libc::signal(libc::SIGCHLD, libc::SIG_IGN) };
}

/// Restores the default dispositions and an empty mask, as newly executed programs expect.
pub(super) fn reset_signals() {
    // This is the kernel's own structure, whose zero value means SIG_DFL. The C library reserves
    // two signals and would refuse to reset them, although spawning leaves them ignored.
    let default = [0u64; 4];
    for signal in 1..=KERNEL_SIGNALS {
        // SAFETY: on Linux for x86, ARM and RISC-V, the structure is at most as long as the array, and the
        // kernel's signal sets have eight bytes. No old disposition is requested. Signals that
        // cannot be set are rejected without effect.
        unsafe {
            let none = std::ptr::null_mut::<u64>();
            libc::syscall(libc::SYS_rt_sigaction, signal, default.as_ptr(), none, 8usize)
        };
    }
    let empty = signal_set(&[]);
    // SAFETY: the set is initialised, and no old mask is requested.
    unsafe { libc::sigprocmask(libc::SIG_SETMASK, &raw const empty, std::ptr::null_mut()) };
}

/// Blocks a signal, also in processes that are forked later, and returns a descriptor that is
/// readable while the signal is pending.
pub(super) fn signal_events(signal: i32) -> io::Result<OwnedFd> {
    let set = signal_set(&[signal]);
    // SAFETY: the set is initialised, and no old mask is requested.
    if unsafe { libc::sigprocmask(libc::SIG_BLOCK, &raw const set, std::ptr::null_mut()) } != 0 {
        return Err(io::Error::last_os_error());
    }
    let flags = libc::SFD_CLOEXEC | libc::SFD_NONBLOCK;
    // SAFETY: the set is initialised; -1 requests a new descriptor.
    let fd = unsafe { libc::signalfd(-1, &raw const set, flags) };
    if fd < 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the kernel has just created the descriptor, and nothing else owns it.
    Ok(unsafe { OwnedFd::from_raw_fd(fd) })
}

/// Replaces the program of this process. Returns only if that fails.
pub(super) fn execve(program: &CString, argv: &[CString], env: &[CString]) -> io::Error {
    let (argv, env) = (pointers(argv), pointers(env));
    // SAFETY: all three point to NUL-terminated strings that outlive the call, and both lists end
    // with a null pointer.
    unsafe { libc::execve(program.as_ptr(), argv.as_ptr(), env.as_ptr()) };
    io::Error::last_os_error()
}

/// Like [`execve`], for a program file that is open already.
pub(super) fn fexecve(program: BorrowedFd<'_>, argv: &[CString], env: &[CString]) -> io::Error {
    let (argv, env) = (pointers(argv), pointers(env));
    // SAFETY: as for execve; the empty path stands for the descriptor itself.
    unsafe {
        let (fd, path) = (program.as_raw_fd(), c"".as_ptr());
        libc::syscall(
            libc::SYS_execveat,
            fd,
            path,
            argv.as_ptr(),
            env.as_ptr(),
            libc::AT_EMPTY_PATH,
        )
    };
    io::Error::last_os_error()
}

/// Closes all descriptors of this process above standard error except these.
pub(super) fn close_all_but(keep: &[RawFd]) -> io::Result<()> {
    let open: Vec<RawFd> = std::fs::read_dir("/proc/self/fd")?
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
        .collect();
    for fd in open.into_iter().filter(|fd| *fd > 2 && !keep.contains(fd)) {
        // SAFETY: callers are new or newly forked processes that list all descriptors that they
        // still use. The owners of the others are never used or dropped again. The descriptor of
        // the directory is in the list and closed already; closing it again fails without effect.
        unsafe { libc::close(fd) };
    }
    Ok(())
}

fn pointers(strings: &[CString]) -> Vec<*const libc::c_char> {
    strings.iter().map(|text| text.as_ptr()).chain([std::ptr::null()]).collect()
}

fn signal_set(signals: &[i32]) -> libc::sigset_t {
    let mut set = std::mem::MaybeUninit::uninit();
    // SAFETY: sigemptyset initialises the set; the signals added are valid numbers.
    unsafe {
        libc::sigemptyset(set.as_mut_ptr());
        for signal in signals {
            libc::sigaddset(set.as_mut_ptr(), *signal);
        }
        set.assume_init()
    }
}
