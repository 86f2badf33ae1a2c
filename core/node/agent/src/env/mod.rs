//! The environment, command and arguments of a container, with every reference resolved.
//!
//! Pure: it turns the pod's specification into values for a
//! [`TaskSpec`](quorate_executor::TaskSpec), with ConfigMaps and Secrets from a snapshot.
//!
//! The order is that of Kubernetes: variables of Services, `envFrom`, then `env`. An entry can
//! refer to earlier ones by `$(NAME)`. A later entry with the same name replaces the earlier one at
//! its position.

mod cached;
mod expand;
mod field;
mod services;
mod source;

#[cfg(test)]
mod tests;

pub(crate) use cached::CachedSources;
pub use expand::expand;
pub use field::Facts;
pub(crate) use field::{field as field_value, resource as resource_value};
pub(crate) use services::service_variables;
pub use source::{Data, Sources};
pub(crate) use source::{check_synced, optional};

use quorate_kinds::k8s_openapi::api::core::v1::{Container, EnvFromSource, EnvVar, Pod};
use std::collections::HashMap;
use thiserror::Error;

/// Why an environment cannot be resolved.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("container {container:?}: {field}: {reason}")]
pub struct EnvError {
    /// The container.
    pub container: String,
    /// The field with the reference.
    pub field: String,
    /// What is missing, and what to do about it.
    pub reason: String,
}

/// The resolved environment and command of a container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Resolved {
    /// Environment variables in order.
    pub env: Vec<(String, String)>,
    /// Command, with references replaced.
    pub command: Vec<String>,
    /// Arguments, with references replaced.
    pub args: Vec<String>,
}

/// Resolves the environment of a container.
///
/// # Errors
/// A referenced object or key does not exist.
pub fn resolve(
    pod: &Pod,
    container: &Container,
    facts: &Facts,
    sources: &dyn Sources,
) -> Result<Resolved, EnvError> {
    let mut env = Env::default();
    let fail =
        |field: String, reason| EnvError { container: container.name.clone(), field, reason };
    let links = pod.spec.as_ref().and_then(|spec| spec.enable_service_links) != Some(false);
    for (name, value) in sources.service_variables(links) {
        env.set(name, value);
    }
    for (at, from) in container.env_from.iter().flatten().enumerate() {
        let pairs =
            from_source(from, sources).map_err(|reason| fail(format!("envFrom[{at}]"), reason))?;
        for (name, value) in pairs {
            env.set(name, value);
        }
    }
    for variable in container.env.iter().flatten() {
        let value = value_of(variable, pod, container, facts, sources, &env)
            .map_err(|reason| fail(format!("env {:?}", variable.name), reason))?;
        if let Some(value) = value {
            env.set(variable.name.clone(), value);
        }
    }
    let expand_all = |texts: &Option<Vec<String>>| {
        texts.iter().flatten().map(|text| expand(text, |name| env.value(name))).collect()
    };
    let (command, args) = (expand_all(&container.command), expand_all(&container.args));
    Ok(Resolved { command, args, env: env.pairs })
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
) -> Result<Vec<(String, String)>, String> {
    let prefix = from.prefix.as_deref().unwrap_or_default();
    let found = if let Some(reference) = &from.config_map_ref {
        let name = reference.name.as_str();
        optional(sources, reference.optional, "ConfigMap", name)?
    } else if let Some(reference) = &from.secret_ref {
        let name = reference.name.as_str();
        optional(sources, reference.optional, "Secret", name)?
    } else {
        return Err("needs configMapRef or secretRef".to_owned());
    };
    let pairs = found.into_iter().flatten();
    let usable = pairs.filter(|(key, _)| !key.is_empty() && !key.contains('='));
    usable.map(|(key, value)| Ok((format!("{prefix}{key}"), source::text(&key, value)?))).collect()
}

/// The value of one entry; `None` if it refers to something optional that does not exist.
fn value_of(
    variable: &EnvVar,
    pod: &Pod,
    container: &Container,
    facts: &Facts,
    sources: &dyn Sources,
    env: &Env,
) -> Result<Option<String>, String> {
    let Some(from) = &variable.value_from else {
        let text = variable.value.as_deref().unwrap_or_default();
        return Ok(Some(expand(text, |name| env.value(name))));
    };
    if let Some(field) = &from.field_ref {
        return field::field(&field.field_path, pod, facts).map(Some);
    }
    if let Some(resource) = &from.resource_field_ref {
        return field::resource(resource, pod, container, facts, sources.storage()).map(Some);
    }
    if let Some(key) = &from.config_map_key_ref {
        let name = key.name.as_str();
        return source::key(sources, key.optional, "ConfigMap", name, &key.key);
    }
    if let Some(key) = &from.secret_key_ref {
        let name = key.name.as_str();
        return source::key(sources, key.optional, "Secret", name, &key.key);
    }
    Err("valueFrom needs fieldRef, resourceFieldRef, configMapKeyRef or secretKeyRef".to_owned())
}
