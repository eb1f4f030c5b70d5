//! The empty file that tells a store from the bare mount point of its disk, and from a copy of it.
//!
//! A marker's modification time equals its change time. A copy that keeps modification times makes the two differ, until a leader has
//! compared its files with the copy and stamped the marker again.

use std::io;

use super::Root;
use super::names::is;
use crate::master::state::PERSISTENCE_DIR;
use crate::rt::fs::OpenOptions;
use crate::rt::fs::unix::{self, Type};

impl Root {
    fn marker_path(&self) -> Option<String> {
        self.marker.as_ref().map(|marker| format!("{}/{PERSISTENCE_DIR}/{marker}", self.path))
    }

    pub async fn is_present(&self) -> bool {
        match self.marker_path() {
            Some(marker) => unix::status(&marker).await.is_ok(),
            None => is(unix::status(&self.path).await, Type::Dir),
        }
    }

    pub async fn is_new_copy(&self) -> bool {
        let Some(marker) = self.marker_path() else { return false };
        unix::status(&marker).await.is_ok_and(|found| found.modified != found.changed)
    }

    pub async fn accept_copy(&self) -> io::Result<()> {
        match self.marker_path() {
            // `ftruncate` sets both times to the same instant.
            Some(marker) if self.is_new_copy().await => {
                OpenOptions::new().write(true).open(&marker).await?.set_len(0).await
            }
            _ => Ok(()),
        }
    }
}
