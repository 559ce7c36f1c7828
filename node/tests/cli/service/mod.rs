//! A node as a system service. `node/debian/test` runs one under systemd itself.
#![cfg(target_os = "linux")]

mod addresses;
mod advice;
mod check;
mod journal;
