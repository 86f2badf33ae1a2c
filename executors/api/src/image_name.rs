//! Docker's rules for the names of container images.

/// The parts of an image's name, `[registry/]repository[:tag][@digest]`, with Docker's defaults for the registry and the
/// repository. The parts are not validated.
///
/// ```
/// use quorate_executor::ImageName;
///
/// let name = ImageName::split("nginx:1.27");
/// assert_eq!((name.registry, &*name.repository), ("docker.io", "library/nginx"));
/// assert_eq!((name.tag, name.digest), (Some("1.27"), None));
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImageName<'a> {
    /// The registry's host, with its port if the name has one. Docker Hub is `docker.io`.
    pub registry: &'a str,
    /// The repository within the registry. On Docker Hub, a repository without a namespace is in `library`.
    pub repository: String,
    /// The tag, if the name has one.
    pub tag: Option<&'a str>,
    /// The digest, if the name has one.
    pub digest: Option<&'a str>,
}

impl<'a> ImageName<'a> {
    /// The tag of a name that has neither a tag nor a digest.
    pub const DEFAULT_TAG: &'static str = "latest";

    /// Splits a name as Docker does: the first part is the registry only if it looks like a host.
    #[must_use]
    pub fn split(text: &'a str) -> Self {
        Self::split_by(text, |first| first.contains(['.', ':']) || first == "localhost")
    }

    /// Splits a name whose first part is the registry, even if that part has no dot, as in `oci://registry/app`.
    #[must_use]
    pub fn split_with_registry(text: &'a str) -> Self {
        Self::split_by(text, |_| true)
    }

    fn split_by(text: &'a str, is_host: fn(&str) -> bool) -> Self {
        let (named, digest) = match text.split_once('@') {
            Some((named, digest)) => (named, Some(digest)),
            None => (text, None),
        };
        // A colon before a slash separates the registry's port.
        let (place, tag) = match named.rsplit_once(':') {
            Some((place, tag)) if !tag.contains('/') => (place, Some(tag)),
            _ => (named, None),
        };
        let (registry, path) = match place.split_once('/') {
            Some(("index.docker.io", path)) => ("docker.io", path),
            Some((host, path)) if is_host(host) => (host, path),
            _ => ("docker.io", place),
        };
        let library = if registry == "docker.io" && !path.contains('/') { "library/" } else { "" };
        Self { registry, repository: format!("{library}{path}"), tag, digest }
    }
}

#[cfg(test)]
mod tests {
    use super::ImageName;

    #[test]
    fn a_registry_is_named_like_a_host() {
        for (image, registry, repository) in [
            ("busybox", "docker.io", "library/busybox"),
            ("index.docker.io/busybox", "docker.io", "library/busybox"),
            ("team/web:2", "docker.io", "team/web"),
            ("ghcr.io/team/web", "ghcr.io", "team/web"),
            ("localhost/web", "localhost", "web"),
            ("host:5000/web", "host:5000", "web"),
        ] {
            let name = ImageName::split(image);
            assert_eq!((name.registry, &*name.repository), (registry, repository), "{image}");
        }
        let name = ImageName::split_with_registry("team/web:2");
        assert_eq!((name.registry, &*name.repository), ("team", "web"));
    }

    #[test]
    fn neither_a_port_nor_a_digest_is_a_tag() {
        for (image, tag, digest) in [
            ("host:5000/web", None, None),
            ("host:5000/web:2", Some("2"), None),
            ("host:5000/web@sha256:abcd", None, Some("sha256:abcd")),
            ("host:5000/web:2@sha256:abcd", Some("2"), Some("sha256:abcd")),
        ] {
            let name = ImageName::split(image);
            assert_eq!((&*name.repository, name.tag, name.digest), ("web", tag, digest), "{image}");
        }
    }
}
