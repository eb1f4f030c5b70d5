//! The instructions that a probe has stepped through. A probe begins wherever a timer interrupts, so no result depends on the first
//! instruction. Signal handlers call these functions, so none allocates.

use super::code::{self, Jump};
use super::heap;
use super::hints::Loop;

/// An instruction pointer and a stack pointer.
pub(super) type Point = [i64; 2];

/// A path is periodic if it has so many equal rounds.
const ROUNDS: usize = 3;

/// The sum of this over the points of a round identifies the round, in whatever order they come.
pub(super) const fn fingerprint([instruction, stack]: Point) -> u64 {
    let mixed = (instruction ^ stack.rotate_left(32)).cast_unsigned().wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mixed ^ mixed >> 29
}

/// The length of a round, if the path only repeats it.
pub(super) fn period(points: &[Point]) -> Option<usize> {
    (1..=points.len() / ROUNDS).find(|period| points[*period..] == points[..points.len() - period])
}

/// The jump that closes the path's main loop: of the backward jumps that it takes most often, the one in the outermost frame.
/// It overwrites the points.
pub(super) fn backward_jump(points: &mut [Point]) -> Option<(Point, Loop)> {
    let mut count = 0;
    for index in 1..points.len() {
        let from = points[index - 1];
        if points[index][0] <= from[0] && is_jump(from[0] as usize) {
            points[count] = from;
            count += 1;
        }
    }
    let jumps = &mut points[..count];
    jumps.sort_unstable();

    // The ends of the path cut rounds short, so equal frequencies give counts that differ a little.
    let most = jumps.chunk_by(PartialEq::eq).map(<[Point]>::len).max()?;
    let frequent = jumps.chunk_by(PartialEq::eq).filter(|same| 5 * same.len() >= 3 * most);
    let jump = frequent.map(|same| same[0]).max_by_key(|[instruction, stack]| (*stack, *instruction))?;
    Some((jump, Loop::try_from(jump[0] as usize - code::base()).ok()?))
}

fn is_jump(address: usize) -> bool {
    // SAFETY: the program's code is readable, and this instruction has run.
    heap::is_own_code(address) && Jump::decode(|at| unsafe { *((address + at) as *const u8) }).is_some()
}
