//! The parameters of a request's URL.

use crate::protocol::response::Failure;
use percent_encoding::percent_decode_str;

/// Decoded parameters in the order given.
#[derive(Clone, Debug, Default)]
pub(crate) struct Query(Box<[(String, String)]>);

impl Query {
    pub(crate) fn parse(text: &str) -> Self {
        Self(form_urlencoded::parse(text.as_bytes()).into_owned().collect())
    }

    /// The first value of a parameter; empty counts as absent.
    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        let found = self.0.iter().find(|(key, value)| key == name && !value.is_empty());
        found.map(|(_, value)| value.as_str())
    }

    /// All values of a parameter.
    pub(crate) fn all<'q>(&'q self, name: &'q str) -> impl Iterator<Item = &'q str> {
        self.0.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    pub(crate) fn number(&self, name: &'static str) -> Result<Option<i64>, Failure> {
        let Some(text) = self.text(name) else { return Ok(None) };
        let number = text.parse();
        number.map(Some).map_err(|_| Failure::parameter(name, text, "must be a whole number"))
    }

    pub(crate) fn flag(&self, name: &'static str) -> Result<bool, Failure> {
        match self.text(name) {
            None | Some("false" | "0" | "False" | "f" | "F") => Ok(false),
            Some("true" | "1" | "True" | "t" | "T") => Ok(true),
            Some(text) => Err(Failure::parameter(name, text, "must be true or false")),
        }
    }
}

/// Decodes the percent-encoding of a path segment; malformed parts are unchanged.
pub(crate) fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_are_decoded() {
        let query =
            Query::parse("labelSelector=a%3Db%2Cc&x=1+2&dryRun=All&dryRun=&bad=%zz&worse=%+1");
        assert_eq!(query.text("labelSelector"), Some("a=b,c"));
        assert_eq!(query.text("x"), Some("1 2"));
        assert_eq!(query.text("bad"), Some("%zz"));
        assert_eq!(query.text("worse"), Some("% 1"), "a sign is no digit");
        assert_eq!(query.all("dryRun").collect::<Vec<_>>(), ["All", ""]);
        assert!(query.number("x").is_err() && query.flag("x").is_err());
        assert!(matches!(query.number("none"), Ok(None)));
    }
}
