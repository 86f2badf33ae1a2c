//! The configuration file: YAML with the flag names as keys, and sections for TLS, sockets and
//! discovery.

use super::error::ConfigError;
use super::flags::{self, Flag, Kind};
use super::input::FlagValues;
use quorate_types::{ContextError, ErrorContext};
use serde_json::{Map, Value};
use std::path::Path;

/// The sections, and the prefix of their names as flags.
const SECTIONS: [(&str, &str); 4] = [
    ("client-transport-security", ""),
    ("peer-transport-security", "peer-"),
    ("socket-options", "socket-"),
    ("discovery-config", "discovery-"),
];
/// Names that differ from the flags.
const RENAMED: [(&str, &str); 5] = [
    ("experimental-snapshot-catch-up-entries", "snapshot-catchup-entries"),
    ("crl-file", "client-crl-file"),
    ("allowed-cn", "client-cert-allowed-cn"),
    ("allowed-hostname", "client-cert-allowed-hostname"),
    ("cert-allowed-cn", "client-cert-allowed-cn"),
];

/// Reads a configuration file.
pub(crate) fn read(path: &Path) -> Result<FlagValues, ConfigError> {
    let failed = |reason: String| ConfigError::File { path: path.to_owned(), reason };
    let bytes = std::fs::read(path).map_err(|error| failed(error.to_string()))?;
    let (text, _, had_errors) = encoding_rs::UTF_8.decode(&bytes);
    if had_errors {
        return Err(failed("it has another encoding: save it as UTF-8".into()));
    }
    parse(path, &text)
}

/// Parses a configuration file. Unknown names are logged and ignored, as in etcd.
fn parse(path: &Path, text: &str) -> Result<FlagValues, ConfigError> {
    let failed = |reason: String| ConfigError::File { path: path.to_owned(), reason };
    let read: Option<Map<String, Value>> =
        serde_saphyr::from_str(text).map_err(|error| failed(error.to_string()))?;
    let mut given = FlagValues::default();
    for (name, value) in read.unwrap_or_default() {
        match SECTIONS.iter().find(|(section, _)| *section == name) {
            Some((_, prefix)) => section(&mut given, prefix, value),
            None => set(&mut given, renamed(&name), &name, value),
        }
        .map_err(|reason| failed(format!("{name}: {reason}")))?;
    }
    Ok(given)
}

fn section(given: &mut FlagValues, prefix: &str, values: Value) -> Result<(), ContextError> {
    let values = match values {
        Value::Null => return Ok(()),
        Value::Object(values) => values,
        other => return Err(format!("expected a section, found {other}").into()),
    };
    for (name, value) in values {
        // Discovery has sections of its own.
        if value.is_object() {
            section(given, prefix, value)?;
            continue;
        }
        let own = renamed(&name);
        // Flags for members have `peer-` in place of `client-`, except `peer-client-cert-auth`.
        let full = format!("{prefix}{own}");
        let flag = match flags::find(&full) {
            Some(_) => full,
            None => format!("{prefix}{}", own.strip_prefix("client-").unwrap_or(own)),
        };
        set(given, &flag, &name, value).context(&name)?;
    }
    Ok(())
}

fn renamed(name: &str) -> &str {
    RENAMED.iter().find(|(known, _)| *known == name).map_or(name, |(_, to)| *to)
}

fn set(given: &mut FlagValues, flag: &str, name: &str, value: Value) -> Result<(), ContextError> {
    let Some(flag) = flags::find(flag) else {
        given.notes.push(format!("unknown name {name:?} in the configuration file: ignored"));
        return Ok(());
    };
    match text(flag, value)? {
        // An empty string means the default, as in Go.
        Some(value) if !value.is_empty() => given.set(flag, value).map_err(ContextError::wrap),
        _ => Ok(()),
    }
}

/// A value in the notation of its flag.
fn text(flag: &Flag, value: Value) -> Result<Option<String>, ContextError> {
    Ok(Some(match (value, flag.kind) {
        (Value::Null, _) => return Ok(None),
        (Value::String(text), _) => text,
        (Value::Bool(on), Kind::Switch) => on.to_string(),
        (Value::Number(nanos), Kind::Duration) => format!("{nanos}ns"),
        (Value::Number(number), Kind::Unsigned | Kind::Signed) => number.to_string(),
        (Value::Array(parts), Kind::List) => {
            let parts =
                parts.iter().map(|part| part.as_str().ok_or("a list can only contain strings"));
            parts.collect::<Result<Vec<_>, _>>()?.join(",")
        }
        (Value::Number(number), Kind::Text) => number.to_string(),
        // YAML 1.1, which Go uses, reads `on` and `off` as booleans.
        (Value::Bool(on), Kind::Choice(_)) => if on { "on" } else { "off" }.to_owned(),
        (other, _) => return Err(format!("unexpected value {other}").into()),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<FlagValues, ConfigError> {
        parse(Path::new("etcd.yml"), text)
    }

    #[test]
    fn names_sections_and_types_are_understood() {
        let text = "name: 'n'\nsnapshot-count: 10\nstrict-reconfig-check: false\ncors:\n\
            log-outputs: [stderr, /tmp/x]\ngrpc-keepalive-interval: 5000000000\nnothing: 1\n\
            proxy: 'off'\nclient-transport-security:\n  cert-file: c\n  auto-tls: true\n\
            peer-transport-security:\n  client-cert-auth: true\n  trusted-ca-file: p\n  crl-file: r\n";
        let given = read(text).unwrap();
        for (name, value) in [
            ("name", "n"),
            ("snapshot-count", "10"),
            ("strict-reconfig-check", "false"),
            ("log-outputs", "stderr,/tmp/x"),
            ("grpc-keepalive-interval", "5000000000ns"),
            ("cert-file", "c"),
            ("auto-tls", "true"),
            ("peer-client-cert-auth", "true"),
            ("peer-trusted-ca-file", "p"),
            ("peer-crl-file", "r"),
        ] {
            assert_eq!(given.get(name), Some(value), "{name}");
        }
        assert!(!given.is_set("cors"));
        assert_eq!(given.notes.len(), 1, "{:?}", given.notes);
        assert_eq!(read("").unwrap(), FlagValues::default());
    }

    #[test]
    fn wrong_types_name_file_and_field() {
        for (text, told) in [
            ("snapshot-count: x", "snapshot-count: invalid value \"x\""),
            ("auto-tls: [1]", "auto-tls: unexpected value [1]"),
            (
                "client-transport-security: 3",
                "client-transport-security: expected a section, found 3",
            ),
            ("name: [", "etcd.yml"),
        ] {
            let error = read(text).unwrap_err().to_string();
            assert!(error.contains(told) && error.contains("etcd.yml"), "{error}");
        }
    }
}
