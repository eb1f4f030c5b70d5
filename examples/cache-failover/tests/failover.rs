//! Three masters lose their leader under load.

#[test]
fn the_cache_survives_its_leader() {
    let report = stormglass::Test::new("tests/failover.yaml").seeds(0..3).run();
    insta::assert_snapshot!(report);
}
