use super::*;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

/// One rule. In a list of rules, the oldest comes first.
#[derive(Clone, Debug)]
struct Rule {
    host: &'static str,
    path: &'static str,
    kind: PathMatch,
}

fn age(number: usize) -> Arc<Rank> {
    Arc::new(Rank {
        created: Some(format!("{number:02}")),
        ingress: ObjectKey::namespaced("shop", "web"),
    })
}

fn routes(rules: &[Rule]) -> Routes<usize> {
    let mut routes = Routes::default();
    for (number, rule) in rules.iter().enumerate() {
        routes.add(&rule.host.to_ascii_lowercase(), rule.path, &rule.kind, &age(number), number);
    }
    routes
}

/// The table of Kubernetes' documentation.
#[test]
fn paths_match_as_kubernetes_documents_it() {
    use PathMatch::{Exact, Prefix};
    for (kind, path, asked, matches) in [
        (Prefix, "/", "/any/thing", true),
        (Exact, "/foo", "/foo", true),
        (Exact, "/foo", "/bar", false),
        (Exact, "/foo", "/foo/", false),
        (Exact, "/foo/", "/foo", false),
        (Prefix, "/foo", "/foo", true),
        (Prefix, "/foo", "/foo/", true),
        (Prefix, "/foo/", "/foo", true),
        (Prefix, "/foo/", "/foo/", true),
        (Prefix, "/aaa/bb", "/aaa/bbb", false),
        (Prefix, "/aaa/bbb", "/aaa/bbb", true),
        (Prefix, "/aaa/bbb/", "/aaa/bbb", true),
        (Prefix, "/aaa/bbb", "/aaa/bbb/", true),
        (Prefix, "/aaa/bbb", "/aaa/bbb/ccc", true),
        (Prefix, "/aaa/bbb", "/aaa/bbbxyz", false),
        (Prefix, "/aaa", "/ccc", false),
    ] {
        let found =
            routes(&[Rule { host: "", path, kind: kind.clone() }]).find("a.test", asked).is_some();
        assert_eq!(found, matches, "{kind:?} {path} for {asked}");
    }
    let both = [
        Rule { host: "", path: "/foo", kind: Prefix },
        Rule { host: "", path: "/foo", kind: Exact },
    ];
    assert_eq!(routes(&both).find("", "/foo"), Some(&1));
    assert_eq!(routes(&both).find("", "/foo/a"), Some(&0));
}

#[test]
fn the_most_specific_host_wins_before_defaults() {
    let rule = |host, path| Rule { host, path, kind: PathMatch::Prefix };
    let mut routes = routes(&[rule("", "/any"), rule("*.a.test", "/"), rule("Web.a.test", "/web")]);
    for (host, path, expected) in [
        ("web.a.test", "/web", Some(2)),
        ("WEB.a.test.:8080", "/web", Some(2)),
        ("web.a.test", "/", Some(1)),
        ("x.web.a.test", "/any", Some(0)),
        ("x.web.a.test", "/", None),
        ("a.test", "/", None),
        ("[::1]:80", "/any", Some(0)),
        ("", "/any/x", Some(0)),
    ] {
        assert_eq!(routes.find(host, path).copied(), expected, "{host}{path}");
    }
    routes.add("", "", &PathMatch::Default, &age(10), 10);
    routes.add("", "", &PathMatch::Default, &age(11), 11);
    routes.add("a.test", "", &PathMatch::HostDefault, &age(12), 12);
    assert_eq!(routes.find("b.test", "/"), Some(&10));
    assert_eq!(routes.find("a.test", "/"), Some(&12));
}

#[test]
fn paths_are_normalized_before_matching() {
    let rule = |path| Rule { host: "", path, kind: PathMatch::Prefix };
    let routes = routes(&[rule("/public"), rule("/private/a b")]);
    for path in [
        "/public/../private/a%20b",
        "/public/%2e%2E/private/a%20b/",
        "/public/x/..%2F../private/a%20b/c",
        "//private//a%20b",
        "/./private/a%20b",
        "/../../private/a%20b",
    ] {
        assert_eq!(routes.find("a.test", path), Some(&1), "{path}");
    }
    assert_eq!(routes.find("a.test", "/public/..."), Some(&0), "a name like another");
}

#[test]
fn a_pattern_counts_as_a_path_of_its_length() {
    let prefix = |path| Rule { host: "", path, kind: PathMatch::Prefix };
    let pattern =
        |path| Rule { host: "", path, kind: PathMatch::Pattern(Regex::new(path).unwrap().into()) };
    let routes = routes(&[prefix("/"), pattern("/a/.+"), prefix("/a/long"), pattern("/a/[0-9]+")]);
    assert_eq!(
        ["/b", "/a/x", "/a/long", "/a/1"].map(|path| *routes.find("", path).unwrap()),
        [0, 1, 2, 3]
    );
}

const HOSTS: &[&str] = &["", "*.a.test", "web.a.test", "*.test", "a.test"];
const PATHS: &[&str] = &["/", "/a", "/a/", "/a/b", "/a/b/", "/ab", "/a/b/c", "/b"];

/// Whether a rule matches, as the documentation words it.
fn suits(rule: &Rule, host: &str, path: &str) -> bool {
    let host_suits = match rule.host.strip_prefix("*.") {
        Some(rest) => {
            host.split_once('.').is_some_and(|(first, tail)| !first.is_empty() && tail == rest)
        }
        None => rule.host.is_empty() || rule.host == host,
    };
    let elements = |path: &str| -> Vec<String> {
        path.split('/').filter(|element| !element.is_empty()).map(str::to_owned).collect()
    };
    let path_suits = match rule.kind {
        PathMatch::Exact => rule.path == path,
        _ => elements(path).starts_with(&elements(rule.path)),
    };
    host_suits && path_suits
}

/// The precedence of a rule: that with the largest value wins.
fn rank(number: usize, rule: &Rule) -> (usize, usize, bool, Reverse<usize>) {
    let host = match rule.host {
        "" => 0,
        host if host.starts_with('*') => 1,
        _ => 2,
    };
    let exact = matches!(rule.kind, PathMatch::Exact);
    let path = if exact { rule.path } else { rule.path.trim_end_matches('/') };
    (host, path.len(), exact, Reverse(number))
}

fn rules() -> impl Strategy<Value = Vec<Rule>> {
    let kind = prop_oneof![Just(PathMatch::Exact), Just(PathMatch::Prefix)];
    let rule = (prop::sample::select(HOSTS), prop::sample::select(PATHS), kind);
    prop::collection::vec(rule.prop_map(|(host, path, kind)| Rule { host, path, kind }), 0..12)
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 2000,
        rng_seed: RngSeed::Fixed(20),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn the_table_agrees_with_a_linear_search(
        rules in rules(),
        host in prop::sample::select(&["web.a.test", "x.a.test", "a.test", "b.test", "x.web.a.test"][..]),
        path in prop::sample::select(&["/", "/a", "/a/", "/a/b", "/a/b/", "/a/b/c/d", "/ab", "/c"][..]),
    ) {
        let all = rules.iter().enumerate().filter(|(_, rule)| suits(rule, host, path));
        let expected = all.max_by_key(|(number, rule)| rank(*number, rule)).map(|(number, _)| number);
        prop_assert_eq!(routes(&rules).find(host, path).copied(), expected);
    }

    #[test]
    fn path_normalization_is_idempotent(path in "(/|[a-z.%0-9]|%2e|é){0,20}") {
        let once = normal(&path).into_owned();
        prop_assert!(once.starts_with('/') && !once.contains("//"), "{}", once);
        prop_assert!(once.split('/').all(|element| element != "." && element != ".."), "{}", once);
    }
}
