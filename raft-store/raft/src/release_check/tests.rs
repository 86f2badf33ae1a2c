use super::*;
use crate::tests::member::{UnaryTransport, heartbeat, hello_answer, options_of, simulate};
use crate::transport::Inbound;
use crate::wire::{Envelope, HelloResponse};
use quorate_mvcc::MemoryDb;

const ADVICE: &str = "stop all members and upgrade them together, or upgrade them to 0.5 first";

/// Other members that all give this answer to [`Method::Hello`].
#[derive(Clone, Debug)]
struct Others(Arc<Mutex<Bytes>>);

impl Others {
    fn new() -> Self {
        Self(Arc::new(Mutex::new(hello_answer(7))))
    }

    fn answer(&self, answer: Bytes) {
        *self.0.lock() = answer;
    }
}

#[async_impl]
impl UnaryTransport for Others {
    async fn unary(&self, to: &Peer, method: Method, _: Duration) -> Result<Bytes, CallError> {
        if method == Method::Hello {
            return Ok(self.0.lock().clone());
        }
        Err(CallError::Refused { peer: to.to_string(), reason: "it votes for nobody".to_owned() })
    }
}

/// The answer of release 0.4, and with the incarnation 0 that of a member which is starting.
fn without_time(incarnation: u64) -> Bytes {
    wire::encode_hello_response(&HelloResponse::new(incarnation, true, None))
}

#[test]
fn the_answer_to_a_hello_tells_the_release() {
    let first_release = Bytes::from_static(b"\x09\x07\0\0\0\0\0\0\0\x10\x01");
    let pinned = [&hello_answer(7)[..], b"\x20\x05"].concat().into();
    for outdated in [first_release, without_time(7), pinned] {
        assert_eq!(is_supported(&outdated), Some(false), "{outdated:?}");
    }
    assert_eq!(is_supported(&without_time(0)), None);
    assert_eq!(is_supported(&hello_answer(7)), Some(true));
}

#[test]
fn an_outdated_leader_is_refused_until_it_is_upgraded() {
    simulate(1, async |stage| {
        let others = Others::new();
        let member = stage.first_of(3, others.clone()).await;
        stage.follow(MemberId(2), &member).await;
        let append_after_probe = async || {
            stage.clock().sleep(2 * member.timing().election_max).await;
            member.call(Method::Append, heartbeat(5, 2, &Envelope::default())).await
        };
        others.answer(without_time(7));
        let refusal = append_after_probe().await.unwrap_err();
        assert!(refusal.starts_with("member 2 at m2") && refusal.ends_with(ADVICE), "{refusal}");
        let call = member.ask_member(MemberId(3), "m3", Method::HashKv, Bytes::new()).await;
        assert!(call.unwrap_err().to_string().ends_with(ADVICE));
        others.answer(hello_answer(7));
        append_after_probe().await.unwrap();
    });
}

#[test]
fn a_member_does_not_start_among_outdated_voters() {
    simulate(1, async |stage| {
        let others = Others::new();
        let options = options_of(3, stage.scratch.path());
        let (member, log) = stage.start(options.clone(), MemoryDb::new(), others.clone()).await;
        stage.follow(MemberId(2), &member).await;
        member.shutdown().await;
        others.answer(without_time(7));
        let refusal = stage.try_start(options, log, MemoryDb::new(), others).await.unwrap_err();
        assert!(refusal.to_string().ends_with(ADVICE), "{refusal}");
    });
}
