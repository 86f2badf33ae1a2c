//! Chains of certificates, sound or not, from a short description.
//!
//! A description lists certificates, the peer's own first, with `;` between them: `leaf<root; root<root ca trusted`.
//! Each begins with its name and its issuer's. A name stands for a subject and for a key. These words may follow, with
//! commas between several values:
//!
//! | word | meaning |
//! |---|---|
//! | `trusted`, `shown` | the other side trusts it; the peer sends it nevertheless. All others are sent in their order |
//! | `revoked` | it is on the revocation list of `root` |
//! | `expired`, `future`, `v1` | its dates, its version |
//! | `key=NAME`, `signer=NAME`, `odd-key` | another key than its name's, another signer, a key of no known type |
//! | `ca`, `not-ca`, `pathlen=N` | basic constraints |
//! | `usage=sign,digital,none`, `eku=client,server,code,any` | key usages, extended key usages |
//! | `san=dns:a.test,ip:10.0.0.1,email:a@a.test,uri:s://a.test,dir:a` | alternative names |
//! | `permit=…`, `exclude=…`, `lax` | name constraints, as `san` but with `ip:10.0.0.0/8`; critical unless `lax` |
//! | `policy=1,any`, `map=1:2`, `require=N`, `inhibit-map=N`, `inhibit-any=N` | policies, all critical |
//! | `unknown`, `critical`, `twice` | an unknown extension: not critical, critical, repeated |

mod cases;
mod draw;
mod encode;

pub use cases::{CHAINS, HOSTS};
pub use draw::draw;

use encode::{Spec, revocation_list};
use rcgen::KeyPair;
use std::collections::BTreeMap;

/// What a peer has and what the other side has, in DER.
#[derive(Clone, Debug, Default)]
pub struct Chain {
    /// The certificates that the peer sends.
    pub shown: Vec<Vec<u8>>,
    /// The private key of the first, in PKCS #8.
    pub key: Vec<u8>,
    /// The certificates that the other side trusts.
    pub trusted: Vec<Vec<u8>>,
    /// Its revocation list.
    pub crl: Vec<u8>,
}

impl Chain {
    /// Makes the certificates of a description. Chains with different numbers share no name and no serial number.
    #[must_use]
    pub fn new(number: usize, description: &str) -> Self {
        let specs: Vec<_> = description.split(';').map(|text| Spec::new(number, text)).collect();
        let names = specs.iter().flat_map(|spec| [spec.key(), spec.signer()]).chain(["root"]);
        let mut keys = BTreeMap::new();
        for name in names {
            keys.entry(name)
                .or_insert_with(|| KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap());
        }
        let mut chain = Self { key: keys[specs[0].key()].serialize_der(), ..Self::default() };
        let mut revoked = Vec::new();
        for (at, spec) in specs.iter().enumerate() {
            let serial = 1000 * number + at + 1;
            let certificate = spec.certificate(serial, &keys[spec.key()], &keys[spec.signer()]);
            if spec.has("revoked") {
                revoked.push(serial);
            }
            if at == 0 || spec.has("shown") || !spec.has("trusted") {
                chain.shown.push(certificate.clone());
            }
            if spec.has("trusted") {
                chain.trusted.push(certificate);
            }
        }
        Self { crl: revocation_list(number, &revoked, &keys["root"]), ..chain }
    }
}

/// DER as PEM with a label such as `CERTIFICATE`.
#[must_use]
pub fn pem(label: &str, der: &[u8]) -> String {
    use base64::prelude::{BASE64_STANDARD, Engine};
    let lines: String = der.chunks(48).map(|line| BASE64_STANDARD.encode(line) + "\n").collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}
