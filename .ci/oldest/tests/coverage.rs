//! `.ci/checks/oldest` reads the counter of the function that only a guest calls.

use stormglass_guest as guest;

#[inline(never)]
fn in_the_guest(round: u32) -> u32 {
    round % 2
}

#[test]
fn a_guest_is_counted() {
    guest::seeds(0..1).run(|sim| {
        assert_eq!(guest::call(sim, |rounds| (0..rounds).map(in_the_guest).sum::<u32>(), 1000), 500);
    });
}
