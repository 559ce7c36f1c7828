//! A newcomer's way: fetching the genesis file, the first start, and the steps to a bond.
#![cfg(unix)]

mod fetching;
mod first_starts;
mod name_servers;
mod seed_lists;
mod steps;
mod stranger;
