//! Wall time as machines store it.

use bytes::{Buf, Bytes};
use quorate_seams::WallTime;
use serde::{Deserialize, Serialize};
use std::ops::{Add, Sub};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Milliseconds since the Unix epoch. The commands of one millisecond store their time only once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Timestamp(u64);

impl Timestamp {
    pub(crate) const EPOCH: Self = Self(0);
    pub(crate) const BYTES: usize = 8;

    /// The first timestamp that is not before a time.
    pub(crate) fn ceiling(time: SystemTime) -> Self {
        Self::EPOCH + time.duration_since(UNIX_EPOCH).unwrap_or_default()
    }

    /// Reads the timestamp that some bytes begin with.
    pub(crate) fn read(bytes: &[u8]) -> Option<Self> {
        bytes.first_chunk().map(|bytes| Self(u64::from_be_bytes(*bytes)))
    }

    /// Removes the timestamp that some bytes begin with.
    pub(crate) fn take(bytes: &mut Bytes) -> Option<Self> {
        bytes.try_get_u64().ok().map(Self)
    }

    /// The timestamp that is so much earlier, or the epoch.
    pub(crate) fn before(self, duration: Duration) -> Self {
        Self(self.0.saturating_sub((Self::EPOCH + duration).0))
    }

    /// Bytes that sort as the timestamps do.
    pub(crate) fn to_bytes(self) -> Bytes {
        Bytes::copy_from_slice(&self.0.to_be_bytes())
    }
}

impl From<WallTime> for Timestamp {
    fn from(time: WallTime) -> Self {
        Self(time.as_millis().cast_unsigned())
    }
}

impl From<Timestamp> for SystemTime {
    fn from(time: Timestamp) -> Self {
        UNIX_EPOCH + (time - Timestamp::EPOCH)
    }
}

/// Rounds up, and saturates.
impl Add<Duration> for Timestamp {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        let millis = u64::try_from(duration.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX);
        Self(self.0.saturating_add(millis))
    }
}

/// Saturates at zero.
impl Sub for Timestamp {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0))
    }
}
