//! Bundles of CA certificates in PEM format.
//!
//! The ports of one API can have different authorities: that for pods in a cluster that began without TLS or before release
//! 0.4, and the main one if its certificate was issued elsewhere. Every client is then given all of them.

const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
const END: &str = "-----END CERTIFICATE-----";

/// `bundle`, followed by the certificates of `more` that it lacks.
pub(crate) fn extended(bundle: &str, more: &str) -> String {
    let mut all = bundle.to_owned();
    for certificate in certificates(more) {
        if !all.contains(certificate) {
            all = format!("{}\n{certificate}\n", all.trim_end());
        }
    }
    all
}

/// What a published bundle has to become; `None` if it can stay. One that begins with the same authority is only
/// extended, so that servers with different certificates do not undo each other's writes.
pub(crate) fn updated(published: &str, wanted: &str) -> Option<String> {
    if certificates(published).next() != certificates(wanted).next() {
        return Some(wanted.to_owned());
    }
    let all = extended(published, wanted);
    if all == published { None } else { Some(all) }
}

/// Leaves out whatever else a file has, such as a key.
fn certificates(pem: &str) -> impl Iterator<Item = &str> {
    let blocks = pem.split_inclusive(END).filter(|block| block.ends_with(END));
    blocks.filter_map(|block| Some(&block[block.rfind(BEGIN)?..]))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A bundle with a block for each letter.
    pub(crate) fn pem(letters: &str) -> String {
        letters.chars().map(|letter| format!("{BEGIN}\n{letter}\n{END}\n")).collect()
    }

    #[test]
    fn a_bundle_of_the_same_authority_only_grows() {
        for (published, wanted, next) in [
            ("a", "a", None),
            ("abc", "ac", None),
            ("a", "ab", Some("ab")),
            ("ab", "ac", Some("abc")),
            ("xa", "a", Some("a")),
            ("", "a", Some("a")),
        ] {
            assert_eq!(updated(&pem(published), &pem(wanted)), next.map(pem), "{published}");
        }
    }

    #[test]
    fn only_certificates_are_added() {
        assert_eq!(extended(&pem("a"), &format!("a key\n{}another key", pem("b"))), pem("ab"));
    }
}
