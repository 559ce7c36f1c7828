//! Follows whole pages of the manual verbatim.

mod links;
mod recovery;
mod shop;
mod validators;
