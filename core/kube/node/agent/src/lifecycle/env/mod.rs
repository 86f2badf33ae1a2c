//! The environment, command and arguments of a container, with every reference resolved.
//!
//! Pure: it turns the pod's specification into values for a
//! [`TaskConfig`](quorate_executor::TaskConfig), with ConfigMaps and Secrets from a snapshot.
//!
//! The order is that of Kubernetes: variables of Services, `envFrom`, then `env`. An entry can
//! refer to earlier ones by `$(NAME)`. A later entry with the same name replaces the earlier one at
//! its position. All of it is charged to a budget while it grows.

mod budget;
mod cached;
mod expand;
mod field;
mod file;
mod services;
mod source;

#[cfg(test)]
mod budget_tests;
#[cfg(test)]
pub(crate) mod tests;

pub(crate) use budget::CONTAINER_BYTES;
pub(crate) use cached::CachedSources;
pub(crate) use expand::expand;
pub(crate) use field::{Facts, field as field_value, resource as resource_value};
pub(crate) use file::{EnvFile, EnvFiles};
pub(crate) use services::service_variables;
pub(crate) use source::{Data, Sources, check_synced, optional};

use budget::{Budget, ENTRY_BYTES};
use expand::expand_within;
use quorate_kinds::k8s_openapi::api::core::v1::{Container, EnvFromSource, EnvVar, Pod};
use quorate_types::ContextError;
use std::collections::HashMap;
use thiserror::Error;

/// Why an environment cannot be resolved.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("container {container:?}: {field}: {reason}")]
pub(crate) struct EnvError {
    /// The container.
    pub(crate) container: String,
    /// The field with the reference.
    pub(crate) field: String,
    /// What is missing, and what to do about it.
    pub(crate) reason: String,
}

/// The resolved environment and command of a container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Resolved {
    /// Environment variables in order.
    pub(crate) env: Vec<(String, String)>,
    /// Command, with references replaced.
    pub(crate) command: Vec<String>,
    /// Arguments, with references replaced.
    pub(crate) args: Vec<String>,
}

/// Resolves the environment of a container. `files` are those that `fileKeyRef` names.
///
/// # Errors
/// A referenced object or key does not exist, or variables, command and arguments expand to more than
/// 4 MiB or than the container's even share of 16 MiB.
pub(crate) fn resolve(
    pod: &Pod,
    container: &Container,
    facts: &Facts,
    sources: &dyn Sources,
    files: &EnvFiles,
) -> Result<Resolved, EnvError> {
    let (mut env, mut budget) = (Env::default(), Budget::of(pod, container));
    let fail = |field: String, error: ContextError| EnvError {
        container: container.name.clone(),
        field,
        reason: error.to_string(),
    };
    for (name, value) in links(pod, sources, &budget) {
        budget.charge(cost(&name, &value)).map_err(|reason| fail("Services".to_owned(), reason))?;
        env.set(name, value);
    }
    for (at, from) in container.env_from.iter().flatten().enumerate() {
        let pairs = from_source(from, sources, &mut budget)
            .map_err(|reason| fail(format!("envFrom[{at}]"), reason))?;
        for (name, value) in pairs {
            env.set(name, value);
        }
    }
    for variable in container.env.iter().flatten() {
        let value = match variable.value_from.as_ref().and_then(|it| it.file_key_ref.as_ref()) {
            Some(selector) => file::key(files, selector).and_then(|value| {
                budget.charge(cost(&variable.name, value.unwrap_or_default()))?;
                Ok(value.map(str::to_owned))
            }),
            None => value_of(variable, pod, container, facts, sources, &env, &mut budget),
        };
        let value = value.map_err(|reason| fail(format!("env {:?}", variable.name), reason))?;
        if let Some(value) = value {
            env.set(variable.name.clone(), value);
        }
    }
    let mut expand_all = |field: &str, texts: &Option<Vec<String>>| {
        let expanded = texts.iter().flatten().enumerate().map(|(at, text)| {
            let charged = budget.charge(ENTRY_BYTES);
            let text = charged.and_then(|()| expand_within(text, |it| env.value(it), &mut budget));
            text.map_err(|reason| fail(format!("{field}[{at}]"), reason))
        });
        expanded.collect::<Result<Vec<String>, EnvError>>()
    };
    let command = expand_all("command", &container.command)?;
    let args = expand_all("args", &container.args)?;
    Ok(Resolved { command, args, env: env.pairs })
}

/// The values that Secrets contribute to the environment of a container, as far as they can be read.
pub(crate) fn secret_values(container: &Container, sources: &dyn Sources) -> Vec<String> {
    let (mut values, mut budget) = (Vec::new(), Budget::new(CONTAINER_BYTES));
    for from in container.env_from.iter().flatten().filter(|from| from.secret_ref.is_some()) {
        // After an error, the container has not got any environment.
        let Ok(pairs) = from_source(from, sources, &mut budget) else { return values };
        values.extend(pairs.into_iter().map(|(_, value)| value));
    }
    let variables = container.env.iter().flatten();
    for key in variables.filter_map(|it| it.value_from.as_ref()?.secret_key_ref.as_ref()) {
        let Ok(value) = source::key(sources, Some(true), "Secret", &key.name, &key.key) else {
            return values;
        };
        if budget.charge(value.as_ref().map_or(0, String::len)).is_err() {
            break;
        }
        values.extend(value);
    }
    values
}

fn cost(name: &str, value: &str) -> usize {
    ENTRY_BYTES + name.len() + value.len()
}

/// Expands the command of a probe. As with a kubelet, it sees only the values that are written in `env`.
///
/// # Errors
/// The result is many times as long as the command and those values together.
pub(crate) fn expand_probe_command(
    container: &Container,
    command: &[String],
) -> Result<Vec<String>, ContextError> {
    let written = container.env.iter().flatten();
    let values: HashMap<_, _> =
        written.map(|it| (it.name.as_str(), it.value.as_deref().unwrap_or_default())).collect();
    let bytes: usize =
        values.values().map(|it| it.len()).chain(command.iter().map(String::len)).sum();
    let limit = CONTAINER_BYTES.min(16 * bytes);
    let mut budget = Budget::new(limit);
    let expanded =
        command.iter().map(|it| expand_within(it, |name| values.get(name).copied(), &mut budget));
    expanded
        .collect::<Result<_, _>>()
        .map_err(|_| format!("exec.command expands to more than {limit} bytes").into())
}

/// The variables of Services. If they would take more than half of the budget, the container gets only
/// those of the API: it has not asked for the others, and must not fail because of them.
fn links(pod: &Pod, sources: &dyn Sources, budget: &Budget) -> Vec<(String, String)> {
    let links = pod.spec.as_ref().and_then(|spec| spec.enable_service_links) != Some(false);
    let all = sources.service_variables(links);
    let bytes: usize = all.iter().map(|(name, value)| cost(name, value)).sum();
    if bytes > budget.left() / 2 { sources.service_variables(false) } else { all }
}

/// Variables in order, with the position of each.
#[derive(Debug, Default)]
struct Env {
    pairs: Vec<(String, String)>,
    places: HashMap<String, usize>,
}

impl Env {
    fn set(&mut self, name: String, value: String) {
        match self.places.get(&name) {
            Some(place) => self.pairs[*place].1 = value,
            None => {
                self.places.insert(name.clone(), self.pairs.len());
                self.pairs.push((name, value));
            }
        }
    }

    fn value(&self, name: &str) -> Option<&str> {
        self.places.get(name).map(|place| self.pairs[*place].1.as_str())
    }
}

/// All pairs of a ConfigMap or Secret, without keys that are not valid variable names.
fn from_source(
    from: &EnvFromSource,
    sources: &dyn Sources,
    budget: &mut Budget,
) -> Result<Vec<(String, String)>, ContextError> {
    let prefix = from.prefix.as_deref().unwrap_or_default();
    let found = if let Some(map) = &from.config_map_ref {
        optional(sources, map.optional, "ConfigMap", &map.name)?
    } else if let Some(secret) = &from.secret_ref {
        optional(sources, secret.optional, "Secret", &secret.name)?
    } else {
        return Err("needs configMapRef or secretRef".into());
    };
    let mut pairs = Vec::new();
    for (key, value) in found.into_iter().flatten() {
        budget.charge(cost(prefix, &key) + value.len())?;
        if !key.is_empty() && !key.contains('=') {
            pairs.push((format!("{prefix}{key}"), source::text(&key, value)?));
        }
    }
    Ok(pairs)
}

/// The value of one entry; `None` if it refers to something optional that does not exist.
fn value_of(
    variable: &EnvVar,
    pod: &Pod,
    container: &Container,
    facts: &Facts,
    sources: &dyn Sources,
    env: &Env,
    budget: &mut Budget,
) -> Result<Option<String>, ContextError> {
    budget.charge(cost(&variable.name, ""))?;
    let Some(from) = &variable.value_from else {
        let text = variable.value.as_deref().unwrap_or_default();
        return expand_within(text, |name| env.value(name), budget).map(Some);
    };
    // It is no longer than the object that it comes from.
    let value = if let Some(field) = &from.field_ref {
        Some(field::field(&field.field_path, pod, facts)?)
    } else if let Some(resource) = &from.resource_field_ref {
        Some(field::resource(resource, pod, container, facts, sources.storage())?)
    } else if let Some(key) = &from.config_map_key_ref {
        source::key(sources, key.optional, "ConfigMap", &key.name, &key.key)?
    } else if let Some(key) = &from.secret_key_ref {
        source::key(sources, key.optional, "Secret", &key.name, &key.key)?
    } else {
        let reason = "valueFrom needs fieldRef, resourceFieldRef, configMapKeyRef, secretKeyRef or fileKeyRef";
        return Err(reason.into());
    };
    budget.charge(value.as_ref().map_or(0, String::len))?;
    Ok(value)
}
