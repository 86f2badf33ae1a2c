use super::*;
use serde_json::{Value, json};

const SECRET: &[u8] = b"/registry/core/secrets/default/door";
const SALT: [u8; SALT_BYTES] = [7; SALT_BYTES];

fn key(name: &str, letter: &str) -> Value {
    // 32 bytes.
    json!({ "name": name, "secret": format!("{}=", letter.repeat(43)) })
}

fn config(resources: &[&str], providers: &Value) -> Value {
    json!({ "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
        "resources": [{ "resources": resources, "providers": providers }] })
}

fn read(resources: &[&str], providers: &Value) -> Encryption {
    Encryption::parse(&config(resources, providers)).unwrap()
}

#[test]
fn a_value_decrypts_only_with_its_key_and_storage_path() {
    for cipher in ["aesgcm", "secretbox"] {
        let with =
            |letter| read(&["secrets"], &json!([{ cipher: { "keys": [key("k", letter)] } }]));
        let sealed = with("A").seal(SECRET, b"sesame", &SALT).unwrap();
        assert!(is_sealed(&sealed) && !sealed.windows(6).any(|part| part == b"sesame"));
        assert_eq!(with("A").open(SECRET, &sealed).unwrap().unwrap(), b"sesame");
        let moved = with("A").open(b"/registry/core/secrets/default/window", &sealed);
        assert!(matches!(moved, Err(EncryptionError::Damaged { .. })), "{moved:?}");
        assert!(with("E").open(SECRET, &sealed).is_err(), "another secret of the same name");
        let mut damaged = sealed.clone();
        *damaged.last_mut().unwrap() ^= 1;
        assert!(with("A").open(SECRET, &damaged).is_err());
        for end in 0..sealed.len() {
            // A prefix too short to be recognised counts as plain text.
            assert!(!matches!(with("A").open(SECRET, &sealed[..end]), Ok(Some(_))), "{end}");
        }
        assert_eq!(with("A").open(SECRET, b"{}").unwrap(), None, "written before");
    }
}

/// Version 1 of the format: stored values must stay readable for ever.
#[test]
fn values_of_the_first_format_are_read() {
    let with = read(&["secrets"], &json!([{ "aesgcm": { "keys": [key("k", "A")] } }]));
    let sealed = with.seal(SECRET, b"sesame", &SALT).unwrap();
    assert_eq!(hex::encode(sealed), include_str!("sealed-1.hex").trim());
}

#[test]
fn the_first_key_writes_and_all_read() {
    let old = json!({ "aesgcm": { "keys": [key("old", "A")] } });
    let new = json!({ "secretbox": { "keys": [key("new", "E")] } });
    let before = read(&["secrets"], &json!([old, { "identity": {} }]));
    let sealed = before.seal(SECRET, b"sesame", &SALT).unwrap();
    assert!(before.is_current(SECRET, &sealed) && !before.is_current(SECRET, b"{}"));
    let both = read(&["secrets"], &json!([new, old]));
    assert!(!both.is_current(SECRET, &sealed));
    assert_eq!(both.open(SECRET, &sealed).unwrap().unwrap(), b"sesame");
    let lost = read(&["secrets"], &json!([new])).open(SECRET, &sealed).unwrap_err().to_string();
    assert!(lost.contains("aesgcm:old") && lost.contains("default/door"), "{lost}");
    let none = read(&["secrets"], &json!([{ "identity": {} }, old]));
    assert!(!none.seals() && !none.is_current(SECRET, &sealed) && none.is_current(SECRET, b"{}"));
    assert_eq!(none.seal(SECRET, b"{}", &SALT), None);
}

#[test]
fn resources_are_named_as_in_kubernetes() {
    let seals = |resources: &[&str], key: &str| {
        let with = read(resources, &json!([{ "aesgcm": { "keys": [self::key("k", "A")] } }]));
        with.with_secrets(["/quorate/keys"]).seal(key.as_bytes(), b"{}", &SALT).is_some()
    };
    let (pod, set) = ("/registry/core/pods/a/b", "/registry/apps/deployments/a/b");
    for (resources, expected) in [
        (&["secrets"][..], [false, false, true]),
        (&["pods", "deployments.apps"], [true, true, false]),
        (&["*."], [true, false, true]),
        (&["*.apps"], [false, true, false]),
        (&["*.*"], [true, true, true]),
    ] {
        let found = [pod, set, "/quorate/keys"].map(|key| seals(resources, key));
        assert_eq!(found, expected, "{resources:?}");
    }
    let with = read(&["secrets", "*.apps", "deployments.apps"], &json!([{ "identity": {} }]));
    let prefixes = with.with_secrets(["/quorate/keys"]).prefixes();
    assert_eq!(prefixes, ["/quorate/keys", "/registry/apps/", "/registry/core/secrets/"]);
}

#[test]
fn invalid_configurations_are_refused_with_the_field_path() {
    let keys = |keys: Value| json!([{ "aesgcm": { "keys": keys } }]);
    for (providers, path) in [
        (json!([]), "resources[0].providers:"),
        (json!([{}]), "resources[0].providers[0]:"),
        (json!([{ "aescbc": { "keys": [key("k", "A")] } }]), "aesgcm, which accepts"),
        (json!([{ "kms": {} }]), "providers[0].kms:"),
        (keys(json!([])), "aesgcm.keys:"),
        (keys(json!([{ "name": "a:b", "secret": "" }])), "keys[0].name:"),
        (keys(json!([{ "name": "a", "secret": "c2hvcnQ=" }])), "16 or 24 or 32 random bytes"),
        (keys(json!([{ "name": "a", "key": "" }])), "keys[0].key: is unknown"),
    ] {
        let error = Encryption::parse(&config(&["secrets"], &providers)).unwrap_err().to_string();
        assert!(error.contains(path) && !error.contains("c2hvcnQ="), "{error}");
    }
    for resource in ["", "*", "Secrets", "secrets.*", "a/b"] {
        let error = Encryption::parse(&config(&[resource], &json!([{ "identity": {} }])));
        assert!(error.unwrap_err().to_string().starts_with("resources[0].resources[0]:"));
    }
    assert!(Encryption::parse(&json!({ "kind": "Secret" })).is_err());
}

#[test]
fn scopes_write_as_the_rules_do_and_name_a_missing_key() {
    let aesgcm = |name, letter| json!({ "aesgcm": { "keys": [key(name, letter)] } });
    let parse = |rules: Value| {
        let config = json!({
            "apiVersion": "v1", "kind": "EncryptionConfiguration", "resources": rules,
        });
        Encryption::parse(&config).unwrap().with_secrets(["/quorate/servers"])
    };
    let with = parse(json!([
        { "resources": ["events"], "providers": [{ "identity": {} }] },
        { "resources": ["secrets", "*.apps"], "providers": [aesgcm("one", "A")] },
        { "resources": ["*.*", "jobs.apps", "statemachines.quorate.dev"], "providers": [aesgcm("two", "E")] },
    ]));
    let chosen = with.writing(&with.scopes()).unwrap();
    for key in [
        "/registry/core/events/a/b",
        "/registry/core/secrets/a/b",
        "/registry/core/pods/a/b",
        "/registry/apps/jobs/a/b",
        "/registry/batch/jobs/a/b",
        "/quorate/servers",
        "/quorate/servers/other",
        "/quorate/machines/a/tables/b/c",
        "/quorate/machines/a/time",
    ] {
        let seal = |with: &Encryption| with.seal(key.as_bytes(), b"value", &[7; SALT_BYTES]);
        assert_eq!(seal(&chosen), seal(&with), "{key}");
    }

    let providers = [aesgcm("one", "A"), aesgcm("two", "I")];
    let other = parse(json!([{ "resources": ["*.*"], "providers": providers }]));
    assert!(other.writing(&with.scopes()).unwrap_err().starts_with("aesgcm:two:"));
}
