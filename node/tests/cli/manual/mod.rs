//! Follows whole pages of the manual verbatim.

mod first_hour;
mod links;
mod recovery;
mod validators;
