//! Decodes large bodies on the threads for long work before their requests are handled. The threads that answer
//! requests stay free for others.

use crate::protocol::flow_control::{CpuPool, LARGE_BYTES};
use crate::protocol::request::{Head, body};
use crate::protocol::response::Failure;
use bytes::Bytes;
use quorate_seams::sync::Mutex;
use serde_json::Value;
use std::sync::Arc;

/// The decoded body of a request, if it was large and has not been taken yet. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct DecodedBody(Option<Arc<Mutex<Option<Decoded>>>>);

type Decoded = Result<body::Sent, Failure>;

impl DecodedBody {
    /// Decodes the body of a request if it is large. If it is an object, the original bytes are dropped: nobody needs
    /// them any more, and they take as much memory again.
    pub(crate) async fn of(
        body: &mut Bytes,
        head: &Head,
        cpu_pool: &CpuPool,
        is_object: bool,
    ) -> Self {
        if body.len() < LARGE_BYTES {
            return Self::default();
        }
        let (method, media_type) = (head.method.clone(), head.media_type.clone());
        let bytes = body.clone();
        let content = cpu_pool.run(move || body::sent(&method, &media_type, &bytes)).await;
        if is_object && matches!(content, Some(Ok(_))) {
            *body = Bytes::new();
        }
        Self(Some(Arc::new(Mutex::new(content))))
    }

    /// A copy of the decoded body, for code that inspects it before the request is handled.
    pub(crate) fn copy(&self) -> Option<Value> {
        let content = self.0.as_ref()?.lock();
        content.as_ref()?.as_ref().ok().map(|sent| sent.value.clone())
    }

    /// Takes the decoded body; `None` if it was taken before.
    pub(crate) fn take(&self) -> Option<Decoded> {
        self.0.as_ref()?.lock().take()
    }
}
