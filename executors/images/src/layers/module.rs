//! Finds a WebAssembly module in the layers of a container image. Nothing is unpacked, so this needs no root.

use super::documents::{Configuration, parse, unfit};
use super::stream::decompress;
use super::unpack::normalized;
use crate::Failure;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// What a layer has at a path.
pub(crate) enum Found {
    File(Vec<u8>),
    /// A whiteout, or anything else that hides the file of a lower layer.
    Hidden,
    Nothing,
}

/// The module that an image's configuration starts, relative to the image's root.
pub(crate) fn entry_point(what: &str, configuration: &[u8]) -> Result<PathBuf, Failure> {
    let Configuration { architecture, config, .. } = parse(what, configuration)?;
    let config = config.unwrap_or_default();
    let first = config.entrypoint.iter().chain(&config.cmd).flatten().next();
    let first =
        Path::new(first.ok_or_else(|| unfit(what, "has no ENTRYPOINT that names a module"))?);
    // An image that was built without `--platform` names the builder's processor.
    if architecture != "wasm" && first.extension().is_none_or(|it| it != "wasm") {
        let reason = format!(
            "is a container image for {architecture}; run it with runtimeClassName docker or oci"
        );
        return Err(unfit(what, reason));
    }
    Ok(normalized(&Path::new(&config.working_dir.unwrap_or_default()).join(first)))
}

/// Searches a layer that unpacks to less than `limit` bytes.
pub(crate) fn find(layer: impl Read, wanted: &Path, limit: u64) -> io::Result<Found> {
    let mut stream = decompress(layer)?.take(limit);
    let found = search(&mut stream, wanted);
    if stream.limit() == 0 {
        return Err(io::Error::other(format!("it unpacks to {limit} bytes or more")));
    }
    found
}

fn search(archive: impl Read, wanted: &Path) -> io::Result<Found> {
    let mut found = Found::Nothing;
    for entry in tar::Archive::new(archive).entries()? {
        let mut entry = entry?;
        let (path, kind) = (normalized(&entry.path()?), entry.header().entry_type());
        if path == wanted && kind.is_file() {
            let mut bytes = Vec::new();
            entry.read_to_end(&mut bytes)?;
            found = Found::File(bytes);
            continue;
        }
        let is_replaced = path == wanted || wanted.starts_with(&path) && !kind.is_dir();
        // A whiteout does not apply to its own layer.
        if is_replaced || matches!(found, Found::Nothing) && whites_out(&path, wanted) {
            found = Found::Hidden;
        }
    }
    Ok(found)
}

fn whites_out(entry: &Path, wanted: &Path) -> bool {
    let name = entry.file_name().and_then(|name| name.to_str()?.strip_prefix(".wh."));
    name.is_some_and(|name| {
        wanted.starts_with(entry.with_file_name(if name == ".wh..opq" { "" } else { name }))
    })
}
