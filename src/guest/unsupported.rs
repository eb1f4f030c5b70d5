//! Stands in for the kernel on platforms where guests cannot run.

use std::rc::Rc;

use stormglass_lab::Sim;

use crate::{Exit, Guest};

pub enum Kernel {}

impl Kernel {
    pub fn of(_: &Sim) -> Result<Rc<Self>, String> {
        Err("guests need Linux 5.11 or later on x86-64, and a dynamically linked glibc".into())
    }

    pub fn output(&self, _: &str) -> String {
        match *self {}
    }
}

pub fn visit(work: &mut dyn FnMut()) {
    work();
}

pub async fn run(kernel: Rc<Kernel>, _: Guest, _: Box<dyn FnOnce() -> u8>) -> Exit {
    match *kernel {}
}
