//! Stands in for linked guests on platforms where they cannot run.

use std::rc::Rc;

use stormglass_kernel::linux::Kernel;

use crate::{End, Guest};

pub fn install(_: bool) -> Result<(), String> {
    Err("guests need Linux 5.11 or later on x86-64, and a dynamically linked glibc".into())
}

pub fn visit(work: &mut dyn FnMut()) {
    work();
}

pub fn report_mistake(_: &str) {}

pub async fn run(_: Rc<Kernel>, _: Guest, _: Box<dyn FnOnce() -> u8>) -> End {
    unreachable!("`install` has refused")
}
