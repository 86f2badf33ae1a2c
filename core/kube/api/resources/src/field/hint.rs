//! Suggestions for misspelt names.

/// The known name that is most similar, if it is similar enough for a typing error.
pub(crate) fn closest<'a>(
    given: &str,
    known: impl IntoIterator<Item = &'a str>,
) -> Option<&'a str> {
    let limit = (given.chars().count() / 3).clamp(1, 3);
    let given = given.to_lowercase();
    let length = given.chars().count();
    known
        .into_iter()
        .filter(|name| name.chars().count().abs_diff(length) <= limit)
        .map(|name| (strsim::osa_distance(&given, &name.to_lowercase()), name))
        .filter(|(edits, _)| *edits <= limit)
        .min()
        .map(|(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::closest;

    #[test]
    fn only_similar_names_are_suggested() {
        let known = ["image", "imagePullPolicy", "name", "ports"];
        assert_eq!(closest("imagee", known), Some("image"));
        assert_eq!(closest("iamge", known), Some("image"));
        assert_eq!(closest("Ports", known), Some("ports"));
        assert_eq!(closest("imagepullpolicy", known), Some("imagePullPolicy"));
        assert_eq!(closest("volume", known), None);
    }
}
