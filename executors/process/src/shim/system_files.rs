//! The files of the machine that a confined task sees: programs, their libraries, and the settings that these read.
//!
//! It is a list of what is allowed, because a secret can lie anywhere: in `/etc`, `/opt`, `/usr/src` or `/usr/local/etc`.

use crate::os::context::Context;
use rustix::fs::{CWD, FileType, Mode, mkdir, mknodat, symlink};
use rustix::mount::mount_bind_recursive;
use std::fs;
use std::io;
use std::path::Path;

/// Each directory with its entries. `*` stands for any ending, and a directory comes before those in it.
const ALLOWED: [(&str, &str); 9] = [
    ("/", "bin sbin lib lib32 lib64 libx32 sys nix gnu"),
    ("/usr", "bin sbin lib lib32 lib64 libx32 libexec include share games"),
    ("/usr/local", "bin sbin lib lib64 libexec include share go cuda* nvidia"),
    (
        "/etc",
        "alternatives ld.so.cache ld-musl-* hosts resolv.conf nsswitch.conf gai.conf services protocols localtime \
         os-release mime.types ca-certificates crypto-policies fonts java* python3* OpenCL vulkan",
    ),
    ("/etc/ssl", "certs cert.pem ca-bundle.pem openssl.cnf"),
    ("/etc/pki", "ca-trust java"),
    ("/etc/pki/tls", "certs cert.pem openssl.cnf"),
    ("/var", ""),
    ("/var/lib", "ca-certificates"),
];

/// Mounts the files below the working directory.
pub(super) fn mount_all() -> io::Result<()> {
    for (dir, allowed) in ALLOWED {
        let Ok(entries) = fs::read_dir(dir) else { continue };
        if dir != "/" {
            fs::create_dir(&dir[1..])?;
        }
        let patterns: Vec<_> = allowed.split_whitespace().collect();
        for entry in entries {
            let entry = entry?;
            let name = entry.file_name();
            let name = name.to_string_lossy();
            let matches = |pattern: &&str| {
                pattern.strip_suffix('*').map_or(name == *pattern, |start| name.starts_with(start))
            };
            if patterns.iter().any(matches) {
                let path = entry.path();
                add(&path, entry.file_type()?).context(path.display())?;
            }
        }
    }
    Ok(())
}

fn add(path: &Path, kind: fs::FileType) -> io::Result<()> {
    let own = path.strip_prefix("/").map_err(io::Error::other)?;
    let mut is_dir = kind.is_dir();
    if kind.is_symlink() {
        let Ok(target) = path.canonicalize() else { return Ok(()) };
        // Programs read the name of the time zone from its link.
        if ["/usr/bin", "/usr/sbin", "/usr/lib", "/usr/lib64", "/usr/share"]
            .iter()
            .any(|dir| target.starts_with(dir))
        {
            return Ok(symlink(target, own)?);
        }
        is_dir = target.is_dir();
    }
    match is_dir {
        true => mkdir(own, Mode::from_raw_mode(0o755))?,
        false => mknodat(CWD, own, FileType::RegularFile, Mode::empty(), 0)?,
    }
    Ok(mount_bind_recursive(path, own)?)
}

/// Copies the machine's lists of users and groups, and adds the task's. Many programs refuse to run without a name.
pub(super) fn write_accounts(user: u32, group: u32, home: &str) -> io::Result<()> {
    let of_user = format!("quorate:x:{user}:{group}::{home}:/bin/sh\n");
    for (file, id, own) in
        [("/etc/passwd", user, of_user), ("/etc/group", group, format!("quorate:x:{group}:\n"))]
    {
        let text = fs::read(file).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        let id = id.to_string();
        let is_listed = text.lines().any(|line| line.split(':').nth(2) == Some(&id));
        fs::write(&file[1..], if is_listed { text.into_owned() } else { own + &text })?;
    }
    Ok(())
}
