//! The commands that reports print.

use crate::base::visible_line;

/// Quotes a word for a POSIX shell where that is needed. What a terminal would obey is written by its bytes, `$'\033'`.
pub fn shell_word(word: &str) -> String {
    if visible_line(word) != word {
        let shown = |c: char| match c {
            '\\' | '\'' => format!("\\{c}"),
            c if visible_line(c.encode_utf8(&mut [0; 4])) == c.to_string() => c.into(),
            c => c.to_string().bytes().map(|byte| format!("\\{byte:03o}")).collect(),
        };
        return format!("$'{}'", word.chars().map(shown).collect::<String>());
    }
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '/' | '.' | '-' | '_' | ':' | '+' | '@' | '%' | ',');
    if !word.is_empty() && word.chars().all(plain) { word.into() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}
