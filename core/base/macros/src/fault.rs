//! Finds out why an item cannot be the main function of a program, and says what to change.

/// The error for `#[quorate::main(…)]`.
pub(crate) const ARGUMENTS: &str =
    "#[quorate::main] takes no arguments: to configure the runtime, use #[tokio::main(…)]";

/// A compiler error, and the index of the token that it is about.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Fault {
    pub(crate) at: usize,
    pub(crate) message: &'static str,
}

/// Checks the tokens of an item. A group in brackets counts as one token.
pub(crate) fn find(tokens: &[String]) -> Option<Fault> {
    let fault = |at, message| Some(Fault { at, message });
    let is = |at: usize, text: &str| tokens.get(at).is_some_and(|token| token == text);
    let Some(keyword) = tokens.iter().position(|token| token == "fn") else {
        return fault(0, "#[quorate::main] belongs on a function: `async fn main()`");
    };
    if !tokens[..keyword].iter().any(|token| token == "async") {
        return fault(keyword, "#[quorate::main] needs an async function: write `async fn main()`");
    }
    if !is(keyword + 1, "main") {
        let message =
            "#[quorate::main] belongs on the function `main`; elsewhere use `quorate::run`";
        return fault(keyword + 1, message);
    }
    if !is(keyword + 2, "()") {
        let message = "`main` takes no arguments: those of the program are in `std::env::args()`";
        return fault(keyword + 2, message);
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The fault of an item whose tokens are separated by spaces.
    fn found(item: &str) -> Option<(String, &'static str)> {
        let tokens: Vec<String> = item.split(' ').map(str::to_owned).collect();
        find(&tokens).map(|fault| (tokens[fault.at].clone(), fault.message))
    }

    #[test]
    fn a_main_function_may_have_attributes_and_a_result() {
        for item in [
            "async fn main () {}",
            "# [allow(unused)] pub async fn main () -> quorate :: Result < () > {}",
        ] {
            assert_eq!(found(item), None, "{item}");
        }
    }

    #[test]
    fn every_fault_has_its_token_and_a_remedy() {
        for (item, token, remedy) in [
            ("struct Main ;", "struct", "`async fn main()`"),
            ("fn main () {}", "fn", "write `async fn main()`"),
            ("async fn serve () {}", "serve", "`quorate::run`"),
            ("async fn main (port:u16) {}", "(port:u16)", "`std::env::args()`"),
            ("async fn main < T > () {}", "<", "takes no arguments"),
        ] {
            let (at, message) = found(item).unwrap();
            assert_eq!(at, token);
            assert!(message.contains(remedy), "{message}");
        }
    }
}
