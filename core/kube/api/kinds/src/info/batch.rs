//! Jobs and cron jobs.

use super::{short, workload_kind};
use crate::{column, default, types, validate};
use quorate_resources::KindInfo;
use quorate_types::name::{self, NameError};

pub(super) fn kinds() -> Vec<KindInfo> {
    vec![
        KindInfo {
            default: default::job,
            validate: |it, old| validate::job(it, old).into(),
            columns: column::batch::JOBS,
            selectable: &["status.successful"],
            ..workload_kind::<types::Job>()
        },
        KindInfo {
            short_names: short(&["cj"]),
            name_rule: cron_job_name,
            default: default::cron_job,
            validate: |it, old| validate::cron_job(it, old).into(),
            columns: column::batch::CRON_JOBS,
            ..workload_kind::<types::CronJob>()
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
