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
