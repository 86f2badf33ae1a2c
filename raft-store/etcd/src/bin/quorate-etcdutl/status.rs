//! The output of `snapshot status`, in the formats of `etcdutl`.

use crate::arguments::UsageError;
use quorate_etcd::snapshot::SnapshotStatus;
use serde_json::json;

/// Prints hash, revision, number of keys and size: as a line, a table, JSON or separate fields.
pub(crate) fn write(status: &SnapshotStatus, form: &str) -> Result<String, UsageError> {
    let SnapshotStatus { hash, revision, total_keys, total_bytes, version } = status;
    Ok(match form {
        "simple" => format!("{hash:x}, {revision}, {total_keys}, {total_bytes}\n"),
        "table" => table(
            &["HASH", "REVISION", "TOTAL KEYS", "TOTAL SIZE"],
            &[
                format!("{hash:x}"),
                revision.to_string(),
                total_keys.to_string(),
                size(*total_bytes),
            ],
        ),
        "json" => {
            let status = json!({
                "hash": hash,
                "revision": revision.0,
                "totalKey": total_keys,
                "totalSize": total_bytes,
                "version": version,
            });
            format!("{status}\n")
        }
        "fields" => format!(
            "\"Hash\" : {hash}\n\"Revision\" : {revision}\n\"Keys\" : {total_keys}\n\"Size\" : {total_bytes}\n\"Version\" : {version:?}\n"
        ),
        other => {
            let known = "simple, table, json, fields";
            return Err(UsageError(format!("unknown output format {other:?}: use one of {known}")));
        }
    })
}

/// A human-readable size: `2.1 MB`.
#[allow(clippy::cast_precision_loss, reason = "rounded to two digits in any case")]
fn size(bytes: u64) -> String {
    let mut value = bytes as f64;
    for unit in ["B", "kB", "MB", "GB"] {
        if value < 1000.0 {
            return if unit == "B" || value >= 10.0 {
                format!("{value:.0} {unit}")
            } else {
                format!("{value:.1} {unit}")
            };
        }
        value /= 1000.0;
    }
    format!("{value:.1} TB")
}

fn table(names: &[&str], values: &[String]) -> String {
    let widths: Vec<usize> =
        names.iter().zip(values).map(|(name, value)| name.len().max(value.len()) + 2).collect();
    let border: String = widths.iter().map(|width| format!("+{}", "-".repeat(*width))).collect();
    let centered = |text: &str, width: usize| {
        let left = (width - text.len()) / 2;
        let right = width - text.len() - left;
        format!("|{}{text}{}", " ".repeat(left), " ".repeat(right))
    };
    let names: String =
        names.iter().zip(&widths).map(|(name, width)| centered(name, *width)).collect();
    let values: String = values
        .iter()
        .zip(&widths)
        .map(|(value, width)| format!("|{value:>width$} ", width = width - 1))
        .collect();
    format!("{border}+\n{names}|\n{border}+\n{values}|\n{border}+\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::Revision;

    #[test]
    fn snapshot_status_is_printed_in_every_format() {
        let status = SnapshotStatus {
            hash: 0xfe01_cf57,
            revision: Revision(10),
            total_keys: 7,
            total_bytes: 2_113_536,
            version: "3.6.0".to_owned(),
        };
        assert_eq!(write(&status, "simple").unwrap(), "fe01cf57, 10, 7, 2113536\n");
        let table = "\
            +----------+----------+------------+------------+\n\
            |   HASH   | REVISION | TOTAL KEYS | TOTAL SIZE |\n\
            +----------+----------+------------+------------+\n\
            | fe01cf57 |       10 |          7 |     2.1 MB |\n\
            +----------+----------+------------+------------+\n";
        assert_eq!(write(&status, "table").unwrap(), table);
        let json: serde_json::Value =
            serde_json::from_str(&write(&status, "json").unwrap()).unwrap();
        assert_eq!((&json["hash"], &json["totalKey"]), (&4_261_531_479_u32.into(), &7.into()));
        assert!(write(&status, "fields").unwrap().contains("\"Keys\" : 7\n"));
        assert!(write(&status, "xml").is_err());
    }
}
