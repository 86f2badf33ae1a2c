//! The error type of a program.

use quorate::Result;

#[test]
fn standard_errors_convert_with_the_question_mark() {
    fn main(port: &str) -> Result<u16> {
        let port = port.parse()?;
        if port == 0 { Err("port 0 is no port")? } else { Ok(port) }
    }
    assert_eq!(main("80").unwrap(), 80);
    assert_eq!(main("0").unwrap_err().to_string(), "port 0 is no port");
    assert_eq!(main("web").unwrap_err().to_string(), "invalid digit found in string");
}

#[test]
fn an_error_of_a_member_has_a_source_and_its_causes_in_its_reason() {
    #[derive(Debug, thiserror::Error)]
    #[error("member 2 cannot write")]
    struct CannotWrite(#[source] std::io::Error);

    let cause = CannotWrite(std::io::Error::other("no disk"));
    let error = quorate_embedded::Error::member(quorate::types::MemberId(2), cause);
    let quorate::Error::Member { member, reason, source } = quorate::Error::from(error) else {
        panic!()
    };
    assert_eq!((member.0, reason.as_str()), (2, "cannot write: no disk"));
    assert!(source.unwrap().is::<CannotWrite>());
}
