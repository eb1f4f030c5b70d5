//! A restarted master waits for its workers before it trusts its journal or gives up their blocks.

use super::*;

const ALWAYS: Ratio = Ratio { num: 1, den: 1 };

impl Jindo {
    /// Runs until the master has taken office, and still waits for a worker.
    fn until_it_waits(&self) {
        for _ in 0..5_000 {
            if self.observer.facts().safe_mode {
                break;
            }
            self.run_for(Duration::from_millis(1));
        }

        let facts = self.observer.facts();
        assert!(facts.safe_mode && facts.serving.is_none() && !facts.outdated, "{facts:?}");
    }

    fn freeze_master(&self, span: Duration) {
        let master = self.running.unwrap();

        self.lab.world.freeze(master);
        self.run_for(span);
        self.lab.world.thaw(master);
    }
}

#[test]
fn a_frozen_master_does_not_serve_an_old_journal() {
    let jindo = rolled_back(5);
    jindo.until_it_waits();

    jindo.freeze_master(Duration::from_secs(7));
    jindo.run_for(Duration::from_secs(10));

    assert!(jindo.observer.facts().outdated);
    assert!(!jindo.observer.take_served_outdated());
}

#[test]
fn the_wait_for_a_worker_starts_again_after_a_freeze() {
    let jindo = rolled_back(5);
    jindo.lab.world.power_loss(jindo.worker);
    jindo.until_it_waits();

    jindo.run_for(Duration::from_secs(3));
    jindo.freeze_master(Duration::from_secs(6));

    let seconds = jindo.until_it_serves();
    assert!((5.0..5.5).contains(&seconds), "{seconds}");
}

#[test]
fn an_old_journal_does_not_upload_a_deleted_file() {
    let mut jindo = Jindo::writing(15, 64 << 20, "ASYNC_THROUGH");
    jindo.store.set_faults(S3Faults { throttle: ALWAYS, ..S3Faults::default() });
    jindo.fuse(|fuse| async move { put(&fuse, "empty", 0).await.unwrap() });
    let old = jindo.lab.disks.snapshot(jindo.disk).unwrap();

    jindo.store.set_faults(S3Faults::default());
    jindo.fuse(|fuse| async move { fuse.unlink(NodeId::ROOT, "empty").await.unwrap() });
    jindo.run_for(Duration::from_secs(5));

    jindo.restart_master(|jindo| jindo.lab.disks.restore(jindo.disk, &old).unwrap());
    jindo.run_for(Duration::from_secs(30));

    assert!(jindo.observer.facts().outdated);
    assert_eq!(jindo.object("d/empty", "empty"), None);
}

#[test]
fn frozen_time_does_not_count_until_a_block_is_given_up() {
    let mut jindo = Jindo::new(16);
    jindo.run_for(Duration::from_secs(15));

    let store = jindo.store.clone();
    jindo.fuse(|fuse| async move {
        let Change::Mount { url, options, .. } = writable("ASYNC_THROUGH") else { unreachable!("a mount") };
        let mount = Change::Mount { path: "/m".into(), url, read_only: false, options };
        fuse.client().change(mount, fuse.client().deadline()).await.answer().unwrap();

        let (_, open) = fuse.create(fuse.node("/m").unwrap(), "pending").await.unwrap();
        fuse.write(open.handle, 0, b"only on the worker").await.unwrap();
        store.set_faults(S3Faults { throttle: ALWAYS, ..S3Faults::default() });
        fuse.flush(open.handle).await.unwrap();
    });

    jindo.lab.world.power_loss(jindo.worker);
    jindo.restart_master(|_| ());
    jindo.until_it_waits();

    // An unmount drops the files whose blocks are given up.
    let unmount = || {
        jindo.fuse(|fuse| async move {
            fuse.client()
                .change(Change::Unmount { path: "/m".into() }, fuse.client().deadline())
                .await
                .answer()
                .map(drop)
        })
    };

    jindo.freeze_master(Duration::from_secs(400));
    let refusal = unmount().unwrap_err().to_string();
    assert!(refusal.contains("not in the under-store yet"), "{refusal}");

    jindo.run_for(Duration::from_secs(400));
    assert_eq!(unmount(), Ok(()));
}
