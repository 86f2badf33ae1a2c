//! Encodes commands, answers and the values of the map, as JSON or as [`tagged`] binary values.
//!
//! A machine without a map prefers the binary form. One with a map accepts and refuses what JSON does, and uses
//! the binary form only where that saves much space. For commands that are in the log, see [`crate::replay`].

use crate::source::Source;
use crate::{StateMachine, replay};
use quorate_codec::json::ErrorKind;
use quorate_codec::tagged;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::any::TypeId;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// JSON up to this size is never replaced.
const SMALL_JSON_BYTES: usize = 4096;

pub(crate) fn prefers_binary<M: StateMachine>() -> bool {
    TypeId::of::<M::Value>() == TypeId::of::<()>()
}

pub(crate) fn command<M: StateMachine>(command: &M::Command) -> serde_json::Result<Vec<u8>> {
    if prefers_binary::<M>() {
        // Some types exist only in JSON, such as its raw values.
        return tagged::to_vec(command)
            .or_else(|error| quorate_codec::json::to_vec(command).map_err(|_| error.into_serde()));
    }
    let json =
        quorate_codec::json::to_vec(command).map_err(quorate_codec::json::Error::into_serde)?;
    Ok(shorten(json, command))
}

pub(crate) fn value<T: Serialize + DeserializeOwned>(
    source: &dyn Source,
    value: &T,
) -> serde_json::Result<Vec<u8>> {
    match quorate_codec::json::to_vec(value) {
        Err(_) if !replay::is_exact(source) => replay::inexact_value(source, value),
        Ok(json) if source.runs_on_leader() => Ok(shorten(json, value)),
        exact => exact.map_err(quorate_codec::json::Error::into_serde),
    }
}

/// The leader refuses an answer that the client could not read. A logged command has left that to the client.
pub(crate) fn answer<T: Serialize + DeserializeOwned>(
    source: &dyn Source,
    answer: &T,
    prefers_binary: bool,
) -> serde_json::Result<Vec<u8>> {
    if prefers_binary && let Some(binary) = binary(answer) {
        return Ok(binary);
    }
    match catch_unwind(AssertUnwindSafe(|| quorate_codec::json::to_vec(answer))) {
        Ok(Ok(json)) if source.runs_on_leader() => Ok(shorten(json, answer)),
        Ok(Ok(json)) => Ok(json),
        Ok(Err(error))
            if source.runs_on_leader()
                || (error.kind == ErrorKind::Altered && replay::is_exact(source)) =>
        {
            Err(error.into_serde())
        }
        _ => serde_json::to_vec(answer),
    }
}

/// Replaces large JSON by the binary form if that saves 40 %, as it does for bytes.
fn shorten<T: Serialize + DeserializeOwned>(json: Vec<u8>, value: &T) -> Vec<u8> {
    if json.len() <= SMALL_JSON_BYTES {
        return json;
    }
    binary(value).filter(|binary| binary.len() <= json.len() / 5 * 3).unwrap_or(json)
}

/// The binary form, unless the application's serde code fails or panics on it.
fn binary<T: Serialize + DeserializeOwned>(value: &T) -> Option<Vec<u8>> {
    catch_unwind(AssertUnwindSafe(|| tagged::to_vec(value))).ok()?.ok()
}
