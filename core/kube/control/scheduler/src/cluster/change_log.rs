//! A log of changed nodes, from which readers see what has changed since their last look.

/// What has changed about a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeChange {
    /// Its pods, and with them its free resources.
    Pods,
    /// Its labels, taints or anything else of the node itself.
    Node,
}

/// The changes of nodes in order, numbered. Old ones are dropped.
#[derive(Debug, Default)]
pub(crate) struct ChangeLog {
    /// The number of the first change that is kept.
    first: u64,
    changes: Vec<(usize, NodeChange)>,
}

impl ChangeLog {
    /// The number that the next change gets.
    pub(crate) fn next(&self) -> u64 {
        self.first + self.changes.len() as u64
    }

    /// The changes from a number on; `None` if some of them were dropped, so that everything may
    /// have changed.
    pub(crate) fn since(&self, number: u64) -> Option<&[(usize, NodeChange)]> {
        let at = usize::try_from(number.checked_sub(self.first)?).ok()?;
        self.changes.get(at..)
    }

    /// Adds a change. When the log holds more than a few changes per node, the older half is
    /// dropped: a reader that has missed that many has to look at all nodes anyway.
    pub(super) fn add(&mut self, position: usize, change: NodeChange, nodes: usize) {
        if self.changes.len() > 4 * nodes + 1024 {
            let older = self.changes.len() / 2;
            self.changes.drain(..older);
            self.first += older as u64;
        }
        self.changes.push((position, change));
    }

    /// Drops all changes, because everything may have changed, for example the positions of nodes.
    pub(super) fn forget(&mut self) {
        self.first = self.next() + 1;
        self.changes.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_gets_missed_changes_or_must_resync() {
        let mut log = ChangeLog::default();
        let start = log.next();
        log.add(3, NodeChange::Pods, 8);
        let later = log.next();
        log.add(5, NodeChange::Node, 8);
        let missed = |log: &ChangeLog, from| log.since(from).map(<[_]>::to_vec);
        assert_eq!(missed(&log, start), Some(vec![(3, NodeChange::Pods), (5, NodeChange::Node)]));
        assert_eq!(missed(&log, later), Some(vec![(5, NodeChange::Node)]));
        assert_eq!(missed(&log, log.next()), Some(Vec::new()));
        log.forget();
        assert_eq!(missed(&log, later), None);
        assert_eq!(missed(&log, log.next()), Some(Vec::new()));
    }

    #[test]
    fn only_old_changes_are_forgotten_when_there_are_very_many() {
        let mut log = ChangeLog::default();
        let start = log.next();
        for number in 0..100_000 {
            let recent = log.next();
            log.add(number % 8, NodeChange::Pods, 8);
            assert_eq!(log.since(recent), Some(&[(number % 8, NodeChange::Pods)][..]));
        }
        assert_eq!(log.since(start), None);
        assert!(log.changes.len() < 2000, "{} changes are kept", log.changes.len());
    }
}
