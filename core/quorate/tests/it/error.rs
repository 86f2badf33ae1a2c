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
fn an_error_of_a_member_keeps_its_source_and_prints_it_once() {
    use std::error::Error as _;
    let cause = std::io::Error::other("member 2 has no disk");
    let error = quorate_embedded::Error::member_failed(quorate::types::MemberId(2), cause);
    let error = quorate::Error::from(error);
    assert!(matches!(error, quorate::Error::MemberFailed { .. }));
    assert!(error.source().unwrap().is::<std::io::Error>());
    assert_eq!(format!("{error:?}"), "member 2: has no disk");
}
