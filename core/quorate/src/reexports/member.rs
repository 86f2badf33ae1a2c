//! One [`Member`] of the replicated store, for programs that need the store without a cluster.

#[doc(inline)]
pub use quorate_member::{
    Alarm, AlarmKind, AuthTables, Authorized, Charge, ClusterMember, Durations, Error, Evaluation,
    Executed, Follower, HashKv, Histogram, History, Integrity, LOG_DIRECTIVES, LeaderMachine,
    LeaderView, Loss, Machine, MachineEffects, MachineError, MachineView, Member, MemberOptions,
    MemberStore, MembershipError, Metrics, Operations, PeerSockets, Quota, ReadBudget, Requests,
    Retention, Role, SalvageOptions, SalvageReport, Salvaged, SnapshotTraffic, StoredLease, Timing,
    WatchSet, WhenFull, force_new_cluster, net, owner, salvage,
};
