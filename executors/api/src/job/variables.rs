//! Tells a job what its machine has assigned to it: variables, their placeholders, and devices. Pure.

use super::JobSpec;
use crate::nvidia;
use std::collections::BTreeMap;
use std::net::Ipv6Addr;

impl JobSpec {
    /// Replaces each `$(NAME)` of these variables and devices in the command, the arguments and the job's own variables,
    /// and adds the variables. The job's own value of a variable takes precedence, unless the variable names devices.
    ///
    /// `devices` has the names by resource. A resource without names is one of which the job must use nothing.
    #[doc(hidden)]
    pub fn assign(
        &mut self,
        mut variables: Vec<(String, String)>,
        devices: &BTreeMap<String, Vec<String>>,
    ) {
        for (resource, names) in devices {
            let suffix = resource.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_");
            let own = format!("QUORATE_DEVICES_{}", suffix.to_ascii_uppercase());
            let kind = if resource == nvidia::RESOURCE { nvidia::KIND } else { resource };
            let of_cuda = (kind == nvidia::KIND).then(|| nvidia::VISIBLE_DEVICES.to_owned());
            for name in of_cuda.into_iter().chain([own]) {
                self.env.retain(|(other, _)| *other != name);
                variables.retain(|(other, _)| *other != name);
                variables.push((name, names.join(",")));
            }
            if kind.contains('/') {
                self.cdi_devices.extend(names.iter().map(|name| format!("{kind}={name}")));
            }
        }
        let values = self.env.iter_mut().map(|(_, value)| value);
        for text in self.command.iter_mut().chain(&mut self.args).chain(values) {
            *text = expand(text, &variables);
        }
        variables.retain(|(name, _)| self.env.iter().all(|(own, _)| own != name));
        self.env.extend(variables);
    }
}

/// Replaces placeholders in one pass, so that a value is never searched for further ones. Unknown ones stay as they are.
fn expand(text: &str, variables: &[(String, String)]) -> String {
    let mut pieces = text.split("$(").peekable();
    let mut expanded = pieces.next().unwrap_or_default().to_owned();
    while let Some(piece) = pieces.next() {
        let known = piece.split_once(')').and_then(|(name, rest)| {
            variables.iter().find(|(other, _)| other == name).map(|(_, value)| (value, rest))
        });
        let has_port = pieces.peek().is_some_and(|next| next.starts_with("PORT"));
        match known {
            Some((value, ":")) if has_port && value.parse::<Ipv6Addr>().is_ok() => {
                expanded.extend(["[", value, "]:"]);
            }
            Some((value, rest)) => expanded.extend([value, rest]),
            None => expanded.extend(["$(", piece]),
        }
    }
    expanded
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Job;

    fn pairs<const N: usize>(all: [(&str, &str); N]) -> Vec<(String, String)> {
        all.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
    }

    #[test]
    fn placeholders_are_replaced_once_and_an_address_of_ipv6_gets_brackets_before_a_port() {
        let variables =
            pairs([("HOST", "fd00::3"), ("PORT", "80"), ("PORT_ADMIN", "81"), ("ODD", "$(PORT)")]);
        for (text, wanted) in [
            ("$(HOST):$(PORT)", "[fd00::3]:80"),
            ("http://$(HOST):$(PORT_ADMIN)/", "http://[fd00::3]:81/"),
            ("[$(HOST)]:$(PORT)", "[fd00::3]:80"),
            ("--host=$(HOST)", "--host=fd00::3"),
            ("$(ODD)", "$(PORT)"),
            ("$(date) $($(PORT)) $(", "$(date) $(80) $("),
        ] {
            assert_eq!(expand(text, &variables), wanted);
        }
        assert_eq!(
            expand("$(HOST):$(PORT)", &pairs([("HOST", "10.0.0.1"), ("PORT", "80")])),
            "10.0.0.1:80"
        );
    }

    #[test]
    fn a_job_cannot_name_other_gpus_than_its_own() {
        let job = Job::new("train").env("CUDA_VISIBLE_DEVICES", "7").arg("$(QUORATE_DEVICES_GPU)");
        for (names, wanted) in [(vec!["1", "3"], "1,3"), (Vec::new(), "")] {
            let mut spec = job.spec().clone();
            let own: Vec<_> = names.iter().map(ToString::to_string).collect();
            spec.assign(Vec::new(), &[("gpu".to_owned(), own)].into());
            assert_eq!(
                spec.env,
                pairs([("CUDA_VISIBLE_DEVICES", wanted), ("QUORATE_DEVICES_GPU", wanted)])
            );
            assert_eq!(spec.args, [wanted]);
            assert!(
                spec.cdi_devices
                    .iter()
                    .cloned()
                    .eq(names.iter().map(|it| format!("nvidia.com/gpu={it}")))
            );
        }
    }
}
