//! Compiles the expressions of policies and webhooks, each with the variables that it may use.

use super::types;
use crate::field::items;
use crate::schema::Schemas;
use crate::{FieldError, KindInfo, Object, Registry};
use quorate_cel::{Environment, Program, Type};
use serde_json::Value;
use std::collections::BTreeMap;

/// The most kinds against which a policy is checked.
const MAX_KINDS: usize = 10;

pub(super) fn faults(object: &Object) -> Vec<FieldError> {
    let spec = object.body.get("spec").unwrap_or(&Value::Null);
    let params = spec["paramKind"].is_object().then_some(Type::DYN);
    let mut check =
        Check { environment: types::environment(&Type::DYN, params.as_ref()), faults: Vec::new() };
    for (index, hook) in object.body.get("webhooks").into_iter().flat_map(items).enumerate() {
        check.all(
            hook,
            &format!("webhooks[{index}]"),
            "matchConditions",
            "expression",
            &[Type::BOOL],
        );
    }
    check.all(spec, "spec", "matchConditions", "expression", &[Type::BOOL]);
    check.variables(spec);
    check.all(spec, "spec", "validations", "expression", &[Type::BOOL]);
    check.all(spec, "spec", "auditAnnotations", "valueExpression", &[Type::STRING, Type::NULL]);
    check.mutations(spec);
    check.environment.declare_authorizer(false);
    check.all(spec, "spec", "validations", "messageExpression", &[Type::STRING]);
    check.faults
}

pub(super) fn warnings(policy: &Object, registry: &Registry, schemas: &Schemas) -> Vec<FieldError> {
    let spec = policy.body.get("spec").unwrap_or(&Value::Null);
    let params = spec.get("paramKind").map(|kind| {
        let api_version = kind["apiVersion"].as_str().unwrap_or_default();
        let version = api_version.rsplit('/').next().unwrap_or_default();
        let info = registry.resolve(api_version, kind["kind"].as_str().unwrap_or_default());
        info.map_or(Type::DYN, |info| types::of_kind(info, version, schemas))
    });
    let mut warnings = BTreeMap::<String, String>::new();
    for ((group, version, kind), info) in matched_kinds(spec, registry).into_iter().take(MAX_KINDS)
    {
        let environment =
            types::environment(&types::of_kind(info, version, schemas), params.as_ref());
        let mut check = Check { environment, faults: Vec::new() };
        check.variables(spec);
        check.faults.clear();
        check.all(spec, "spec", "validations", "expression", &[]);
        check.all(spec, "spec", "validations", "messageExpression", &[]);
        for FieldError { path, message, .. } in check.faults {
            let message = message.trim_start_matches(COMPILATION_FAILED);
            let warning = warnings.entry(path).or_default();
            let separator = if warning.is_empty() { "" } else { "\n" };
            *warning += &format!("{separator}{group}/{version}, Kind={kind}: {message}\n");
        }
    }
    warnings.into_iter().map(|(path, warning)| FieldError::invalid(path, warning)).collect()
}

pub(super) fn device_selector(expression: &str) -> Option<String> {
    // Only selectors have the macro `cel.bind`, which the type checker does not know.
    if Program::parse(expression).is_ok_and(|program| program.mentions("cel")) {
        return None;
    }
    let mut check = Check { environment: types::of_device_selector(), faults: Vec::new() };
    check.one(&Value::from(expression), String::new(), &[Type::BOOL, Type::DYN]);
    check.faults.pop().map(|fault| fault.message)
}

/// The kinds that the rules of a policy name, by group, version and kind.
fn matched_kinds<'a>(
    spec: &'a Value,
    registry: &'a Registry,
) -> BTreeMap<(&'a str, &'a str, &'a str), &'a KindInfo> {
    let mut kinds = BTreeMap::new();
    for rule in items(&spec["matchConstraints"]["resourceRules"]) {
        let names = |list: &str, name: &str| items(&rule[list]).iter().any(|it| it == name);
        for info in registry
            .kinds()
            .filter(|it| names("apiGroups", &it.group) && names("resources", &it.plural))
        {
            let versions = items(&rule["apiVersions"]).iter().filter_map(Value::as_str);
            for version in versions.filter(|it| info.version == *it || info.is_served_in(it)) {
                kinds.insert((info.group.as_str(), version, info.kind.as_str()), info);
            }
        }
    }
    kinds
}

const COMPILATION_FAILED: &str = "compilation failed: ";

struct Check {
    environment: Environment,
    faults: Vec<FieldError>,
}

impl Check {
    /// Checks a field of all items of a list. It must have one of the wanted types, unless there are none.
    fn all(&mut self, parent: &Value, path: &str, list: &str, field: &str, wanted: &[Type]) {
        for (index, item) in items(&parent[list]).iter().enumerate() {
            self.one(&item[field], format!("{path}.{list}[{index}].{field}"), wanted);
        }
    }

    /// Checks and declares the variables; each may use those before it.
    fn variables(&mut self, spec: &Value) {
        for (index, variable) in items(&spec["variables"]).iter().enumerate() {
            let ty = self.one(
                &variable["expression"],
                format!("spec.variables[{index}].expression"),
                &[],
            );
            if source(&variable["expression"]).is_some() {
                self.environment.define(
                    variable["name"].as_str().unwrap_or_default(),
                    &ty.unwrap_or(Type::DYN),
                );
            }
        }
    }

    /// Checks the mutations, which alone may build patches.
    fn mutations(&mut self, spec: &Value) {
        self.environment.declare_patch_types(true);
        for (index, mutation) in items(&spec["mutations"]).iter().enumerate() {
            let (field, wanted) = match mutation["patchType"].as_str() {
                Some("ApplyConfiguration") => ("applyConfiguration", Type::apply_configuration()),
                Some("JSONPatch") => ("jsonPatch", Type::json_patch()),
                _ => continue,
            };
            let path = format!("spec.mutations[{index}].{field}.expression");
            self.one(&mutation[field]["expression"], path, &[wanted]);
        }
        self.environment.declare_patch_types(false);
    }

    fn one(&mut self, expression: &Value, path: String, wanted: &[Type]) -> Option<Type> {
        let source = source(expression)?;
        let message = match self.environment.compile(source).map(|it| it.result_type().clone()) {
            Ok(ty) if wanted.is_empty() || wanted.contains(&ty) => return Some(ty),
            Ok(ty) => {
                let names: Vec<String> = wanted.iter().map(ToString::to_string).collect();
                format!("must evaluate to {} but got {ty}", names.join(" or "))
            }
            Err(error) => format!("{COMPILATION_FAILED}{error}"),
        };
        self.faults.push(FieldError::invalid(path, message));
        None
    }
}

/// The text of an expression, unless it is blank.
fn source(expression: &Value) -> Option<&str> {
    expression.as_str().filter(|source| !source.trim().is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::object;
    use serde_json::json;

    fn paths(body: Value) -> Vec<String> {
        let object = object("admissionregistration.k8s.io/v1", "Any", body);
        faults(&object).into_iter().map(|fault| fault.path).collect()
    }

    #[test]
    fn each_expression_has_its_own_variables_and_type() {
        let ask = "authorizer.requestResource.check('get').reason()";
        let variables = json!([{ "name": "n", "expression": "size(object.data)" }]);
        for (list, field, expression, is_valid) in [
            (
                "validations",
                "expression",
                "variables.n < 5 && request.userInfo.username != ''",
                true,
            ),
            (
                "validations",
                "expression",
                "namespaceObject.metadata.labels['a'] == object.?a.orValue('')",
                true,
            ),
            ("validations", "expression", "variables.n == 'a'", false),
            ("validations", "expression", "variables.other == 1", false),
            ("validations", "expression", "request.nome == ''", false),
            ("validations", "expression", "object.spec.paused", false),
            ("validations", "expression", "params.a == 1", false),
            ("validations", "messageExpression", "string(variables.n)", true),
            ("validations", "messageExpression", ask, false),
            ("auditAnnotations", "valueExpression", ask, true),
            ("auditAnnotations", "valueExpression", "null", true),
            ("auditAnnotations", "valueExpression", "1", false),
            ("matchConditions", "expression", "variables.n < 5", false),
            ("validations", "messageExpression", "jsonpatch.escapeKey('a')", false),
        ] {
            let found =
                paths(json!({ "spec": { "variables": variables, list: [{ field: expression }] } }));
            let wanted = (!is_valid).then(|| format!("spec.{list}[0].{field}"));
            assert_eq!(found, wanted.as_slice(), "{expression}");
        }
        let conditions =
            json!([{ "expression": format!("{ask} == ''") }, { "expression": "other" }]);
        let hooks = json!({ "webhooks": [{ "matchConditions": conditions }] });
        assert_eq!(paths(hooks), ["webhooks[0].matchConditions[1].expression"]);
    }

    #[test]
    fn a_mutation_has_the_type_of_its_patch() {
        let configuration = ("ApplyConfiguration", "applyConfiguration");
        let operations = ("JSONPatch", "jsonPatch");
        for ((patch_type, field), expression, is_valid) in [
            (configuration, "Object{spec: Object.spec{replicas: object.spec.replicas + 1}}", true),
            (configuration, "Object.spec{}", false),
            (configuration, "object", false),
            (operations, "has(object.a) ? [JSONPatch{op: 'remove', path: '/a'}] : []", true),
            (operations, "object.a.map(it, JSONPatch{op: 'remove', path: it})", true),
            (operations, "JSONPatch{op: 'remove', path: '/a'}", false),
        ] {
            let mutation = json!({ "patchType": patch_type, field: { "expression": expression } });
            let found = paths(json!({ "spec": { "mutations": [mutation] } }));
            let wanted = (!is_valid).then(|| format!("spec.mutations[0].{field}.expression"));
            assert_eq!(found, wanted.as_slice(), "{expression}");
        }
    }

    #[test]
    fn a_device_selector_sees_only_the_device() {
        for (expression, is_valid) in [
            ("device.driver == 'a' && device.attributes['a'].model == 'b'", true),
            ("device.capacity['a'].memory.compareTo(quantity('1Gi')) >= 0", true),
            ("device.attributes['a'].shared", true),
            ("cel.bind(it, device.attributes['a'], it.shared)", true),
            ("device.driver", false),
            ("device.nome == 'a'", false),
            ("object.a == 1", false),
            ("1 +", false),
        ] {
            assert_eq!(device_selector(expression).is_none(), is_valid, "{expression}");
        }
    }
}
