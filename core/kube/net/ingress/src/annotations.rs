//! Annotations by which other controllers restrict access. Serving an Ingress with one that this controller does not act
//! on would open to everybody what was meant for a few. Pure.

use quorate_resources::Object;

/// The annotation that keeps an Ingress with such annotations closed if it is `true`. Admission sets it, so Ingresses
/// of earlier releases lack it.
pub(crate) const STRICT: &str = "quorate.dev/strict-annotations";

/// Parts of the domains of Ingress controllers.
const CONTROLLERS: &[&str] = &[
    "ambassador",
    "apisix",
    "caddy",
    "citrix",
    "f5.com",
    "haproxy",
    "ingress",
    "konghq",
    "netscaler",
    "nginx",
    "ngrok",
    "pomerium",
    "projectcontour",
    "traefik",
    "zalando",
];
/// Words in the name of an annotation that restricts access, or that can hold any configuration.
const WORDS: &[&str] = &[
    "acl",
    "allowlist",
    "auth",
    "authentication",
    "authorization",
    "authz",
    "basicauth",
    "blacklist",
    "block",
    "blocked",
    "blocklist",
    "cidrs",
    "deny",
    "denylist",
    "filter",
    "internal",
    "jwt",
    "middlewares",
    "modsecurity",
    "mtls",
    "oauth",
    "oidc",
    "plugin",
    "plugins",
    "policies",
    "predicate",
    "satisfy",
    "snippet",
    "snippets",
    "waf",
    "wafv2",
    "whitelist",
];
/// The same for several words in a row.
const PHRASES: &[&str] = &[
    "allow-list",
    "allow-methods",
    "allowed-",
    "app-protect",
    "client-ca",
    "client-crl",
    "config-backend",
    "config-frontend",
    "entrypoints",
    "private-ip",
    "security-groups",
    "source-range",
    "tls-options",
    "verify-client",
];
/// Parts of names that have such a word, and restrict nobody.
const HARMLESS: &[&str] = &["cors", "healthcheck"];
/// Values that switch off what their annotation stands for.
const OFF: &[&str] = &["", "false", "off", "none"];

/// Whether an annotation is meant for some Ingress controller.
pub(crate) fn is_for_a_controller(key: &str) -> bool {
    key.split_once('/')
        .is_some_and(|(domain, _)| CONTROLLERS.iter().any(|part| domain.contains(part)))
}

/// Whether an annotation restricts access.
pub(crate) fn restricts(key: &str, value: &str) -> bool {
    let Some((_, name)) = key.split_once('/') else { return false };
    let (name, value) = (name.to_ascii_lowercase().replace(['.', '_'], "-"), value.trim());
    let is_meant = match name.as_str() {
        // By Traefik's convention, only the entry points `web` and `websecure` are public.
        "router-entrypoints" => {
            !value.split(',').all(|it| ["web", "websecure"].contains(&it.trim()))
        }
        "policy" => true,
        "scheme" => value == "internal",
        _ => {
            name.split('-').any(|word| WORDS.contains(&word))
                || PHRASES.iter().any(|phrase| name.contains(phrase))
        }
    };
    let admits_all = (name.contains("allow") || name.contains("whitelist"))
        && value.split(',').any(|range| range.trim() == "0.0.0.0/0");
    is_for_a_controller(key)
        && is_meant
        && !HARMLESS.iter().any(|part| name.contains(part))
        && !OFF.contains(&value)
        && !admits_all
}

/// The keys of the annotations of an Ingress that restrict access.
pub(crate) fn restrictions(ingress: &Object) -> impl Iterator<Item = &str> {
    let all = ingress.metadata.annotations.iter();
    all.filter(|(key, value)| restricts(key, value)).map(|(key, _)| key.as_str())
}

/// Whether an Ingress stays closed if it has any.
pub(crate) fn is_strict(ingress: &Object) -> bool {
    ingress.metadata.annotations.get(STRICT).is_some_and(|value| value != "false")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn annotations_that_restrict_access_are_told_from_others() {
        let nginx = |names: &str| -> Vec<String> {
            names.split_whitespace().map(|it| format!("nginx.ingress.kubernetes.io/{it}")).collect()
        };
        let restricting = nginx(
            "whitelist-source-range allowlist-source-range denylist-source-range auth-type auth-secret auth-url \
             auth-method auth-tls-secret auth-tls-match-cn configuration-snippet server-snippet enable-modsecurity",
        );
        let others = "traefik.ingress.kubernetes.io/router.middlewares traefik.ingress.kubernetes.io/router.tls.options \
                      traefik.ingress.kubernetes.io/router.entrypoints haproxy.org/allow-list haproxy.org/deny-list \
                      haproxy.org/client-ca haproxy-ingress.github.io/oauth haproxy.org/backend-config-snippet \
                      ingress.kubernetes.io/auth-type nginx.org/basic-auth-secret nginx.com/jwt-key konghq.com/plugins \
                      alb.ingress.kubernetes.io/inbound-cidrs k8s.apisix.apache.org/blocklist-source-range";
        for key in restricting.iter().map(String::as_str).chain(others.split_whitespace()) {
            assert!(restricts(key, "x"), "{key}");
        }
        let harmless = nginx(
            "rewrite-target ssl-redirect proxy-body-size cors-allow-methods permanent-redirect",
        );
        let others = [
            "kubernetes.io/ingress.class",
            "cert-manager.io/cluster-issuer",
            "example.com/auth",
            "auth",
        ];
        for key in harmless.iter().map(String::as_str).chain(others) {
            assert!(!restricts(key, "x"), "{key}");
        }
        for (key, value, expected) in [
            ("nginx.ingress.kubernetes.io/enable-global-auth", "false", false),
            ("nginx.ingress.kubernetes.io/whitelist-source-range", "0.0.0.0/0, ::/0", false),
            ("nginx.ingress.kubernetes.io/denylist-source-range", "0.0.0.0/0", true),
            ("traefik.ingress.kubernetes.io/router.entrypoints", "web,websecure", false),
        ] {
            assert_eq!(restricts(key, value), expected, "{key}");
        }
    }
}
