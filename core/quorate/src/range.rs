//! Where the loopback addresses of a cluster come from: see [`HeldRange`].

use crate::Error;
use quorate_embedded::{Identity, Layout};
use quorate_network::{ClusterRange, HeldRange, RangeClaim};
use quorate_resources::Objects;
use quorate_seams::Seams;

/// The source of a cluster's range.
#[derive(Debug)]
pub(crate) enum RangeSource {
    /// The range belongs to this process, and is released when it ends.
    Process,
    /// The range is recorded in a data directory with all members.
    Directory(Layout, Identity, HeldRange),
    /// The members agree on a range. This is the data directory of this process's member.
    Agreement(Layout),
}

impl RangeSource {
    /// Claims the range of a data directory. A new directory gets the id of a new cluster.
    pub(crate) async fn directory(
        layout: &Layout,
        members: u64,
        seams: &Seams,
    ) -> Result<(Self, Identity), Error> {
        let before = layout.read(seams, members)?;
        layout.check_not_in_use(&*seams.clock).await?;
        layout.prepare(seams)?;
        let wanted = before.as_ref().map(|identity| ClusterRange::new(identity.range()));
        let held = HeldRange::claim(&seams.clock, layout.file(), wanted).await?;
        let identity = match before.clone() {
            Some(identity) => identity.moved_to(held.get().octet()),
            None => Identity::new(seams, members, held.get().octet()),
        };
        if before.as_ref() != Some(&identity) {
            layout.write(seams, &identity)?;
        }
        Ok((Self::Directory(layout.clone(), identity.clone(), held), identity))
    }

    /// Settles the range before anything in this process uses addresses. `prepare` returns the objects of a cluster
    /// with a range, once its namespaces exist.
    pub(crate) async fn settle<F: Future<Output = Result<Objects, Error>>>(
        self,
        store: &quorate_store::SharedStore,
        seams: &Seams,
        prepare: impl FnOnce(ClusterRange) -> F,
    ) -> Result<(HeldRange, Objects), Error> {
        match self {
            Self::Process => {
                let held = HeldRange::from(RangeClaim::any()?);
                let objects = prepare(held.get()).await?;
                Ok((held, objects))
            }
            Self::Directory(layout, identity, held) => {
                let objects = prepare(held.get()).await?;
                held.settle(&objects, &identity.former_ranges(), layout.file()).await?;
                if identity.settled() != identity {
                    layout.write(seams, &identity.settled())?;
                }
                Ok((held, objects))
            }
            Self::Agreement(layout) => {
                let former = layout.former(seams)?.map(|it| ClusterRange::new(it.range()));
                let mut held = HeldRange::agreed::<Error>(store, former).await?;
                let objects = prepare(held.get()).await?;
                held.share::<Error>(&objects, layout.only_member()).await?;
                Ok((held, objects))
            }
        }
    }
}
