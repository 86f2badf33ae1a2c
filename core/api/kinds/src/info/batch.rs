//! Jobs and cron jobs.

use super::{built_in, short};
use crate::{column, default, merge, types, validate};
use quorate_resources::KindInfo;
use quorate_types::name::{self, NameError};

pub(super) fn kinds() -> Vec<KindInfo> {
    vec![
        KindInfo {
            default: default::job,
            validate: |it, old| validate::job(it, old).into(),
            merge_keys: merge::KEYS,
            categories: short(&["all"]),
            columns: column::batch::JOBS,
            selectable: &["status.successful"],
            ..built_in::<types::Job>()
        },
        KindInfo {
            short_names: short(&["cj"]),
            name_rule: cron_job_name,
            default: default::cron_job,
            validate: |it, old| validate::cron_job(it, old).into(),
            merge_keys: merge::KEYS,
            categories: short(&["all"]),
            columns: column::batch::CRON_JOBS,
            ..built_in::<types::CronJob>()
        },
    ]
}

/// The longest name of a cron job. The names of its jobs are eleven characters longer.
const CRON_JOB_NAME: usize = 52;

fn cron_job_name(name: &str) -> Result<(), NameError> {
    let length = name.chars().count();
    if length > CRON_JOB_NAME {
        return Err(NameError::TooLong { limit: CRON_JOB_NAME, length });
    }
    name::check_dns_subdomain(name)
}
