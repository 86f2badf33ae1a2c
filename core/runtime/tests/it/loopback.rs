//! Builders of instances with real disks and ports.

use crate::notes::Notes;
use futures::future::try_join_all;
use quorate_runtime::seams::unused_loopback;
use quorate_runtime::{Instance, InstanceBuilder, Secret};
use std::ops::Range;
use std::path::PathBuf;
use tempfile::TempDir;

pub(crate) struct Loopback {
    dir: TempDir,
    addresses: Vec<String>,
    founders: usize,
    secret: Secret,
}

impl Loopback {
    /// Room for five instances, of which the first ones are the seeds.
    pub(crate) fn new(founders: usize) -> Self {
        let addresses = unused_loopback(5).unwrap().iter().map(ToString::to_string).collect();
        Self { dir: tempfile::tempdir().unwrap(), addresses, founders, secret: Secret::generate() }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub(crate) fn builder(&self, number: usize) -> InstanceBuilder {
        Instance::builder(self.path(&number.to_string()))
            .address(&self.addresses[number])
            .seeds(&self.addresses[..self.founders])
            .secret(self.secret.clone())
            .machine(Notes)
    }

    pub(crate) async fn start(&self, numbers: Range<usize>) -> Vec<Instance> {
        try_join_all(numbers.map(|number| self.builder(number).start())).await.unwrap()
    }
}
