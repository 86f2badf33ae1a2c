//! Arguments of `mini-kube stop-pods`.

use super::Options;
use std::path::PathBuf;

/// The directory whose pods are to be stopped.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct StopPods {
    pub(crate) data_dir: PathBuf,
    pub(crate) docker: Option<PathBuf>,
}

impl StopPods {
    pub(super) fn parse(words: Vec<String>) -> Result<Self, String> {
        let (mut data_dir, mut docker) = (None, None);
        for (option, text) in Options::read(words, &[])?.values {
            match option.as_str() {
                "--data-dir" => data_dir = Some(text.into()),
                "--docker" => docker = Some(text.into()),
                _ => return Err(format!("unknown option {option}")),
            }
        }
        Ok(Self { data_dir: data_dir.ok_or("--data-dir is missing")?, docker })
    }
}
