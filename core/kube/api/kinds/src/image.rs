//! Image references, as far as the default of `imagePullPolicy` depends on them.

/// Algorithms of digests, with the number of their hexadecimal digits.
const DIGESTS: &[(&str, usize)] = &[("sha256:", 64), ("sha384:", 96), ("sha512:", 128)];

/// `Always` for references with the tag `latest`, or with neither tag nor digest. Names that are not
/// references, such as the path of a program, are never pulled again.
pub(crate) fn pull_policy(image: &str) -> &'static str {
    match parse(image) {
        Some((Some("latest"), _) | (None, None)) => "Always",
        _ => "IfNotPresent",
    }
}

/// Whether a name has the form `[host[:port]/]path[:tag][@digest]`.
pub(crate) fn is_reference(image: &str) -> bool {
    parse(image).is_some()
}

/// The tag and the digest of a valid reference.
fn parse(image: &str) -> Option<(Option<&str>, Option<&str>)> {
    let (rest, digest) = image.split_once('@').map_or((image, None), |(a, b)| (a, Some(b)));
    let tagged = rest.rsplit_once(':').filter(|(_, tag)| !tag.contains('/'));
    let (name, tag) = tagged.map_or((rest, None), |(name, tag)| (name, Some(tag)));
    let path = name.split_once('/').filter(|(host, _)| is_host(host)).map_or(name, |it| it.1);
    let is_valid = !is_hex(image, 64)
        && path.len() <= 255
        && path.split('/').all(is_component)
        && tag.is_none_or(is_tag)
        && digest.is_none_or(is_digest);
    is_valid.then_some((tag, digest))
}

fn is_host(text: &str) -> bool {
    let is_port = |port: &str| !port.is_empty() && port.bytes().all(|it| it.is_ascii_digit());
    let host = text.rsplit_once(':').filter(|(_, port)| is_port(port)).map_or(text, |it| it.0);
    if let Some(address) = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        return address.chars().all(|c| c.is_ascii_hexdigit() || c == ':');
    }
    host.split('.').all(|label| {
        let is_inner = !label.is_empty() && label.trim_matches('-') == label;
        is_inner && label.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
    })
}

/// Lower case letters and digits, separated by one dot, one or two underscores, or dashes.
fn is_component(text: &str) -> bool {
    let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let separates = |it: &str| matches!(it, "." | "_" | "__") || it.bytes().all(|it| it == b'-');
    text.starts_with(plain) && text.ends_with(plain) && text.split(plain).all(separates)
}

fn is_tag(tag: &str) -> bool {
    let word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    tag.len() <= 128 && tag.starts_with(word) && tag.chars().all(|c| word(c) || ".-".contains(c))
}

fn is_digest(digest: &str) -> bool {
    DIGESTS.iter().any(|(name, size)| digest.strip_prefix(name).is_some_and(|it| is_hex(it, *size)))
}

fn is_hex(text: &str, length: usize) -> bool {
    text.len() == length && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_valid_references_to_the_latest_image_are_always_pulled() {
        let hex = "a".repeat(64);
        let (latest, pinned) = (format!("web:latest@sha256:{hex}"), format!("web@sha256:{hex}"));
        for image in ["web", "Host/a__b--c.d", "[::1]:5000/a", "a_b.c/d", "host:1/a", &latest] {
            assert_eq!(pull_policy(image), "Always", "{image}");
        }
        let invalid = ["", "Web", "/bin/web", "a___b", "a:b/c", "web:latest@sha256:00", &hex];
        for image in invalid.into_iter().chain(["web:1", &pinned]) {
            assert_eq!(pull_policy(image), "IfNotPresent", "{image}");
            assert_eq!(is_reference(image), !invalid.contains(&image), "{image}");
        }
    }
}
