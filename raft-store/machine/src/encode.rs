//! Encodes what a command stores and answers.
//!
//! Invariant: beside a member of an earlier release, the result is the one of that release, down to the text of an error.

use crate::source::Source;
use crate::versions::{EXACT, READ_BACK, all_publish};
use quorate_json::ErrorKind;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::panic::{AssertUnwindSafe, catch_unwind};

pub(crate) fn value<T: Serialize + DeserializeOwned>(
    source: &dyn Source,
    value: &T,
) -> serde_json::Result<Vec<u8>> {
    match quorate_json::to_vec(value) {
        Err(_) if !all_publish(source, EXACT) => {
            let json = serde_json::to_vec(value)?;
            if all_publish(source, READ_BACK) {
                serde_json::from_slice::<T>(&json)?;
            }
            Ok(json)
        }
        exact => exact.map_err(quorate_json::Error::into_serde),
    }
}

/// An answer that cannot be decoded at all is left to the client, which reports [`crate::Error::Answer`].
pub(crate) fn answer<T: Serialize + DeserializeOwned>(
    source: &dyn Source,
    answer: &T,
) -> serde_json::Result<Vec<u8>> {
    match catch_unwind(AssertUnwindSafe(|| quorate_json::to_vec(answer))) {
        Ok(Ok(json)) => Ok(json),
        Ok(Err(error)) if error.kind == ErrorKind::Altered && all_publish(source, EXACT) => {
            Err(error.into_serde())
        }
        _ => serde_json::to_vec(answer),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::MEMBERS;
    use crate::memory::Replica;

    #[test]
    fn a_value_is_refused_only_as_the_oldest_member_refuses_it() {
        let outcomes = |oldest: &'static str| {
            let mut source = Replica::default();
            source
                .keys
                .insert(format!("{MEMBERS}1").into(), r#"{"/exact":0,"/read-back":0}"#.into());
            source.keys.insert(format!("{MEMBERS}2").into(), oldest.into());
            let infinite = [Some(f64::INFINITY)];
            let all = [
                value(&source, &[f64::NAN]),
                value(&source, &infinite),
                answer(&source, &infinite),
            ];
            all.map(|it| {
                it.map_or_else(|error| error.to_string(), |json| String::from_utf8(json).unwrap())
            })
        };
        let unreadable = "invalid type: null, expected f64 at line 1 column 5";
        let altered = "[0]: Some(inf) would be read back as None";
        assert_eq!(outcomes("{}"), ["[null]"; 3]);
        assert_eq!(outcomes(r#"{"/read-back":0}"#), [unreadable, "[null]", "[null]"]);
        let named = format!("[0]: cannot be read back: {unreadable}");
        assert_eq!(outcomes(r#"{"/exact":0,"/read-back":0}"#), [named.as_str(), altered, altered]);
    }
}
