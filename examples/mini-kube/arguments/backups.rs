//! Arguments of a server's scheduled backups.

use super::common::duration;
use clap::Args;
use quorate::{BackupSchedule, S3Options};
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Debug, PartialEq, Eq, Args)]
pub(crate) struct Backups {
    /// Directory of scheduled backups, best on another machine (default: backups in --data-dir).
    #[arg(long, value_name = "DIR")]
    backup_dir: Option<PathBuf>,
    /// Time between two backups (default: 12h).
    #[arg(long, value_name = "TIME", value_parser = duration)]
    backup_interval: Option<Duration>,
    /// How many backups this server keeps (default: 5).
    #[arg(long, value_name = "NUMBER", value_parser = retention)]
    backup_retention: Option<NonZeroUsize>,
    /// Take no scheduled backups.
    #[arg(long)]
    disable_backups: bool,
    /// Copy scheduled backups to s3://BUCKET/FOLDER, with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
    #[arg(long, value_name = "URL", help_heading = "S3")]
    backup_s3: Option<String>,
    /// Server of S3 (default: AWS_ENDPOINT_URL).
    #[arg(long, value_name = "URL", help_heading = "S3")]
    s3_endpoint: Option<String>,
    /// Region of the bucket (default: AWS_REGION, or us-east-1).
    #[arg(long, value_name = "NAME", help_heading = "S3")]
    s3_region: Option<String>,
    /// CA certificates of the server, in PEM format (default: AWS_CA_BUNDLE, or this machine's).
    #[arg(long, value_name = "FILE", help_heading = "S3")]
    s3_ca: Option<PathBuf>,
    /// Name the bucket in the host of requests, not in their path.
    #[arg(long, help_heading = "S3")]
    s3_virtual_hosted: bool,
    /// How long a request of up to 8 MiB may take, and a download may stall (default: 2m).
    #[arg(long, value_name = "TIME", value_parser = duration, help_heading = "S3")]
    s3_timeout: Option<Duration>,
}

impl Backups {
    pub(crate) fn schedule(&self) -> Option<BackupSchedule> {
        let mut schedule =
            self.backup_dir.iter().fold(BackupSchedule::default(), BackupSchedule::dir);
        schedule = self.backup_interval.into_iter().fold(schedule, BackupSchedule::interval);
        schedule = self.backup_s3.iter().fold(schedule, BackupSchedule::copy_to_s3);
        let retention = self.backup_retention.map(NonZeroUsize::get);
        (!self.disable_backups)
            .then(|| retention.into_iter().fold(schedule, BackupSchedule::retention))
    }

    pub(crate) fn s3(&self) -> S3Options {
        let mut options = S3Options::default().virtual_hosted(self.s3_virtual_hosted);
        options = self.s3_endpoint.iter().fold(options, S3Options::endpoint);
        options = self.s3_region.iter().fold(options, S3Options::region);
        options = self.s3_ca.iter().fold(options, S3Options::ca_file);
        self.s3_timeout.into_iter().fold(options, S3Options::timeout)
    }
}

fn retention(text: &str) -> Result<NonZeroUsize, &'static str> {
    text.parse().map_err(|_| "expected 1 or more; --disable-backups turns backups off")
}
