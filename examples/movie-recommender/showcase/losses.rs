//! Steps that kill a node and the leader while users rate films.

use crate::pods::{node, ready};
use crate::raters::Raters;
use crate::report::Failure;
use crate::stage::{Stage, TIMEOUT, is_whole};

/// Number of ratings between two checks.
const RATINGS_PER_CHECK: usize = 50;

impl Stage {
    async fn more_ratings(&self, raters: &Raters) -> Result<(), Failure> {
        let before = raters.acknowledged();
        let more = async || (raters.acknowledged() >= before + RATINGS_PER_CHECK).then_some(());
        self.observe("people to rate", more).await
    }

    pub(crate) async fn begin_to_rate(&self) -> Result<Raters, Failure> {
        let raters = Raters::start(&self.address("ingestion")?);
        self.more_ratings(&raters).await?;
        Ok(raters)
    }

    /// Kills a node that runs a pod for ingestion.
    pub(crate) async fn lose_node(&self, raters: &Raters) -> Result<String, Failure> {
        let takers = ready(&self.cluster.snapshot(), "ingestion");
        let lost = takers.iter().find_map(node).ok_or("nobody takes ratings")?.to_owned();
        self.cluster.kill_node(&lost).await?;
        self.more_ratings(raters).await?;
        let moved = |snapshot: &_| is_whole(snapshot, &lost).then_some(());
        self.until("pods on other nodes", TIMEOUT, moved).await?;
        self.more_ratings(raters).await?;
        let checked = raters.check(&self.viewers).await?;
        self.cluster.restart_node(&lost).await?;
        Ok(format!("{lost} is gone, its pods run elsewhere; {checked}"))
    }

    /// Kills the leader of the store.
    pub(crate) async fn lose_leader(&self, raters: &Raters) -> Result<String, Failure> {
        let leader = self.cluster.leader().ok_or("nobody leads")?;
        self.cluster.kill_member(leader).await?;
        self.more_ratings(raters).await?;
        let checked = raters.check(&self.viewers).await?;
        self.cluster.restart_member(leader).await?;
        Ok(format!("member {leader} is gone, another one leads; {checked}"))
    }
}
