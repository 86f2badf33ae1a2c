//! What the executors need: control groups for processes, and an engine for containers.

use crate::doctor::{Check, Finding};
use std::path::Path;

#[cfg(feature = "process")]
pub(crate) fn cgroups() -> Finding {
    match quorate_process::check_limits() {
        Ok(found) => Check::Cgroups.ok(found),
        Err(unenforced) => Check::Cgroups.warning(unenforced.cause, unenforced.remedy),
    }
}

#[cfg(not(feature = "process"))]
pub(crate) fn cgroups() -> Finding {
    Check::Cgroups.skipped("this program runs no process pods")
}

#[cfg(feature = "docker")]
pub(crate) async fn engine(socket: Option<&Path>) -> Vec<Finding> {
    let Some(socket) = socket else {
        return vec![Check::Engine.skipped("no Docker Engine is given")];
    };
    match quorate_docker::diagnose(socket).await {
        Ok(found) => {
            let warnings = found.warnings.into_iter();
            let warnings = warnings.map(|it| Check::Engine.warning(it.cause, it.remedy));
            [Check::Engine.ok(found.engine)].into_iter().chain(warnings).collect()
        }
        Err(problem) => vec![Check::Engine.failure(problem.cause, problem.remedy)],
    }
}

#[cfg(not(feature = "docker"))]
pub(crate) async fn engine(socket: Option<&Path>) -> Vec<Finding> {
    vec![match socket {
        None => Check::Engine.skipped("this program runs no containers"),
        Some(_) => Check::Engine.failure(
            "this program cannot use a container engine",
            "build it with the feature `docker` of `quorate`",
        ),
    }]
}
