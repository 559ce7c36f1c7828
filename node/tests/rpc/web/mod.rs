//! Tests of the block explorer's pages, explanations and appearance.

mod browser;
mod explain;
mod nginx;
mod node;
mod pages;
mod site;
