//! Sets `cfg(unoptimized)`, so that a slow `timed` can say so. Only build scripts learn the level of optimization,
//! and the usual sign, `debug_assertions`, is off in all profiles.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(unoptimized)");
    if std::env::var("OPT_LEVEL").is_ok_and(|level| level == "0") {
        println!("cargo::rustc-cfg=unoptimized");
    }
}
