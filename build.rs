//! The linker flags of the program and of its tests.
#![expect(clippy::disallowed_macros, reason = "cargo reads what a build script prints")]

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let on = |name: &str| std::env::var_os(name).is_some();

    // The linker of macOS has neither flag, and needs neither.
    if std::env::var_os("CARGO_CFG_TARGET_OS").is_none_or(|system| system != "linux") {
        return;
    }

    // Not every GCC asks for a build ID. Without one, the process of each run would hash the whole program.
    println!("cargo::rustc-link-arg=-Wl,--build-id");

    // madsim replaces `clock_gettime` and `getrandom` for its own world, and `rt::interpose` for every world. The linker
    // takes the first that it meets. That is ours, since a program's own crate stands before its dependencies, and
    // `interpose` has a test of it.
    if on("CARGO_FEATURE_SECOND_OPINIONS") && on("CARGO_CFG_MADSIM") {
        println!("cargo::rustc-link-arg=-Wl,--allow-multiple-definition");
    }
}
