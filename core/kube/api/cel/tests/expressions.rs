//! The language as its users see it: a table of expressions, the limits, and arbitrary input.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use quorate_cel::{
    AccessCheck, Activation, Budget, Decision, Environment, Error, Program, Schema, Value,
};
use serde_json::json;
use std::sync::{Arc, LazyLock};

static SCHEMA: LazyLock<Schema> = LazyLock::new(|| {
    let (text, number) =
        (json!({ "type": "string", "maxLength": 40 }), json!({ "type": "integer" }));
    let formatted = |format: &str| json!({ "type": "string", "format": format });
    let port = json!({ "type": "object", "required": ["name"], "properties": { "name": text, "port": number } });
    let properties = json!({
        "text": text, "absent": text, "with-dash": text, "namespace": text, "number": number,
        "nothing": { "type": "string", "nullable": true }, "ratio": { "type": "number" },
        "port": { "x-kubernetes-int-or-string": true }, "open": { "x-kubernetes-preserve-unknown-fields": true },
        "wait": formatted("duration"), "days": formatted("duration"), "since": formatted("date-time"),
        "day": formatted("date"), "data": formatted("byte"),
        "list": { "type": "array", "maxItems": 9, "items": number },
        "words": { "type": "array", "maxItems": 9, "items": text },
        "set": { "type": "array", "maxItems": 9, "items": number, "x-kubernetes-list-type": "set" },
        "ports": { "type": "array", "maxItems": 9, "items": port, "x-kubernetes-list-type": "map",
            "x-kubernetes-list-map-keys": ["name"] },
        "map": { "type": "object", "maxProperties": 9, "additionalProperties": text },
    });
    Schema::from_openapi(&json!({ "type": "object", "properties": properties }), false)
        .expect("a type")
});

fn activation() -> Activation {
    let value = json!({
        "text": "a,B", "with-dash": "x", "namespace": "x", "number": 3, "nothing": null, "ratio": 2, "port": 80,
        "wait": "90s", "days": "2 days", "since": "2030-01-01T00:00:00Z", "day": "2030-01-02", "data": "aGk=",
        "list": [1, 2, 3], "words": ["a", "b"], "set": [1, 2], "map": { "k": "v" },
        "ports": [{ "name": "a", "port": 1 }, { "name": "b", "port": 2 }],
    });
    let mut activation = Activation::new();
    activation.bind("self", SCHEMA.value(&value));
    activation
}

fn compile(source: &str) -> Result<Program, String> {
    let mut environment = Environment::new();
    environment.declare("self", SCHEMA.cel_type());
    environment.compile(source).map_err(|error| error.to_string())
}

/// The JSON of a mutation, or why there is none.
fn patch(source: &str) -> Result<serde_json::Value, String> {
    let mut environment = Environment::new();
    environment.declare("self", SCHEMA.cel_type());
    environment.declare_patch_types(true);
    let program = environment.compile(source).map_err(|error| error.to_string())?;
    let value = evaluate(&program, &activation()).map_err(|error| error.to_string())?;
    value.to_patch().map_err(|error| error.to_string())
}

fn evaluate(program: &Program, activation: &Activation) -> Result<Value, Error> {
    program.evaluate(activation, &mut Budget::new(10_000_000))
}

fn parse(source: &str) -> Program {
    Program::parse(source).expect("valid syntax")
}

/// Whether a line of the table is in the right section; the error tells what has happened instead.
fn check(section: &str, line: &str) -> Result<(), String> {
    let (verdict, text) = section.split_once(": ").unwrap_or((section, ""));
    let (cost, source) = line.split_once(' ').filter(|_| verdict == "costs").unwrap_or(("", line));
    let value = |program: &Program| evaluate(program, &activation());
    match (verdict, compile(source)) {
        ("true", Ok(program)) if value(&program) == Ok(true.into()) => Ok(()),
        ("fails", Ok(program))
            if value(&program).is_err_and(|it| it.to_string().contains(text)) =>
        {
            Ok(())
        }
        ("costs", Ok(program)) if program.estimated_cost(&SCHEMA).to_string() == cost => Ok(()),
        ("refused", Err(error)) if error.contains(text) => Ok(()),
        ("stored", Err(_)) if value(&parse(source)) == Ok(true.into()) => Ok(()),
        (_, Ok(program)) => {
            Err(format!("{:?}, costs {}", value(&program), program.estimated_cost(&SCHEMA)))
        }
        (_, Err(error)) => Err(error),
    }
}

fn table() -> Vec<(&'static str, &'static str)> {
    let (mut section, mut rows) = ("", Vec::new());
    for line in
        include_str!("expressions.txt").lines().filter(|it| !it.is_empty() && !it.starts_with('#'))
    {
        let heading = line.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
        match heading.filter(|it| !it.contains(['[', ']'])) {
            Some(heading) => section = heading,
            None => rows.push((section, line)),
        }
    }
    rows
}

#[test]
fn expressions_have_the_verdicts_of_kubernetes() {
    let rows = table();
    assert!(rows.len() > 100);
    let wrong = rows.iter().filter_map(|(section, line)| {
        Some(format!("[{section}] {line}\n{}", check(section, line).err()?))
    });
    let wrong: Vec<String> = wrong.collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}

#[test]
fn a_mistake_is_shown_at_its_place() {
    let error = compile("true &&\n  self.misspelt").unwrap_err();
    assert_eq!(
        error,
        "ERROR: <input>:2:7: undefined field 'misspelt'\n |   self.misspelt\n | ......^"
    );
}

#[test]
fn deep_expressions_are_evaluated_or_refused_within_a_small_stack() {
    let nested = |open: &str, close: &str, levels| {
        format!("{}true{}", open.repeat(levels), close.repeat(levels))
    };
    let run = move || {
        for (open, close) in [
            ("(", ")"),
            ("!(", ")"),
            ("[", "]"),
            ("{1: ", "}"),
            ("dyn(", ")"),
            ("[1].all(x, ", ")"),
            ("[1].map(x, ", ")"),
            ("true ? true : ", ""),
            ("", " == true"),
            ("optional.none().orValue(", ")"),
        ] {
            let program = compile(&nested(open, close, 240)).unwrap();
            assert!(program.estimated_cost(&SCHEMA) < u64::MAX, "{open}");
            assert!(evaluate(&program, &activation()).is_ok(), "{open}");
            assert!(
                compile(&nested(open, close, 3000)).unwrap_err().contains("more than 250 levels"),
                "{open}"
            );
        }
        assert!(compile(&nested("true && ", "", 5000)).is_ok());
        assert!(compile(&nested("true && ", "", 20_000)).unwrap_err().contains("at most 100000"));
        let mut activation = Activation::new();
        activation.define("v0", Arc::new(parse("1")));
        for index in 1..1000 {
            activation.define(
                &format!("v{index}"),
                Arc::new(parse(&format!("variables.v{}", index - 1))),
            );
        }
        assert!(
            evaluate(&parse("variables.v999"), &activation)
                .unwrap_err()
                .to_string()
                .contains("nested")
        );
    };
    std::thread::Builder::new().stack_size(1 << 20).spawn(run).unwrap().join().unwrap();
}

#[test]
fn what_grows_exponentially_ends_at_the_cost_limit() {
    let doubled =
        |first: &str, step: &str| format!("[{first}]{}", format!(".map(x, {step})").repeat(60));
    let shared = doubled("1", "[x, x]");
    for source in [
        doubled("'a'", "x + x"),
        doubled("'aa'", "x.replace('a', x)"),
        format!("{shared} == {shared}"),
        format!("'%s'.format({})", doubled("1", "{1: x, 2: x}")),
        format!("{}true{}", "self.list.all(x, ".repeat(60), ")".repeat(60)),
    ] {
        assert_eq!(
            evaluate(&compile(&source).unwrap(), &activation()),
            Err(Error::CostLimit),
            "{source:.40}"
        );
    }
}

#[test]
fn mutations_build_objects_and_json_patches() {
    let object = "Object{spec: Object.spec{namespace: self.text, ?a: self.?absent, ?b: self.?number, data: b'hi',
        ratio: 0.5, ports: [Object.spec.ports{port: 2.0}], by: {'k': Object.spec.by{}},}}";
    let spec = json!({ "namespace": "a,B", "b": 3, "data": "aGk=", "ratio": 0.5, "ports": [{ "port": 2 }],
        "by": { "k": {} } });
    assert_eq!(patch(object), Ok(json!({ "spec": spec })));
    let operations = "[JSONPatch{op: 'add', path: '/' + jsonpatch.escapeKey('a/~b'), value: Object.spec{n: null}}]";
    let expected = json!([{ "op": "add", "path": "/a~1~0b", "value": { "n": null } }]);
    assert_eq!(patch(operations), Ok(expected));
    let selections = "Object{a: 1}.a == 1 && !has(Object{}.a) && JSONPatch{op: 'a'}.op == 'a'
        && Object{a: 1} == Object{a: 1} && dyn(Object{}) != dyn(Object.spec{})";
    assert_eq!(patch(selections), Ok(json!(true)));
}

#[test]
fn mistaken_and_excessive_mutations_are_refused() {
    let nested =
        |levels: usize| format!("{}1{}", "JSONPatch{value: ".repeat(levels), "}".repeat(levels));
    let shared = format!("Object{{a: [1]{}}}", ".map(x, [x, x])".repeat(60));
    let costly = format!("{}Object{{}}{}", "self.list.map(x, ".repeat(10), ")".repeat(10));
    let cases = [
        ("JSONPatch{nome: 1}".to_owned(), "undefined field 'nome'"),
        ("JSONPatch{op: 1}".to_owned(), "expected type 'string' but found 'int'"),
        ("[Object{}, Object.spec{}]".to_owned(), "expected type 'Object' but found 'Object.spec'"),
        ("Object{'a': 1}".to_owned(), "expected an identifier"),
        (
            "Object{spec: [Object.status{}]}".to_owned(),
            "name \"Object.status\", expected \"Object.spec\"",
        ),
        ("[JSONPatch{value: Object.a{b: Object.b{}}}]".to_owned(), "expected \"Object.a.b\""),
        ("Object{a: {1: 2}}".to_owned(), "not string"),
        ("Object{a: quantity('1')}".to_owned(), "cannot be converted to JSON"),
        (shared, "may take at most"),
        (costly, "cost limit exceeded"),
        (nested(240), "at most 128 levels"),
        (nested(3000), "more than 250 levels"),
    ];
    let run = move || {
        for (source, words) in cases {
            let error = patch(&source).unwrap_err();
            assert!(error.contains(words), "{source:.60}: {error:.200}");
        }
        assert!(patch(&format!("{}{}", "[".repeat(128), "]".repeat(128))).is_ok());
    };
    std::thread::Builder::new().stack_size(1 << 20).spawn(run).unwrap().join().unwrap();
    for source in ["Object{}", "JSONPatch{}", "jsonpatch.escapeKey('a')"] {
        assert!(compile(source).unwrap_err().contains("undeclared reference"), "{source}");
    }
}

#[test]
fn evaluations_share_their_budget() {
    let (program, mut budget) = (parse("self.list.all(n, n > 0)"), Budget::new(40));
    let results = [(); 3].map(|()| program.evaluate(&activation(), &mut budget));
    assert_eq!(results, [Ok(true.into()), Ok(true.into()), Err(Error::OutOfBudget)]);
}

#[test]
fn variables_are_evaluated_when_needed_and_ask_the_authorizer() {
    let mut activation = Activation::new();
    activation.bind_authorizer(AccessCheck::default());
    let ask = "authorizer.serviceAccount('shop', 'robot').group('apps').resource('deployments').name('web').check('get')";
    for (name, source) in [("broken", "variables.decision"), ("decision", ask)] {
        activation.define(name, Arc::new(parse(source)));
    }
    assert_eq!(
        evaluate(&parse("true || variables.decision.allowed()"), &activation),
        Ok(true.into())
    );
    let failure = evaluate(&parse("variables.broken"), &activation).unwrap_err().to_string();
    assert_eq!(failure, "composited variable \"broken\" fails to evaluate: no such key: decision");
    let program = parse("variables.decision.allowed() ? variables.decision.reason() : 'no'");
    let Err(Error::Undecided(check)) = evaluate(&program, &activation) else {
        panic!("it did not ask")
    };
    assert_eq!(
        [&check.verb, &check.group, &check.resource, &check.name],
        ["get", "apps", "deployments", "web"]
    );
    assert_eq!(check.service_account, Some(("shop".to_owned(), "robot".to_owned())));
    activation.decide(*check, Decision::Allowed("by a role".to_owned()));
    assert_eq!(evaluate(&program, &activation), Ok("by a role".into()));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    /// A part of one expression of the table takes the place of a part of another.
    #[test]
    fn no_expression_panics_and_values_have_the_checked_type(picks: [prop::sample::Index; 4], lengths in [0..12_usize, 0..12]) {
        static LINES: LazyLock<Vec<Vec<char>>> = LazyLock::new(|| table().iter().map(|(_, it)| it.chars().collect()).collect());
        let (mut line, other) = (picks[0].get(&LINES).clone(), picks[1].get(&LINES));
        let start = picks[2].index(line.len());
        let part = other.iter().skip(picks[3].index(other.len())).take(lengths[0]);
        line.splice(start..line.len().min(start + lengths[1]), part.copied());
        let source: String = line.into_iter().collect();
        if let Ok(program) = compile(&source).or_else(|_| Program::parse(&source)) {
            let _ = program.estimated_cost(&SCHEMA);
            if let Ok(value) = evaluate(&program, &activation()) {
                prop_assert!(*program.result_type() != quorate_cel::Type::BOOL || value.as_bool().is_some(), "{source}");
            }
        }
    }
}
