//! The fields by which servers recognize a certificate that was issued: serial number, key and expiry.

use quorate_resources::timestamp;
use quorate_tls::x509::Element;
use ring::rand::{SecureRandom, SystemRandom};
use std::fmt;

/// How many bytes at the beginning of a serial number name its series.
const SERIES_BYTES: usize = 8;
/// The length of new serial numbers, and of the longest that RFC 5280 allows.
const SERIAL_BYTES: usize = 20;
const VERSION: u8 = 0xa0;
const UTC_TIME: u8 = 0x17;

/// The serial number of a certificate, without leading zeros.
///
/// The certificates that a node gets by renewal form a series: their numbers have the same beginning.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Serial(Vec<u8>);

impl Serial {
    fn new(bytes: &[u8]) -> Self {
        let zeros = bytes.iter().take_while(|byte| **byte == 0).count();
        Self(bytes[zeros.min(bytes.len().saturating_sub(1))..].to_vec())
    }

    /// A new number, in the series of another one if that is given. `None` if the machine has no randomness.
    pub(crate) fn random(series: Option<&Self>) -> Option<Self> {
        let mut bytes = [0; SERIAL_BYTES];
        SystemRandom::new().fill(&mut bytes).ok()?;
        // It is positive, and needs no further byte for its sign.
        bytes[0] = (bytes[0] & 0x3f) | 0x40;
        if let Some(series) = series {
            bytes[..SERIES_BYTES].copy_from_slice(&series.series());
        }
        Some(Self::new(&bytes))
    }

    /// Reads hexadecimal digits, as OpenSSL prints them: with or without colons.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let digits = text.replace(':', "");
        let padding = if digits.len().is_multiple_of(2) { "" } else { "0" };
        let bytes = hex::decode(format!("{padding}{digits}")).ok()?;
        Some(Self::new(&bytes)).filter(|serial| (1..=2 * SERIAL_BYTES).contains(&serial.0.len()))
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.0
    }

    pub(crate) fn is_in_series_of(&self, other: &Self) -> bool {
        self.series() == other.series()
    }

    fn series(&self) -> [u8; SERIES_BYTES] {
        std::array::from_fn(|at| self.0.get(at).copied().unwrap_or_default())
    }
}

impl fmt::Display for Serial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode_upper(&self.0))
    }
}

/// The fields of a certificate. They are only as trustworthy as its signature, which is not checked here.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Leaf {
    pub(crate) serial: Serial,
    /// The key without its algorithm, as in a signing request.
    pub(crate) public_key: Vec<u8>,
    /// The last second in which it is valid, since the Unix epoch.
    pub(crate) not_after: i64,
}

impl Leaf {
    /// Reads a certificate in DER.
    pub(crate) fn of(certificate: &[u8]) -> Option<Self> {
        let fields = Element::first(Element::first(certificate)?.content)?.children()?;
        let fields = &fields[usize::from(fields.first()?.tag == VERSION)..];
        let [serial, _algorithm, _issuer, validity, _subject, key, ..] = fields else {
            return None;
        };
        Some(Self {
            serial: Serial::new(serial.content),
            // The first byte counts unused bits.
            public_key: key.children()?.get(1)?.content.get(1..)?.to_vec(),
            not_after: seconds(*validity.children()?.get(1)?).unwrap_or(i64::MAX),
        })
    }
}

/// A `UTCTime` or a `GeneralizedTime`, in seconds since the Unix epoch.
fn seconds(time: Element<'_>) -> Option<i64> {
    let text = std::str::from_utf8(time.content).ok()?;
    let century = match time.tag {
        UTC_TIME if text < "50" => "20",
        UTC_TIME => "19",
        _ => "",
    };
    let text = format!("{century}{text}");
    let [year, month, day, hour, minute, second] =
        [0..4, 4..6, 6..8, 8..10, 10..12, 12..14].map(|part| text.get(part).unwrap_or_default());
    timestamp::parse(&format!("{year}-{month}-{day}T{hour}:{minute}:{second}Z"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::User;
    use crate::pki::Authority;
    use quorate_seams::WallTime;
    use std::time::Duration;

    #[test]
    fn a_serial_number_is_read_as_openssl_prints_it() {
        for text in ["0A1F", "a1f", "00:0a:1f"] {
            assert_eq!(Serial::parse(text).unwrap().to_string(), "0A1F", "{text}");
        }
        for text in ["", ":", "0x1f", "é", &"1".repeat(100)] {
            assert_eq!(Serial::parse(text), None, "{text}");
        }
    }

    #[test]
    fn a_series_goes_on_from_any_number() {
        for first in [Serial::random(None), Serial::parse("7"), Serial::parse("FF0102030405060708")]
        {
            let first = first.unwrap();
            let next = Serial::random(Some(&first)).unwrap();
            assert!(next != first && next.is_in_series_of(&first), "{first} {next}");
            assert!(!Serial::random(None).unwrap().is_in_series_of(&first));
        }
    }

    #[test]
    fn the_expiry_is_read_in_both_forms_of_time() {
        // From 2050 on, years have four digits.
        for now in [1_800_000_000, 2_600_000_000] {
            let wall = WallTime(Duration::from_secs(now));
            let pair = Authority::create("test", wall).unwrap().client(&User::new("a"), wall);
            let chain = quorate_tls::certificates_in_pem(pair.unwrap().certificate.as_bytes());
            let certificate = &chain.unwrap()[0];
            let leaf = Leaf::of(certificate).unwrap();
            assert_eq!(leaf.not_after, wall.as_secs() + 365 * 86_400);
            assert_eq!((leaf.public_key.len(), leaf.serial.bytes().len()), (65, SERIAL_BYTES));
            assert_eq!(Leaf::of(&certificate[..100]), None);
        }
    }
}
