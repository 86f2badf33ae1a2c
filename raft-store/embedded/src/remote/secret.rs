//! The secret of a cluster, and its form as text.

use quorate_seams::{OsRandom, Random};
use quorate_transport::AuthorityKey;
use serde::{Deserialize, Deserializer};
use std::collections::BTreeSet;
use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::str::FromStr;

const KEY_BYTES: usize = 32;
/// Fewer than one in 10^15 random keys has fewer different bytes.
const MIN_DISTINCT_BYTES: usize = 13;
/// Each key adds a certificate to every handshake.
pub(crate) const MAX_KEYS: usize = 4;
const MAX_FILE_BYTES: u64 = 4096;
const ADVICE: &str = "generate one with `openssl rand -hex 32` or `Secret::generate()`, and give it to all instances";

/// What admits an instance to its cluster, with all rights: the private key of a certificate authority.
///
/// As text it is 64 hexadecimal digits, such as `openssl rand -hex 32` prints. During a rotation it is several of
/// those, separated by commas or white space. Two instances accept each other if they have one in common.
///
/// ```
/// use quorate_embedded::remote::Secret;
///
/// let secret = Secret::generate();
/// assert_eq!(secret.expose().parse::<Secret>()?, secret);
/// assert!("correct horse battery staple".parse::<Secret>().is_err());
/// # Ok::<(), quorate_embedded::remote::SecretError>(())
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct Secret {
    pub(crate) keys: Vec<AuthorityKey>,
}

/// Why there is no secret. No message contains any of the text.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SecretError {
    /// There is no text.
    #[error("the secret is empty: {ADVICE}")]
    Empty,
    /// The text has another form, as a password or a truncated secret does.
    #[error("the secret must be 64 hexadecimal digits, not a password: {ADVICE}")]
    Malformed,
    /// The digits have evidently been made up.
    #[error("the secret is not random: {ADVICE}")]
    NotRandom,
    /// The file cannot be read.
    #[error("cannot read the secret from {}: {source}", path.display())]
    #[non_exhaustive]
    File {
        /// The file.
        path: PathBuf,
        /// What is wrong with it, or with its content.
        source: io::Error,
    },
}

impl Secret {
    /// A new secret, from the operating system's entropy.
    #[must_use]
    pub fn generate() -> Self {
        let mut bytes = [0; KEY_BYTES];
        for chunk in bytes.as_chunks_mut().0 {
            *chunk = OsRandom.next_u64().to_le_bytes();
        }
        Self { keys: vec![AuthorityKey::new(bytes)] }
    }

    /// Reads a file with the secret's text, in UTF-8, or in UTF-16 with a byte order mark.
    ///
    /// # Errors
    /// [`SecretError::File`].
    pub fn read(path: impl AsRef<Path>) -> Result<Self, SecretError> {
        let path = path.as_ref();
        read_file(path).map_err(|source| SecretError::File { path: path.to_owned(), source })
    }

    /// Both secrets, for a rotation: an instance with them talks to the holders of either.
    #[must_use]
    pub fn and(mut self, mut other: Self) -> Self {
        other.keys.retain(|key| !self.keys.contains(key));
        self.keys.extend(other.keys);
        self
    }

    /// The text, in one line. Keep it out of logs.
    #[must_use]
    pub fn expose(&self) -> String {
        self.keys.iter().map(|key| hex::encode(key.expose())).collect::<Vec<_>>().join(",")
    }
}

impl FromStr for Secret {
    type Err = SecretError;

    fn from_str(text: &str) -> Result<Self, SecretError> {
        let words = text.split(|c: char| c == ',' || c.is_whitespace());
        let mut secrets = words.filter(|word| !word.is_empty()).map(parse_one);
        let first = secrets.next().ok_or(SecretError::Empty)??;
        secrets.try_fold(first, |all, next| Ok(all.and(next?)))
    }
}

impl<'de> Deserialize<'de> for Secret {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Secret").finish_non_exhaustive()
    }
}

fn parse_one(word: &str) -> Result<Secret, SecretError> {
    let mut bytes = [0; KEY_BYTES];
    hex::decode_to_slice(word, &mut bytes).map_err(|_| SecretError::Malformed)?;
    if BTreeSet::from(bytes).len() < MIN_DISTINCT_BYTES {
        return Err(SecretError::NotRandom);
    }
    Ok(Secret { keys: vec![AuthorityKey::new(bytes)] })
}

fn read_file(path: &Path) -> io::Result<Secret> {
    let mut bytes = Vec::new();
    let mut file = File::open(path)?.take(MAX_FILE_BYTES);
    file.read_to_end(&mut bytes)?;
    if file.limit() == 0 {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    let (text, _, had_errors) = encoding_rs::UTF_8.decode(&bytes);
    if had_errors {
        let reason = "the file is neither UTF-8, nor UTF-16 with a byte order mark";
        return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
    }
    text.parse().map_err(|error: SecretError| io::Error::new(io::ErrorKind::InvalidData, error))
}
