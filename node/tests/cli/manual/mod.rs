//! Follows whole pages of the manual verbatim.

mod first_hour;
mod recovery;
mod validators;
