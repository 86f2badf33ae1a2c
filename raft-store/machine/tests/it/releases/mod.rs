//! Machines whose clusters come from earlier releases of Quorate.

mod archive;
mod ledger;
mod raw;
mod rolling;
mod stored;
