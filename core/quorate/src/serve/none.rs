//! Without the feature `server` a cluster has no API server, and no options for one.

use crate::{Cluster, Error};
use quorate_resources::Admission;
use quorate_seams::Seams;
use std::path::PathBuf;
use std::sync::Arc;

#[derive(Clone, Debug, Default)]
pub(crate) struct Serving {}

pub(crate) struct Entrance;

pub(crate) struct Served;

impl Serving {
    pub(crate) fn admission(&self) -> Vec<Arc<dyn Admission>> {
        Vec::new()
    }

    pub(crate) async fn open(
        self,
        _: Option<PathBuf>,
        _: bool,
        _: &Seams,
    ) -> Result<Option<Entrance>, Error> {
        Ok(Some(Entrance))
    }
}

impl Entrance {
    pub(crate) async fn serve(self, mut cluster: Cluster) -> Result<Cluster, Error> {
        cluster.served = Some(Served);
        Ok(cluster)
    }
}

impl Served {
    pub(crate) async fn stop(self) {}
}
