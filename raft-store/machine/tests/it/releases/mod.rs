//! A machine whose cluster comes from release 0.3.0 of Quorate, where every member ran each command.

mod rolling;
mod stored;
