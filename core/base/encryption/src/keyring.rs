//! Keys for the application's own data, without Kubernetes' configuration file.

use crate::start::KEY_CHECK;
use crate::{Encryption, Error};
use quorate_auth::encryption::MACHINES_PREFIX;
use ring::hmac;
use ring::rand::{SecureRandom, SystemRandom};
use std::fmt;
use std::io;
use std::path::Path;
use std::str::FromStr;
use zeroize::Zeroizing;

/// Where the values of the application are: in state machines, and in the items of placements.
const PREFIXES: [&str; 4] =
    [MACHINES_PREFIX, "/quorate/placement/items/", "/quorate/placement/statuses/", KEY_CHECK];
const KEY_BYTES: usize = 32;
/// Stands for no encryption in the text of a keyring.
const NONE: &str = "none";

/// 256 random bits. As text it is 64 hexadecimal digits, as from `openssl rand -hex 32`.
#[derive(Clone)]
pub struct EncryptionKey(Zeroizing<[u8; KEY_BYTES]>);

/// The keys for encryption at rest. All of them decrypt, and the first one encrypts once all live instances have it.
///
/// As text, keys are separated by commas or white space, and `none` in the first place stands for [`Keyring::plaintext`].
#[derive(Clone, Debug)]
pub struct Keyring {
    /// At least one. `None` stands for no encryption.
    keys: Vec<Option<EncryptionKey>>,
}

impl EncryptionKey {
    /// A new key.
    ///
    /// # Panics
    /// If the operating system has no random numbers.
    #[must_use]
    pub fn generate() -> Self {
        let mut key = Self::from([0; KEY_BYTES]);
        SystemRandom::new().fill(&mut *key.0).expect("the operating system has random numbers");
        key
    }

    /// The key as text.
    #[must_use]
    pub fn expose(&self) -> String {
        hex::encode(self.0.as_slice())
    }

    /// The name by which stored values and errors refer to the key. It does not reveal the key.
    #[must_use]
    pub fn id(&self) -> String {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &*self.0);
        hex::encode(&hmac::sign(&key, b"quorate key id").as_ref()[..4])
    }

    fn parse(text: &str) -> Option<Self> {
        let mut key = Self::from([0; KEY_BYTES]);
        hex::decode_to_slice(text, &mut *key.0).ok()?;
        Some(key)
    }
}

impl From<[u8; KEY_BYTES]> for EncryptionKey {
    fn from(bytes: [u8; KEY_BYTES]) -> Self {
        Self(Zeroizing::new(bytes))
    }
}

impl FromStr for EncryptionKey {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        Self::parse(text.trim_matches(is_separator)).ok_or(Error::InvalidKey { position: 1 })
    }
}

impl fmt::Debug for EncryptionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EncryptionKey").field("id", &self.id()).finish_non_exhaustive()
    }
}

impl Keyring {
    /// Encrypts with this key.
    #[must_use]
    pub fn new(key: EncryptionKey) -> Self {
        Self { keys: vec![Some(key)] }
    }

    /// Encrypts nothing. With [`Keyring::and`], it is a step in turning encryption on or off.
    #[must_use]
    pub fn plaintext() -> Self {
        Self { keys: vec![None] }
    }

    /// Also decrypts with this key.
    #[must_use]
    pub fn and(mut self, key: EncryptionKey) -> Self {
        self.keys.push(Some(key));
        self
    }

    /// Reads the text of a keyring from a file.
    ///
    /// # Errors
    /// [`Error::Read`] or [`Error::InvalidKey`].
    pub fn read(path: impl AsRef<Path>) -> Result<Self, Error> {
        let path = path.as_ref();
        let unreadable = |source| Error::Read { path: path.to_owned(), source };
        let bytes = Zeroizing::new(std::fs::read(path).map_err(unreadable)?);
        let (text, _, had_errors) = encoding_rs::UTF_8.decode(&bytes);
        let text = Zeroizing::new(text.into_owned());
        if had_errors {
            return Err(unreadable(io::Error::new(
                io::ErrorKind::InvalidData,
                "not text in UTF-8",
            )));
        }
        text.parse()
    }

    /// The configuration that encrypts state machines and the items of placements with these keys.
    #[must_use]
    pub fn to_encryption(&self) -> Encryption {
        let ids: Vec<_> = self.keys.iter().map(|key| key.as_ref().map(EncryptionKey::id)).collect();
        let named =
            self.keys.iter().zip(&ids).map(|(key, id)| Some((id.as_deref()?, &*key.as_ref()?.0)));
        Encryption::of_prefixes(&PREFIXES, &named.collect::<Vec<_>>())
    }
}

impl From<EncryptionKey> for Keyring {
    fn from(key: EncryptionKey) -> Self {
        Self::new(key)
    }
}

impl FromStr for Keyring {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let mut keys = Vec::new();
        for word in text.split(is_separator).filter(|word| !word.is_empty()) {
            let key = EncryptionKey::parse(word);
            if key.is_none() && word != NONE {
                return Err(Error::InvalidKey { position: keys.len() + 1 });
            }
            keys.push(key);
        }
        if keys.is_empty() {
            return Err(Error::InvalidKey { position: 1 });
        }
        Ok(Self { keys })
    }
}

fn is_separator(character: char) -> bool {
    character.is_whitespace() || character == ','
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_keyring_is_read_as_editors_save_it_and_never_printed() {
        let key = EncryptionKey::generate();
        let text = format!("\u{feff}none,\r\n{}\r\n", key.expose().to_uppercase());
        let file = tempfile::NamedTempFile::new().unwrap();
        let utf16 = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [utf16, text.into_bytes()] {
            std::fs::write(&file, bytes).unwrap();
            let keyring = Keyring::read(&file).unwrap();
            assert!(matches!(&keyring.keys[..], [None, Some(read)] if read.0 == key.0));
            assert!(!format!("{keyring:?}").contains(&key.expose()));
        }
        std::fs::write(&file, b"none\xe9").unwrap();
        assert!(matches!(Keyring::read(&file), Err(Error::Read { .. })));
    }

    #[test]
    fn an_invalid_key_is_named_by_its_position() {
        for (text, expected) in [("\n", 1), ("none hunter2", 2), ("é".repeat(32).as_str(), 1)] {
            let error = text.parse::<Keyring>().unwrap_err();
            assert!(matches!(error, Error::InvalidKey { position } if position == expected));
        }
    }

    #[test]
    fn only_values_of_the_application_are_encrypted() {
        let with = Keyring::new(EncryptionKey::generate()).to_encryption();
        assert!(with.seals_key(b"/quorate/machines/a/tables/b/\xff"));
        assert!(with.seals_key(b"/quorate/placement/statuses/a/\xff"));
        assert!(with.seals_key(b"/quorate/placement/items/a/\xff"));
        assert!(!with.seals_key(b"/quorate/machines/tables/schema"));
        assert!(!with.seals_key(b"/quorate/machine-grants/a"));
    }
}
