//! Commits the change of a request, and answers with the bytes that were stored, without encoding the object again.

use super::{Context, render};
use crate::protocol::response::{Failure, Reply, reply};
use quorate_resources::{Attempts, Change, Error, KindInfo, Object, write_stored};
use quorate_store::KeyValue;

/// An object after a change.
pub(super) struct Written {
    /// If it was stored, it may have only its metadata.
    object: Object,
    /// `None` unless it was stored.
    stored: Option<KeyValue>,
}

impl Written {
    /// Commits a change of the object `live`, or a creation.
    pub(super) async fn commit(
        cx: &Context<'_>,
        part: &str,
        change: Change,
        live: Option<&Object>,
    ) -> Result<Self, Failure> {
        Self::attempt(cx, part, change, live, Attempts::All).await
    }

    /// The same with only some of the attempts.
    pub(super) async fn attempt(
        cx: &Context<'_>,
        part: &str,
        change: Change,
        live: Option<&Object>,
        attempts: Attempts,
    ) -> Result<Self, Failure> {
        let dry_run = cx.call.dry_run()?;
        if let Change::Create(object) = &change
            && cx.api.is_terminating(cx.target.info)
        {
            let reason = "create not allowed while custom resource definition is terminating";
            return Err(Error::denied(object, reason).into());
        }
        let (mut object, stored) = cx
            .call
            .writing(cx.api, part, dry_run)
            .attempting(attempts)
            .commit_stored(change)
            .await?;
        if dry_run {
            object.metadata.resource_version = live.and_then(|it| it.metadata.resource_version);
        } else if live.is_none() && object.kind == "Node" {
            Box::pin(crate::access::registered(&cx.call.caller, &object)).await;
        } else if object.metadata.finalizers.is_empty() && cx.api.is_terminating(cx.target.info) {
            Box::pin(super::delete::finish_definition(cx.api, cx.target.info)).await;
        }
        Ok(Self { object, stored: stored.filter(|_| !dry_run) })
    }

    pub(super) fn generation(&self) -> Option<i64> {
        self.object.metadata.generation
    }

    pub(super) fn into_object(self, info: &KindInfo) -> Result<Object, Error> {
        match self.stored {
            Some(kv) if !info.evolves() => info.decode_stored(&kv),
            _ => Ok(self.object),
        }
    }

    pub(super) async fn answer(self, cx: &Context<'_>, code: u16) -> Result<Reply, Failure> {
        let info = cx.target.info;
        let Some(kv) =
            self.stored.as_ref().filter(|_| cx.call.wants_as_stored(info) && !info.evolves())
        else {
            return Box::pin(render::answer(cx, self.into_object(info)?, code)).await;
        };
        let mut text = Vec::with_capacity(kv.value.len() + 64);
        write_stored(kv, &mut text)?;
        text.push(b'\n');
        Ok(reply::written(code, text, cx.call.accepted.encoding))
    }
}
