//! The refusal of a process that runs a release from which there is no rolling upgrade.

/// Says that `who` is too old to work beside this process, and how to upgrade it.
#[must_use]
pub fn too_old(who: &str) -> String {
    format!(
        "{who} runs a release of Quorate older than 0.5: stop all processes of the cluster and upgrade them together, or \
         upgrade them to 0.5 first"
    )
}
