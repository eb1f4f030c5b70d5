//! Which files make `fs unmount` ask for `-f`.

use stormglass_cache_peers::s3::S3Faults;
use stormglass_cache_peers::web::Ratio;
use stormglass_lab::rt::time::Duration;

use super::{Jindo, put};

#[test]
fn a_pending_file_whose_worker_is_long_away_may_be_in_the_cache_alone() {
    let mut jindo = Jindo::writing(15, 64 << 20, "ASYNC_THROUGH");
    let cache_only = |jindo: &Jindo| jindo.fuse(|fuse| async move { fuse.client().cache_only("/").await.unwrap() });

    jindo.store.set_faults(S3Faults { throttle: Ratio { num: 1, den: 1 }, ..S3Faults::default() });
    jindo.fuse(|fuse| async move { put(&fuse, "new", 1000).await.unwrap() });
    assert_eq!(cache_only(&jindo), None, "an unmount waits for its upload");

    jindo.lab.world.kill(jindo.worker_process.take().unwrap());
    jindo.restart_master(|_| ());
    jindo.until_it_serves();
    jindo.run_for(Duration::from_secs(400));
    assert_eq!(cache_only(&jindo), Some((1, "/new".into())));
}
