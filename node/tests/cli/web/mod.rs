//! The pages and the public endpoint, in a real browser and behind nginx.

mod browser;
mod nginx;
