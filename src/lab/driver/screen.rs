//! Shortens the lists of a summary that has to fit one screen.

/// The first `most` lines, and a line that counts the others as `what`.
pub fn first_lines(mut lines: Vec<String>, most: usize, what: &str) -> String {
    // The count would take the place of one line anyway.
    if lines.len() > most + 1 {
        let others = lines.len() - most;
        lines.truncate(most);
        lines.push(format!("and {others} more {what}"));
    }
    lines.iter().map(|line| format!("{line}\n")).collect()
}
