//! The program. It is the library's `main`, so that a test can call it too.

fn main() -> Result<(), registry::Error> {
    registry::main()
}
