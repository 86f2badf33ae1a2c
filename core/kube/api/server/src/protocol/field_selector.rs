//! The field selector of a request, as authorization needs it.

/// The field selector of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FieldSelector(String);

impl FieldSelector {
    /// From the text in the request; empty for none.
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// The value that the selector requires for a field. Selectors with escapes are ignored: the result must never
    /// be a value that the selection itself does not require.
    #[must_use]
    pub fn required(&self, field: &str) -> Option<&str> {
        if self.0.contains(['\\', '!']) {
            return None;
        }
        self.0.split(',').find_map(|part| {
            let (name, value) = part.split_once('=')?;
            let value = value.strip_prefix('=').unwrap_or(value);
            (name.trim() == field && !value.contains('=')).then_some(value)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_required_only_where_the_selection_has_no_other() {
        let node =
            |text: &str| FieldSelector::new(text).required("spec.nodeName").map(str::to_owned);
        for text in ["spec.nodeName=a", "spec.nodeName==a", "status.phase=Running,spec.nodeName=a"]
        {
            assert_eq!(node(text).as_deref(), Some("a"), "{text}");
        }
        for text in [
            "",
            "spec.nodeName",
            "spec.nodeName!=a",
            "spec.nodeName=a,metadata.name!=b",
            "x=1\\,spec.nodeName=a",
            "spec.nodeName=b==a",
            "metadata.name=spec.nodeName=a",
        ] {
            assert_eq!(node(text), None, "{text}");
        }
    }
}
