//! The library that makes system calls fail.

use super::plan::Plan;
use quorate_test_support::faults;
use std::path::{Path, PathBuf};

/// The compiled library.
pub(super) struct Library(PathBuf);

impl Library {
    /// Compiles it into a directory.
    pub(super) fn build(into: &Path) -> Option<Self> {
        faults::library(into).map(Self)
    }

    /// Environment variables that make a process follow the plan and report to a file.
    pub(super) fn environment(&self, plan: &Plan, report: &Path) -> Vec<(&'static str, String)> {
        let text = |path: &Path| path.to_str().unwrap().to_owned();
        vec![
            ("LD_PRELOAD", text(&self.0)),
            ("FAULT_CALLS", plan.calls.to_owned()),
            ("FAULT_PATH", plan.target.directory().to_owned()),
            ("FAULT_DO", plan.deed.clone()),
            ("FAULT_AFTER", plan.after.to_string()),
            ("FAULT_TIMES", plan.times.to_string()),
            ("FAULT_REPORT", text(report)),
        ]
    }
}
