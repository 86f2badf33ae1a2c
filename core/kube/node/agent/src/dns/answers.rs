//! A cache of encoded responses: most programs ask for the same few names over and over.
//!
//! Invariants: a cached response is only served while the zone has not changed since it was made. Responses with
//! several records are not cached, because each client gets them in another order. The size of the cache is bounded.

use crate::dns::respond::TRUNCATED;
use quorate_seams::sync::Mutex;
use std::collections::HashMap;

/// Limit on the total size of requests and responses, including `ENTRY_OVERHEAD` bytes of overhead for each pair.
const MAX_CACHE_BYTES: usize = 4 << 20;
const ENTRY_OVERHEAD: usize = 64;
/// Limit on the size of one request or response.
const MAX_MESSAGE_BYTES: usize = 512;

/// The responses cached since the last change of the zone.
#[derive(Debug, Default)]
pub(crate) struct Answers(Mutex<Entries>);

#[derive(Debug, Default)]
struct Entries {
    /// The generation of the zone for which the responses hold.
    generation: u64,
    bytes: usize,
    /// Responses by request, both without the message ID, which a response copies from its request.
    answers: HashMap<Box<[u8]>, Box<[u8]>>,
}

impl Answers {
    /// Writes the cached response to a request into `answer`. Returns `false` if there is none.
    pub(crate) fn find(&self, generation: u64, request: &[u8], answer: &mut Vec<u8>) -> bool {
        let Some((number, question)) = request.split_first_chunk::<2>() else { return false };
        let kept = self.0.lock();
        if kept.generation != generation {
            return false;
        }
        let Some(rest) = kept.answers.get(question) else { return false };
        answer.clear();
        answer.extend_from_slice(number);
        answer.extend_from_slice(rest);
        true
    }

    /// Caches a response that holds for this generation of the zone, unless it is too long or has several records.
    pub(crate) fn keep(&self, generation: u64, request: &[u8], answer: &[u8]) {
        let (Some((_, question)), Some((_, rest))) =
            (request.split_first_chunk::<2>(), answer.split_first_chunk::<2>())
        else {
            return;
        };
        if request.len().max(answer.len()) > MAX_MESSAGE_BYTES || !is_fixed(answer) {
            return;
        }
        let (mut kept, bytes) = (self.0.lock(), question.len() + rest.len() + ENTRY_OVERHEAD);
        if kept.generation != generation || kept.bytes + bytes > MAX_CACHE_BYTES {
            *kept = Entries { generation, ..Entries::default() };
        }
        if kept.answers.insert(question.into(), rest.into()).is_none() {
            kept.bytes += bytes;
        }
    }
}

/// Whether a response is complete and has no records whose order rotates.
fn is_fixed(answer: &[u8]) -> bool {
    matches!(answer, [_, _, flags, _, _, _, 0, 0 | 1, ..] if flags & TRUNCATED == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(number: u8, name: u32) -> Vec<u8> {
        [&[0, number][..], &[0; 10], &name.to_be_bytes()].concat()
    }

    fn answer(records: u8) -> Vec<u8> {
        [&[0, 1, 0x84, 0, 0, 1, 0, records][..], &[7; 40]].concat()
    }

    #[test]
    fn responses_are_cached_until_the_zone_changes() {
        let (answers, mut given) = (Answers::default(), Vec::new());
        answers.keep(5, &request(1, 9), &answer(1));
        assert!(answers.find(5, &request(2, 9), &mut given));
        assert_eq!((given[1], &given[2..]), (2, &answer(1)[2..]), "with the request's own number");
        assert!(!answers.find(5, &request(2, 8), &mut given), "another name");
        assert!(!answers.find(6, &request(2, 9), &mut given), "other names");
        answers.keep(6, &request(1, 9), &answer(2));
        assert!(!answers.find(6, &request(2, 9), &mut given), "its records take turns");
    }

    #[test]
    fn the_cache_is_bounded_under_a_flood_of_names() {
        let answers = Answers::default();
        for name in 0..100_000 {
            answers.keep(0, &request(1, name), &answer(0));
            assert!(answers.0.lock().bytes <= MAX_CACHE_BYTES);
        }
        assert!(answers.find(0, &request(1, 99_999), &mut Vec::new()));
        assert!(!answers.find(0, &request(1, 0), &mut Vec::new()));
    }
}
