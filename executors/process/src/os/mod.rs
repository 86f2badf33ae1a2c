//! Small interfaces to the operating system, which know nothing of pods.

pub(crate) mod accounts;
pub(crate) mod context;
pub(crate) mod scm_rights;
pub(crate) mod seqpacket;
pub(crate) mod systemd;
pub(crate) mod terminal;
pub(crate) mod usage;
