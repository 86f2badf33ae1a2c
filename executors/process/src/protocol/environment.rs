//! Default environment variables of tasks.

use quorate_executor::TaskConfig;

/// The search path for commands if the task's environment has no `PATH`.
pub(crate) const DEFAULT_PATH: &str =
    "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The variables of a task that runs as this user: its own, followed by the defaults that it does
/// not override.
pub(crate) fn variables(spec: &TaskConfig, user: u32) -> Vec<(String, String)> {
    let users = std::fs::read_to_string("/etc/passwd").unwrap_or_default();
    let usual = [
        ("PATH", Some(DEFAULT_PATH.to_owned())),
        ("HOME", Some(home(&users, user))),
        ("HOSTNAME", spec.host_name.clone()),
    ];
    let mut env = spec.env.clone();
    for (name, value) in usual {
        let value = value.filter(|_| !spec.env.iter().any(|(given, _)| given == name));
        env.extend(value.map(|value| (name.to_owned(), value)));
    }
    env
}

/// The home directory of a user; `/` for users that this machine does not know, as in a container.
fn home(users: &str, user: u32) -> String {
    let home = users.lines().find_map(|line| {
        let fields: Vec<&str> = line.split(':').collect();
        let (id, home) = (fields.get(2)?, fields.get(5)?);
        (id.parse() == Ok(user) && !home.is_empty()).then(|| (*home).to_owned())
    });
    home.unwrap_or_else(|| "/".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_executor::TaskId;
    use quorate_types::Uid;

    #[test]
    fn unset_variables_get_container_defaults() {
        let id = TaskId { pod: Uid::from_stored("u"), name: "web".into(), attempt: 0 };
        let mut spec = TaskConfig::new(id, "", "/tmp");
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        spec.env = vec![pair("HOME", "/srv"), pair("A", "1")];
        spec.host_name = Some("web-0".to_owned());
        let defaults = vec![pair("PATH", DEFAULT_PATH), pair("HOSTNAME", "web-0")];
        assert_eq!(variables(&spec, 0), [spec.env.clone(), defaults].concat());
        let users = "root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534::/:/bin/false\n";
        assert_eq!((home(users, 0), home(users, 7)), ("/root".to_owned(), "/".to_owned()));
    }
}
