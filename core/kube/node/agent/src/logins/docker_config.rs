//! Docker's files of logins: in pull secrets, and on the node.

use quorate_executor::Login;
use quorate_kinds::k8s_openapi::ByteString;
use quorate_resources::manifest;
use quorate_seams::disk::{self, Disk};
use quorate_types::ContextError;
use serde_json::Value;
use std::env;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// The name of the older file, which has no `auths` around its entries.
pub(crate) const DOCKERCFG: &str = ".dockercfg";
const CONFIG: &str = "config.json";

/// The files in which a node looks: those in these directories, then those of its user.
pub(crate) fn files(dirs: &[PathBuf]) -> Vec<PathBuf> {
    let home = env::home_dir();
    let chosen = env::var_os("DOCKER_CONFIG").filter(|dir| !dir.is_empty()).map(PathBuf::from);
    let of_user = chosen.or_else(|| Some(home.as_ref()?.join(".docker")));
    let current = dirs.iter().chain(&of_user).map(|dir| dir.join(CONFIG));
    current.chain(dirs.iter().chain(&home).map(|dir| dir.join(DOCKERCFG))).collect()
}

/// The logins in a file of the node. If it cannot be used, that is logged.
pub(crate) fn read(disk: &dyn Disk, file: &Path) -> Vec<Login> {
    let found = match disk::read(disk, file) {
        // The directory may be closed to this user.
        Err(error) if error.kind() == ErrorKind::NotFound || !file.exists() => return Vec::new(),
        read => read.map_err(ContextError::wrap).and_then(|it| parse(&file.to_string_lossy(), it)),
    };
    found.unwrap_or_else(|error| {
        tracing::warn!(path = %file.display(), %error, "cannot read the node's logins: pulling without them");
        Vec::new()
    })
}

/// The logins in a file with this name, which may have a byte order mark or be in UTF-16.
pub(crate) fn parse(name: &str, bytes: Vec<u8>) -> Result<Vec<Login>, ContextError> {
    let text = manifest::text(name, bytes).map_err(ContextError::wrap)?;
    let config: Value = match text.trim() {
        "" => return Ok(Vec::new()),
        text => serde_json::from_str(text).map_err(ContextError::wrap)?,
    };
    let auths = if name.ends_with(DOCKERCFG) { Some(&config) } else { field(&config, "auths") };
    let found = auths.map(entries).unwrap_or_default();
    let has_helper = config["credsStore"].is_string() || config["credHelpers"].is_object();
    if auths.and_then(Value::as_object).is_some_and(|all| all.len() > found.len()) {
        let cause = match has_helper {
            true => {
                "credential helpers are not run: remove credsStore and credHelpers, and log in again"
            }
            false => "it needs username and password, or USER:PASSWORD in base64 as auth",
        };
        tracing::warn!(file = name, "an entry has no login: {cause}");
    }
    Ok(found)
}

/// The logins in a map from registries to their entries.
pub(super) fn entries(auths: &Value) -> Vec<Login> {
    let login = |(registry, entry): (&String, &Value)| {
        let (user, password) = credentials(entry)?;
        Some(Login { registry: registry.clone(), user, password })
    };
    auths.as_object().into_iter().flatten().filter_map(login).collect()
}

fn credentials(entry: &Value) -> Option<(String, String)> {
    let text = |name: &str| field(entry, name).and_then(Value::as_str).unwrap_or_default();
    let auth = decode(text("auth")).unwrap_or_default();
    let given = auth.split_once(':').unwrap_or((text("username"), text("password")));
    let (user, password) = match (given, text("identitytoken")) {
        (("", ""), "") => return None,
        ((_, ""), token) if !token.is_empty() => (Login::IDENTITY_TOKEN_USER, token),
        _ => given,
    };
    Some((user.to_owned(), password.to_owned()))
}

/// Go reads the names of fields in either case.
fn field<'v>(object: &'v Value, name: &str) -> Option<&'v Value> {
    let mut fields = object.as_object()?.iter();
    object.get(name).or_else(|| Some(fields.find(|(key, _)| key.eq_ignore_ascii_case(name))?.1))
}

/// Base64 that may be wrapped or lack its padding.
fn decode(text: &str) -> Option<String> {
    let bare = text.replace(|it: char| it == '=' || it.is_whitespace(), "");
    let padding = "=".repeat(bare.len().next_multiple_of(4) - bare.len());
    let ByteString(bytes) = serde_json::from_value(Value::String(bare + &padding)).ok()?;
    String::from_utf8(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn entries_are_read_as_a_kubelet_reads_them() {
        for (entry, expected) in [
            (json!({ "auth": "dTpwOnE=" }), "u p:q"),
            (json!({ "auth": "dTpw\r\nOnE=\n" }), "u p:q"),
            (json!({ "auth": "dTpwOnE" }), "u p:q"),
            (json!({ "auth": "dTpw", "username": "", "password": "" }), "u p"),
            (json!({ "auth": "dTpw", "username": "former", "password": "former" }), "u p"),
            (json!({ "auth": "", "username": "u", "password": "p", "email": null }), "u p"),
            (json!({ "Username": "u", "Password": "p" }), "u p"),
            (json!({ "username": "u" }), "u "),
            (json!({ "auth": "dTo=", "identitytoken": "t" }), "<token> t"),
            (json!({ "auth": "dTpw", "identitytoken": "t" }), "u p"),
            (json!({ "auth": "not base64!" }), ""),
            (json!({}), ""),
        ] {
            let config = json!({ "Auths": { "a.test": entry } }).to_string();
            let found = parse(CONFIG, config.into_bytes()).unwrap();
            let found = found.first().map(|it| format!("{} {}", it.user, it.password));
            assert_eq!(found.unwrap_or_default(), expected, "{entry}");
        }
    }

    #[test]
    fn the_logins_of_a_node_are_read_as_docker_and_editors_write_them() {
        let old = "{\"a.test\": {\"auth\": \"dTpw\"}, \"b.test\": {}}";
        let marked = format!("\u{feff}{{\r\n\t\"auths\": {old}}}");
        let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for (name, bytes, count) in [
            (DOCKERCFG, old.as_bytes(), 1),
            (CONFIG, marked.as_bytes(), 1),
            (CONFIG, &utf16[..], 1),
            (CONFIG, &b""[..], 0),
            (CONFIG, &b"{"[..], 0),
        ] {
            let dir = tempfile::tempdir().unwrap();
            std::fs::write(dir.path().join(name), bytes).unwrap();
            let own = files(&[dir.path().into()]).into_iter().filter(|it| it.starts_with(&dir));
            assert_eq!(own.flat_map(|file| read(&quorate_seams::OsDisk, &file)).count(), count);
        }
    }
}
