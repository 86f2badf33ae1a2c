//! Files of variables, for `fileKeyRef`. Their format is the part of a shell's that a kubelet takes: `NAME='value'`,
//! without escapes, and comments.
//!
//! Invariant: no error quotes a file, which may contain secrets.

use quorate_kinds::k8s_openapi::api::core::v1::FileKeySelector;
use quorate_types::ContextError;
use std::collections::BTreeMap;

const BLANKS: [char; 2] = [' ', '\t'];

/// The files that exist, by volume and path.
pub(crate) type EnvFiles = BTreeMap<(String, String), EnvFile>;

/// A parsed file.
#[derive(Debug, Default)]
pub(crate) struct EnvFile {
    /// The first value of each name.
    values: BTreeMap<String, String>,
    /// What is wrong after these.
    fault: Option<String>,
}

impl EnvFile {
    pub(crate) fn parse(text: &str) -> Self {
        let mut file = Self::default();
        let mut lines = text.lines().enumerate();
        while let Some((at, line)) = lines.next() {
            let line = line.trim_start_matches(BLANKS);
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            match assignment(line, lines.by_ref().map(|(_, line)| line)) {
                Ok((name, value)) => {
                    file.values.entry(name.to_owned()).or_insert(value);
                }
                Err(why) => {
                    file.fault = Some(format!("line {} {why}", at + 1));
                    break;
                }
            }
        }
        file
    }
}

/// The name and the value of the assignment that begins in this line. The value may take more lines.
fn assignment<'a>(
    line: &'a str,
    mut more: impl Iterator<Item = &'a str>,
) -> Result<(&'a str, String), &'static str> {
    let (name, rest) = line.split_once('=').ok_or("has no '='")?;
    if name.is_empty() || name.ends_with(BLANKS) {
        return Err("has no name directly before its '='");
    }
    // To a shell, what follows is a command.
    if rest.starts_with(BLANKS) {
        return Ok((name, String::new()));
    }
    let mut rest = rest.strip_prefix('\'').ok_or("has a value without single quotes")?;
    let mut value = String::new();
    loop {
        if let Some((last, after)) = rest.split_once('\'') {
            let after = after.trim_start_matches(BLANKS);
            if !after.is_empty() && !after.starts_with('#') {
                return Err("has more than a comment after its value");
            }
            value.push_str(last);
            return Ok((name, value));
        }
        value.push_str(rest);
        value.push('\n');
        rest = more.next().ok_or("has a quote that is never closed")?;
    }
}

/// The value of one key; `None` if it is missing and optional. As with a kubelet, an empty one counts as missing.
pub(super) fn key<'a>(
    files: &'a EnvFiles,
    selector: &FileKeySelector,
) -> Result<Option<&'a str>, ContextError> {
    let FileKeySelector { key, path, volume_name, optional } = selector;
    let failed =
        |why: &str| ContextError::new(format!("file {path:?} of volume {volume_name:?}{why}"));
    let missing = match files.get(&(volume_name.clone(), path.clone())) {
        None => " does not exist".to_owned(),
        Some(file) => match (file.values.get(key), &file.fault) {
            (Some(value), _) if value.contains('\0') => {
                return Err(failed(&format!(" has a NUL byte in the value of key {key:?}")));
            }
            (Some(value), _) if !value.is_empty() => return Ok(Some(value.as_str())),
            (None, Some(fault)) => return Err(failed(&format!(" cannot be parsed: {fault}"))),
            _ => format!(" has no value for key {key:?}"),
        },
    };
    if *optional == Some(true) { Ok(None) } else { Err(failed(&missing)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The value of `KEY`, `none`, or the error.
    fn read(text: &str, optional: bool) -> String {
        let files = EnvFiles::from([(("v".to_owned(), "env".to_owned()), EnvFile::parse(text))]);
        let selector = FileKeySelector {
            key: "KEY".to_owned(),
            path: "env".to_owned(),
            volume_name: "v".to_owned(),
            optional: Some(optional),
        };
        match key(&files, &selector) {
            Ok(value) => value.unwrap_or("none").to_owned(),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn a_value_is_taken_literally_from_between_its_quotes() {
        for (text, expected) in [
            ("KEY='a=$(B)\\n'", "a=$(B)\\n"),
            ("# KEY='no'\n\n \tKEY='yes' # comment\r\n", "yes"),
            ("A='one\nKEY=two'\nKEY='three\n four'", "three\n four"),
            ("KEY='first'\nKEY='second'\nbroken", "first"),
            ("KEY= 'command'", "none"),
            ("KEY=''", "none"),
            ("OTHER='a'", "none"),
        ] {
            assert_eq!(read(text, true), expected, "{text}");
        }
        assert!(read("OTHER='a'", false).ends_with("has no value for key \"KEY\""));
    }

    #[test]
    fn a_malformed_file_is_an_error_that_quotes_nothing_of_it() {
        for line in
            ["secret", "='secret'", "KEY ='secret'", "KEY=secret", "KEY='secret' x", "KEY='secret"]
        {
            let error = read(&format!("A='b'\n{line}"), true);
            assert!(
                error.contains("parsed: line 2 ") && !error.contains("secret"),
                "{line}: {error}"
            );
        }
        assert!(read("KEY='\0'", true).contains("NUL byte"));
    }
}
