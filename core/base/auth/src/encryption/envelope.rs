//! One encrypted value. The parent module documents the format.

use ring::aead::{AES_256_GCM, Aad, Algorithm, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use ring::hkdf::{HKDF_SHA256, Salt};
use ring::hmac;
use std::fmt;

/// The length of the salt from which each value's own key is derived.
pub const SALT_BYTES: usize = 24;
/// The prefix of every encrypted value; JSON never starts with it. The number is the version of the
/// format.
const MAGIC: &[u8] = b"quorate:enc:1:";
/// The prefix of encrypted values of every version.
const ANY_MAGIC: &[u8] = b"quorate:enc:";
/// Binds derived keys to this use.
const PURPOSE: &[&[u8]] = &[b"quorate encryption at rest 1"];
/// The length of the authentication tag after the ciphertext.
const TAG_BYTES: usize = 16;

/// Whether a stored value is encrypted, in any version of the format.
#[must_use]
pub fn is_sealed(value: &[u8]) -> bool {
    value.starts_with(ANY_MAGIC)
}

/// Provider and key name of an encrypted value, such as `aesgcm:key1`, and the bytes after them.
pub(super) fn name_of(value: &[u8]) -> Option<(&[u8], &[u8])> {
    let rest = value.strip_prefix(MAGIC)?;
    let mut colons = rest.iter().enumerate().filter(|(_, byte)| **byte == b':').map(|(at, _)| at);
    let end = colons.nth(1)?;
    Some((&rest[..end], &rest[end + 1..]))
}

/// An encryption algorithm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cipher {
    AesGcm,
    SecretBox,
}

impl Cipher {
    /// The name in configurations.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::AesGcm => "aesgcm",
            Self::SecretBox => "secretbox",
        }
    }

    fn algorithm(self) -> &'static Algorithm {
        match self {
            Self::AesGcm => &AES_256_GCM,
            Self::SecretBox => &CHACHA20_POLY1305,
        }
    }
}

/// A named secret. It is never printed.
#[derive(Clone)]
pub(super) struct Key {
    cipher: Cipher,
    /// Includes the name of the cipher.
    name: Vec<u8>,
    secret: Vec<u8>,
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Key").field(&String::from_utf8_lossy(&self.name)).finish()
    }
}

impl Key {
    pub(super) fn new(cipher: Cipher, name: &str, secret: Vec<u8>) -> Self {
        Self { cipher, name: format!("{}:{name}", cipher.name()).into_bytes(), secret }
    }

    /// Provider and name, such as `aesgcm:key1`.
    pub(super) fn name(&self) -> &[u8] {
        &self.name
    }

    /// The name, and a checksum that tells apart secrets of the same name. The checksum is 32 bits of an HMAC under the
    /// secret, so it says less about the secret than the tag of any encrypted value does.
    pub(super) fn id(&self) -> String {
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &self.secret), b"quorate key id");
        let bits = tag.as_ref()[..4].iter().fold(0_u32, |bits, byte| bits << 8 | u32::from(*byte));
        let checksum = format!("{bits:08x}");
        let name = String::from_utf8_lossy(&self.name);
        // The keys of a keyring are named by their checksums.
        if name.ends_with(&checksum) { name.into_owned() } else { format!("{name}:{checksum}") }
    }

    /// The key for the value with this salt. Each is used once, so all can have the same nonce.
    fn derived(&self, salt: &[u8]) -> Option<LessSafeKey> {
        let derived = Salt::new(HKDF_SHA256, salt).extract(&self.secret);
        let derived = derived.expand(PURPOSE, self.cipher.algorithm()).ok()?;
        Some(LessSafeKey::new(UnboundKey::from(derived)))
    }

    pub(super) fn seal(&self, key: &[u8], value: &[u8], salt: &[u8; SALT_BYTES]) -> Vec<u8> {
        let head = [MAGIC, &self.name, b":", salt].concat();
        let mut sealed = Vec::with_capacity(head.len() + value.len() + TAG_BYTES);
        sealed.extend_from_slice(&head);
        sealed.extend_from_slice(value);
        let with = self.derived(salt).expect("a key of the algorithm's own length can be derived");
        let tag = with
            .seal_in_place_separate_tag(nonce(), Aad::from(key), &mut sealed[head.len()..])
            .expect("no value is longer than 64 GiB");
        sealed.extend_from_slice(tag.as_ref());
        sealed
    }

    /// Decrypts a value; `None` if it was not encrypted with this secret for this key of the store.
    pub(super) fn open(&self, key: &[u8], value: &[u8]) -> Option<Vec<u8>> {
        let (_, rest) = name_of(value)?;
        let (salt, sealed) = rest.split_at_checked(SALT_BYTES)?;
        let mut opened = sealed.to_vec();
        let length = self.derived(salt)?.open_in_place(nonce(), Aad::from(key), &mut opened);
        let length = length.ok()?.len();
        opened.truncate(length);
        Some(opened)
    }
}

fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; 12])
}
