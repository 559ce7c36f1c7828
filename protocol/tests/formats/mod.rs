//! Tests of encodings, hashes and signatures.

mod backends;
mod certificates;
mod decoders;
mod evidence;
mod golden_vectors;
mod groups;
mod largest_messages;
mod proofs;
mod samples;
mod signed_bytes;
mod zip215;
