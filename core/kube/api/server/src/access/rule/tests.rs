use super::*;
use proptest::prelude::*;

fn action(text: &str) -> Action {
    let words: Vec<&str> = text.split(' ').collect();
    let (resource, part) = words[2].split_once('/').unwrap_or((words[2], ""));
    let group = if words[1] == "-" { "" } else { words[1] };
    Action::resource(words[0], group, resource).part(part).on(words.get(3).unwrap_or(&""))
}

#[test]
fn a_rule_allows_only_matching_actions() {
    let rule = |verb: &str, group: &str, resource: &str, names: &[&str]| Rule {
        resource_names: names.iter().map(|name| (*name).to_owned()).collect(),
        ..Rule::new(&[verb], group, &[resource])
    };
    let cases = [
        (rule("get", "", "pods", &[]), "get - pods x", true),
        (rule("get", "", "pods", &[]), "list - pods", false),
        (rule("get", "", "pods", &[]), "get apps pods", false),
        (rule("get", "", "pods", &[]), "get - pods/log x", false),
        (rule("get", "", "pods/log", &[]), "get - pods/log x", true),
        (rule("get", "", "pods/log", &[]), "get - pods x", false),
        (rule("get", "", "*/log", &[]), "get - pods/log x", true),
        (rule("get", "", "*/log", &[]), "get - pods x", false),
        (rule("*", "*", "*", &[]), "escalate apps deployments/scale x", true),
        (rule("get", "", "pods", &["x"]), "get - pods x", true),
        (rule("get", "", "pods", &["x"]), "get - pods y", false),
        (rule("get", "", "pods", &["x"]), "get - pods", false),
        (rule("get", "", "pods", &[""]), "get - pods", false),
        (rule("create", "events.k8s.io", "events", &[]), "create - events", true),
        (rule("create", "", "events", &[]), "create events.k8s.io events", true),
        (rule("create", "events.k8s.io", "*", &[]), "create - pods", false),
        (rule("create", "apps", "events", &[]), "create - events", false),
    ];
    for (rule, text, expected) in cases {
        assert_eq!(rule.allows(&action(text)), expected, "{rule} {text}");
    }
    assert!(!Rule::everything()[0].allows(&Action::path("get", "/api")));
    let paths = Rule::paths(&["/logs/*", "/version"]);
    for (path, expected) in
        [("/logs/a/b", true), ("/logs", false), ("/version", true), ("/version/x", false)]
    {
        assert_eq!(paths.allows(&Action::path("get", path)), expected, "{path}");
    }
    assert!(!paths.allows(&Action::path("post", "/version")));
}

#[test]
fn missing_permissions_are_formatted_as_in_kubernetes() {
    let own = [Rule::new(&["get", "list"], "", &["pods", "services"])];
    let wanted = [Rule::new(&["get", "create", "delete"], "", &["pods"]), Rule::paths(&["/x"])];
    let listed: Vec<String> = missing(&own, &wanted).iter().map(ToString::to_string).collect();
    assert_eq!(
        listed,
        [
            r#"{APIGroups:[""], Resources:["pods"], Verbs:["create" "delete"]}"#,
            r#"{NonResourceURLs:["/x"], Verbs:["get"]}"#,
        ]
    );
    let many: Vec<String> = (0..1000).map(|number| number.to_string()).collect();
    let huge =
        Rule { verbs: many.clone(), api_groups: many.clone(), resources: many, ..Rule::default() };
    assert_eq!(missing(&own, std::slice::from_ref(&huge)).len(), 1, "too much to be looked at");
    assert!(missing(&Rule::everything(), &[huge]).is_empty());
}

fn texts(all: &'static [&'static str], least: usize) -> impl Strategy<Value = Vec<String>> {
    let one = prop::sample::select(all).prop_map(str::to_owned);
    prop::collection::vec(one, least..3)
}

fn rule() -> impl Strategy<Value = Rule> {
    let resources = (
        texts(&["get", "list", "*"], 1),
        texts(&["", "apps", "*"], 1),
        texts(&["pods", "pods/log", "*/log", "*"], 1),
        texts(&["x", "y"], 0),
    );
    let resources = resources.prop_map(|(verbs, api_groups, resources, resource_names)| Rule {
        verbs,
        api_groups,
        resources,
        resource_names,
        paths: Vec::new(),
    });
    let paths = (texts(&["get", "list", "*"], 1), texts(&["/a", "/a/*", "/a/b", "*"], 1));
    let paths = paths.prop_map(|(verbs, paths)| Rule { verbs, paths, ..Rule::default() });
    prop_oneof![3 => resources, 1 => paths]
}

fn actions() -> Vec<Action> {
    let mut all = Vec::new();
    for verb in ["get", "list", "watch"] {
        for group in ["", "apps", "batch"] {
            for (resource, part) in [("pods", ""), ("pods", "log"), ("jobs", ""), ("jobs", "log")] {
                for name in ["", "x", "y", "z"] {
                    all.push(Action::resource(verb, group, resource).part(part).on(name));
                }
            }
        }
        for path in ["/a", "/a/", "/a/b", "/a/c", "/b"] {
            all.push(Action::path(verb, path));
        }
    }
    all
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(500))]

    /// The basis of escalation prevention: if nothing is missing, the wanted rules allow nothing new.
    #[test]
    fn covering_rules_allow_every_covered_action(
        own in prop::collection::vec(rule(), 0..5), wanted in prop::collection::vec(rule(), 1..3)
    ) {
        let allows = |rules: &[Rule], action: &Action| rules.iter().any(|rule| rule.allows(action));
        if missing(&own, &wanted).is_empty() {
            for action in actions() {
                prop_assert!(!allows(&wanted, &action) || allows(&own, &action), "{}", action);
            }
        }
        // The missing permissions are complete.
        let both = [own, missing(&[], &wanted)].concat();
        prop_assert!(missing(&both, &wanted).is_empty());
        prop_assert!(missing(&wanted, &wanted).is_empty());
    }
}

#[test]
fn comparing_a_role_does_not_multiply_its_lists() {
    let many = |count: usize| Vec::from_iter((0..count).map(|at| at.to_string()));
    let long_verb = [Rule {
        resources: vec!["a".into(); 10_000],
        ..Rule::new(&[&"v".repeat(10_000)], "", &[])
    }];
    assert!(missing(&[], &long_verb) == long_verb);
    let no_resources = Rule {
        verbs: many(5000),
        api_groups: many(5000),
        resource_names: many(5000),
        ..Rule::default()
    };
    assert_eq!(no_resources.pieces().count(), 0);
    let named =
        |count| [Rule { resource_names: many(count), ..Rule::new(&["get"], "", &["secrets"]) }];
    assert!(missing(&named(1000), &named(1000)).is_empty());
    assert_eq!(missing(&named(20_000), &named(20_000)).len(), 1, "it fails closed");
}
