//! The etcd version that is reported to clients.

/// The cluster version if all members have this version: the same with the patch number set to 0.
pub(crate) fn cluster_version(version: &str) -> String {
    let minor = version.rsplit_once('.').map_or(version, |(minor, _)| minor);
    format!("{minor}.0")
}

/// Major and minor version.
pub(crate) fn minor(version: &str) -> (u32, u32) {
    let mut numbers = version.split('.').map(|number| number.parse().unwrap_or(0));
    (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_has_the_version_of_its_minor() {
        assert_eq!(cluster_version("3.6.14"), "3.6.0");
        assert_eq!(minor("3.4.23"), (3, 4));
        assert!(minor("3.10.0") > minor("3.6.1"));
    }
}
