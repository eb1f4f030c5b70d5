//! The under-stores of a real process.

use std::fs;
use std::os::unix::fs::symlink;

use stormglass::stack::ufs::{UfsError, UnderStore};
use stormglass::stack::wire::{MountInfo, MountOptions};
use stormglass_serve::stores::AllStores;

fn run<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(work)
}

#[test]
fn nothing_outside_the_mounts_is_changed_or_fetched() {
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name);
    let url = |name: &str| format!("file://{}", at(name).display());
    for file in ["store/v2", "outside/file"] {
        fs::create_dir(at(file).parent().unwrap()).unwrap();
        fs::write(at(file), "kept").unwrap();
    }
    symlink("v2", at("store/latest")).unwrap();
    symlink("../outside", at("store/linked")).unwrap();
    let stores = AllStores::default();
    stores.learn(&[MountInfo {
        path: "/".into(),
        url: url("store"),
        read_only: false,
        options: MountOptions::default(),
    }]);
    run(stores.copy(&url("store/latest"), &url("store/v2"), false)).unwrap();
    let unmounted = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    for refused in [
        run(stores.delete(&url("store/linked/file"), false)),
        run(stores.delete(&url("store/linked"), true)),
        run(stores.copy(&url("store/v2"), &url("store/linked/file"), false)),
        run(stores.read(&url("outside/file"), "", 0, 1)).map(drop),
        run(stores.read(&format!("http://{}/file", unmounted.local_addr().unwrap()), "", 0, 1)).map(drop),
    ] {
        assert!(matches!(refused, Err(UfsError::Refused { .. })), "{refused:?}");
    }
    for file in ["store/v2", "outside/file"] {
        assert_eq!(fs::read(at(file)).unwrap(), b"kept");
    }
}
