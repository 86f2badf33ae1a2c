//! Named formats of strings: `format.dns1123Label().validate(name)`.

use super::time::Timestamp;
use super::{Table, url};
use crate::Value;
use crate::cost::Cost;
use crate::error::{Error, Result};
use crate::value::Extension;
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE};
use quorate_types::name::{self, NameError};

pub(crate) const FORMAT: &str = "kubernetes.NamedFormat";

/// Returns what is wrong with a string.
type Validate = fn(&str) -> Option<String>;

/// Makes the list of the formats, and the table with a function for each.
macro_rules! formats {
    ($($name:literal => $validate:expr,)*) => {
        const FORMATS: &[(&str, Validate)] = &[$(($name, $validate)),*];

        pub(super) const TABLE: Table = &[
            ("format::named(string) -> optional<Format>", Cost::Unit, named),
            ("Format.validate(string) -> optional<list<string>>", Cost::Validate, validate),
            $((concat!("format::", $name, "() -> Format"), Cost::Unit, |_| Ok(Extension::Format($name).into())),)*
        ];
    };
}

formats! {
    "dns1123Label" => |it| fault(name::check_dns_label(it)),
    "dns1123Subdomain" => |it| fault(name::check_dns_subdomain(it)),
    "dns1035Label" => |it| fault(name::check_dns_1035_label(it)),
    "dns1123LabelPrefix" => |it| fault(name::check_dns_label(&completed(it))),
    "dns1123SubdomainPrefix" => |it| fault(name::check_dns_subdomain(&completed(it))),
    "dns1035LabelPrefix" => |it| fault(name::check_dns_1035_label(&completed(it))),
    "qualifiedName" => |it| fault(name::check_label_key(it)),
    "labelValue" => |it| fault(name::check_label_value(it)),
    "uri" => |it| url::check(it).err().map(str::to_owned),
    "uuid" => |it| unless(is_uuid(it), "does not match the UUID format"),
    "byte" => |it| unless(!it.is_empty() && STANDARD.decode(it).is_ok(), "invalid base64"),
    "date" => |it| unless(Timestamp::parse(&format!("{it}T00:00:00Z")).is_some(), "invalid date"),
    "datetime" => |it| unless(Timestamp::parse(&it.to_ascii_uppercase()).is_some(), "invalid datetime"),
}

fn find(name: &str) -> Option<&'static (&'static str, Validate)> {
    FORMATS.iter().find(|(known, _)| *known == name)
}

fn named(operands: &[Value]) -> Result<Value> {
    Ok(Value::optional(find(operands[0].text()?).map(|(name, _)| Extension::Format(name).into())))
}

fn validate(operands: &[Value]) -> Result<Value> {
    let Some(Extension::Format(name)) = operands[0].extension() else {
        return Err(Error::no_overload());
    };
    let (_, validate) = find(name).ok_or_else(Error::no_overload)?;
    Ok(Value::optional(validate(operands[1].text()?).map(|fault| Value::list(vec![fault.into()]))))
}

fn fault(checked: Result<(), NameError>) -> Option<String> {
    checked.err().map(|error| error.to_string())
}

fn unless(is_valid: bool, fault: &str) -> Option<String> {
    (!is_valid).then(|| fault.to_owned())
}

/// A name that begins with a prefix; only a prefix may end with a dash.
fn completed(prefix: &str) -> String {
    prefix
        .strip_suffix('-')
        .filter(|it| !it.is_empty())
        .map_or_else(|| prefix.to_owned(), |it| format!("{it}a"))
}

/// Groups of 8, 4, 4, 4 and 12 hexadecimal digits, with or without dashes between them.
fn is_uuid(text: &str) -> bool {
    let rest = [8, 4, 4, 4, 12].into_iter().try_fold(text, |rest, length| {
        let rest = rest.strip_prefix('-').filter(|_| length != 8).unwrap_or(rest);
        let (group, rest) = rest.split_at_checked(length)?;
        group.bytes().all(|byte| byte.is_ascii_hexdigit()).then_some(rest)
    });
    rest == Some("")
}

/// Reads the format `byte` of schemas.
pub(crate) fn decode_base64(text: &str) -> Option<Vec<u8>> {
    STANDARD.decode(text).or_else(|_| URL_SAFE.decode(text)).ok()
}
