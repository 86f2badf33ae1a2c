//! Platforms, and which of those in an index a processor runs best.

use std::cmp::Reverse;
use std::fmt;

/// The platform that a program runs on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Platform {
    os: Option<&'static str>,
    architecture: &'static str,
    /// The highest variant, such as 3 for `amd64/v3`; `None` if variants are not told apart.
    level: Option<u8>,
}

impl Platform {
    /// Native programs for this machine.
    #[must_use]
    pub fn host() -> Self {
        let architecture = match (std::env::consts::ARCH, cfg!(target_endian = "little")) {
            ("powerpc64", true) => "ppc64le",
            ("powerpc64", false) => "ppc64",
            ("mips64", true) => "mips64le",
            (other, _) => normalized(other),
        };
        Self { os: Some(std::env::consts::OS), architecture, level: host_level() }
    }

    /// WebAssembly with any system interface.
    #[must_use]
    pub fn wasm() -> Self {
        Self { os: None, architecture: "wasm", level: None }
    }

    /// `None` if programs of that platform do not run here. The lowest rank is the best: the
    /// processor's own architecture before its 32-bit one, and then the highest variant.
    pub(crate) fn rank(
        &self,
        os: &str,
        architecture: &str,
        variant: &str,
    ) -> Option<(bool, Reverse<u8>)> {
        let architecture = architecture.to_ascii_lowercase();
        let architecture = normalized(&architecture);
        let is_32_bit =
            matches!((self.architecture, architecture), ("amd64", "386") | ("arm64", "arm"));
        let is_os = os.is_empty() || self.os.is_none_or(|own| own.eq_ignore_ascii_case(os));
        if !is_os || !(is_32_bit || self.architecture == architecture) {
            return None;
        }
        let Some(highest) = self.level else { return Some((is_32_bit, Reverse(0))) };
        let level = match (architecture, variant.trim_start_matches(['v', 'V'])) {
            ("amd64", "") | ("386", _) => 1,
            ("arm", "") => highest.min(7),
            ("arm64", "" | "8.0") => 8,
            (_, number) => number.parse().ok()?,
        };
        (level <= highest).then_some((is_32_bit, Reverse(level)))
    }
}

/// The name that Go, and therefore the image specification, has for an architecture.
fn normalized(architecture: &str) -> &str {
    match architecture {
        "x86_64" | "x86-64" => "amd64",
        "x86" | "i386" => "386",
        "aarch64" => "arm64",
        "armhf" | "armel" => "arm",
        "loongarch64" => "loong64",
        other => other,
    }
}

#[cfg(target_arch = "x86_64")]
fn host_level() -> Option<u8> {
    macro_rules! has {
        ($($feature:tt),*) => { $(is_x86_feature_detected!($feature))&&* };
    }
    let levels = [
        (1, true),
        (2, has!("cmpxchg16b", "popcnt", "sse3", "ssse3", "sse4.1", "sse4.2")),
        (3, has!("avx", "avx2", "bmi1", "bmi2", "f16c", "fma", "lzcnt", "movbe")),
        (4, has!("avx512f", "avx512bw", "avx512cd", "avx512dq", "avx512vl")),
    ];
    levels.into_iter().map_while(|(level, is_met)| is_met.then_some(level)).last()
}

#[cfg(not(target_arch = "x86_64"))]
fn host_level() -> Option<u8> {
    match std::env::consts::ARCH {
        "aarch64" => Some(8),
        "arm" => {
            let about = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
            (5..=8).find(|level| about.contains(&format!("(v{level}l)"))).or(Some(7))
        }
        _ => None,
    }
}

impl fmt::Display for Platform {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.os {
            Some(os) => write!(f, "{os}/{}", self.architecture),
            None => f.write_str(self.architecture),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_highest_variant_that_the_processor_has_ranks_first() {
        for (architecture, level, offered, best) in [
            ("amd64", Some(3), "amd64/v4 386 amd64", Some("amd64")),
            ("amd64", Some(3), "amd64 amd64/v3 amd64/v2", Some("amd64/v3")),
            ("amd64", Some(1), "amd64/v2 X86_64/v1", Some("X86_64/v1")),
            ("amd64", Some(2), "arm64 i386", Some("i386")),
            ("amd64", Some(4), "amd64/v5 amd64/next unknown", None),
            ("arm64", Some(8), "arm/v8 arm64/v9 arm64/v8.2 arm64/v8", Some("arm64/v8")),
            ("arm64", Some(8), "arm/v5 arm/v7 arm/v6", Some("arm/v7")),
            ("arm", Some(6), "arm64 arm/v7 arm/v5 arm/6", Some("arm/6")),
            ("ppc64le", None, "ppc64 ppc64le/power8", Some("ppc64le/power8")),
        ] {
            let platform = Platform { os: Some("linux"), architecture, level };
            let ranked = offered.split(' ').filter_map(|name| {
                let (architecture, variant) = name.split_once('/').unwrap_or((name, ""));
                Some((platform.rank("linux", architecture, variant)?, name))
            });
            assert_eq!(ranked.min().map(|(_, name)| name), best, "{offered}");
            assert_eq!(platform.rank("windows", architecture, ""), None);
        }
    }
}
