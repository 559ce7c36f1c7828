//! Tests of the block explorer's pages and explanations.

mod explain;
mod node;
mod pages;
mod site;
mod stake;
