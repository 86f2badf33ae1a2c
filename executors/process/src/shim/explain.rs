//! Explains why a program cannot be executed, and names the file concerned.
//!
//! The kernel returns the same error for a missing program, a missing interpreter and a missing
//! loader: no such file. This module is pure except for reading the files.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// Number of bytes of a program to read. Its headers and its first line are shorter.
const HEAD_BYTES: u64 = 8 * 1024;

/// Maximum number of characters of a command and of a `PATH` in messages, because some users
/// specify a whole script as the program.
const MAX_COMMAND_CHARS: usize = 200;
const MAX_PATH_CHARS: usize = 2000;

/// Explains an error of `execve`, given the command and the files to which it may refer.
pub(super) fn reason(error: &io::Error, command: &str, path: &str, files: &[PathBuf]) -> String {
    let shown = shortened(command, MAX_COMMAND_CHARS);
    match error.raw_os_error() {
        Some(libc::ENOENT | libc::ENOTDIR) => {
            let lacking = files.iter().find_map(|file| Some((file, interpreter(file)?)));
            match lacking {
                Some((file, needed)) if needed.ends_with('\r') => format!(
                    "{}: the first line has a Windows line ending, so the interpreter {needed:?} does not \
                     exist: save the script with Unix line endings",
                    file.display()
                ),
                Some((file, needed)) => {
                    let needed = shortened(&needed, MAX_COMMAND_CHARS);
                    format!("{} needs {needed}, which does not exist", file.display())
                }
                None => missing(command, path),
            }
        }
        Some(libc::ENOEXEC) => format!(
            "{shown}: neither a program for this machine nor a script whose first line names its \
             interpreter"
        ),
        _ => format!("{shown}: {}", plain(error)),
    }
}

/// The message for a command that refers to no file.
pub(super) fn missing(command: &str, path: &str) -> String {
    let shown = shortened(command, MAX_COMMAND_CHARS);
    match command.contains('/') {
        true => format!("{shown}: No such file or directory"),
        false => {
            let path = shortened(path, MAX_PATH_CHARS);
            format!("{shown}: no executable file of that name in PATH={path}")
        }
    }
}

/// Truncates a text that is too long for users and for a report.
fn shortened(text: &str, most: usize) -> Cow<'_, str> {
    match text.char_indices().nth(most) {
        Some((end, _)) => format!("{}…", &text[..end]).into(),
        None => text.into(),
    }
}

/// The text of an operating system error without its number.
pub(super) fn plain(error: &io::Error) -> String {
    let text = error.to_string();
    text.split(" (os error").next().unwrap_or(&text).to_owned()
}

/// The missing file that a program needs: the interpreter of a script, or the loader of a binary.
fn interpreter(file: &Path) -> Option<String> {
    let mut head = Vec::new();
    File::open(file).ok()?.take(HEAD_BYTES).read_to_end(&mut head).ok()?;
    let needed = match head.strip_prefix(b"#!") {
        Some(line) => {
            let line = line.split(|byte| *byte == b'\n').next()?;
            // The kernel splits the line the same way. A carriage return therefore becomes part of
            // the name.
            let blank = |byte: &u8| matches!(byte, b' ' | b'\t');
            let word = line.split(blank).find(|word| !word.is_empty())?;
            String::from_utf8_lossy(word).into_owned()
        }
        None => loader(&head)?,
    };
    (!Path::new(&needed).exists()).then_some(needed)
}

/// The loader that a binary for this machine specifies, if there is one.
fn loader(head: &[u8]) -> Option<String> {
    const INTERPRETER: usize = 3;
    let wide = match head.get(..5)? {
        [0x7f, b'E', b'L', b'F', class] => *class == 2,
        _ => return None,
    };
    let number = |at: usize, length: usize| {
        let bytes = head.get(at..at + length)?;
        let value = bytes.iter().rev().fold(0, |value: u64, byte| value << 8 | u64::from(*byte));
        usize::try_from(value).ok()
    };
    // The position of the program header table, the size of its entries, and their number.
    let (table, size, count) = match wide {
        true => (number(32, 8)?, number(54, 2)?, number(56, 2)?),
        false => (number(28, 4)?, number(42, 2)?, number(44, 2)?),
    };
    let entries = (0..count).map(|entry| table.saturating_add(entry * size));
    let mut named = entries.filter(|at| number(*at, 4) == Some(INTERPRETER));
    let at = named.next()?;
    let (offset, length) = match wide {
        true => (number(at + 8, 8)?, number(at + 32, 8)?),
        false => (number(at + 4, 4)?, number(at + 16, 4)?),
    };
    let name = head.get(offset..offset.checked_add(length)?)?;
    Some(String::from_utf8_lossy(name.strip_suffix(b"\0").unwrap_or(name)).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_file_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let script = dir.path().join("script");
        std::fs::write(&script, "#! /opt/none/python -u\nprint(1)\n").unwrap();
        let gone = io::Error::from_raw_os_error(libc::ENOENT);
        let files = [script.clone()];
        let told = reason(&gone, "script", "/bin", &files);
        assert_eq!(
            told,
            format!("{} needs /opt/none/python, which does not exist", files[0].display())
        );
        std::fs::write(&script, "#!/bin/sh\r\necho hello\r\n").unwrap();
        let told = reason(&gone, "script", "/bin", &files);
        assert!(told.contains("Windows") && told.contains(r#""/bin/sh\r""#), "{told}");
        assert_eq!(
            reason(&gone, "/bin/echo hello", "", &[]),
            "/bin/echo hello: No such file or directory"
        );
        assert!(reason(&gone, "greet", "/a:/b", &[]).ends_with("of that name in PATH=/a:/b"));
        let refused = io::Error::from_raw_os_error(libc::EACCES);
        assert_eq!(reason(&refused, "/tmp", "", &[]), "/tmp: Permission denied");
    }

    #[test]
    fn a_program_names_its_loader() {
        let own = std::fs::read("/proc/self/exe").unwrap();
        let loader = loader(&own[..usize::try_from(HEAD_BYTES).unwrap()]).unwrap();
        assert!(Path::new(&loader).exists(), "{loader}");
        assert_eq!(super::loader(b"text"), None);
    }
}
