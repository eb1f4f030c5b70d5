//! The values that follow the name of a credential in one line of a file, of a script or of a connection string.
//!
//! Formats disagree on where a value ends, and a line does not tell its format. So each possible end gives a value.
//! The values keep their escapes, which `encodings` decodes.

use stormglass_lab::__private::may_name_credential;

use super::plain_values::{is_address, is_path, is_word};

const QUOTES: [char; 2] = ['"', '\''];

pub fn is_in_name(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || "_-.".contains(letter)
}

/// Whether a setting is a credential. A name such as `sort_key` or `auth` says little, so its value must look generated.
pub fn is_secret_setting(name: &str, value: &str) -> bool {
    const CLEAR_ENDS: &str = "password passwd passphrase pwd pw secret token credentials masterauth primaryauth apikey secretkey \
        accesskey privatekey masterkey encryptionkey licensekey";

    let joined = name.to_lowercase().replace(['_', '-', '.'], "");
    let is_location = is_path(value) || value.contains(':') && is_address(value, true);

    if joined == "pwd" {
        // A shell has its directory there, and ODBC its password.
        !value.starts_with(['/', '`'])
    } else if joined.starts_with("existing") || !may_name_credential(name) {
        false
    } else if joined.ends_with("pass") {
        // nginx has `proxy_pass` and its like.
        !(name.ends_with("_pass") && is_location)
    } else if joined.ends_with("key") && joined != "key" || joined.ends_with("auth") {
        CLEAR_ENDS.split(' ').any(|end| joined.ends_with(end)) && !is_location || !is_word(&value.replace('/', "."))
    } else {
        CLEAR_ENDS.split(' ').any(|end| joined.ends_with(end))
    }
}

/// The text up to its closing quote. A doubled quote does not close it, and nor does one after a backslash if those escape.
pub fn quoted(text: &str, quote: char, do_backslashes_escape: bool) -> Option<&str> {
    let mut characters = text.char_indices().peekable();

    while let Some((at, character)) = characters.next() {
        if character == '\\' && do_backslashes_escape {
            characters.next();
        } else if character == quote && characters.next_if(|(_, next)| *next == quote).is_none() {
            return Some(&text[..at]);
        }
    }
    None
}

/// The first word of a text as a shell reads it, which joins its quoted parts.
fn shell_word(text: &str) -> Option<String> {
    shlex::Shlex::new(text).next()
}

/// `written` begins with a quote, and `inner` follows that.
fn quoted_values(written: &str, inner: &str, quote: char) -> Vec<String> {
    let mut values = Vec::new();
    for do_backslashes_escape in [true, false] {
        values.extend(quoted(inner, quote, do_backslashes_escape).map(String::from));
    }

    let Some(shortest) = values.last() else { return vec![inner.into()] };
    let goes_on =
        inner[shortest.len() + 1..].starts_with(|next: char| "\\\"'".contains(next) || next.is_alphanumeric());
    if goes_on {
        values.extend(shell_word(written).map(|word| word.trim_end_matches(';').to_owned()));
    }
    values
}

/// The text before the next `name=` of a connection string or a query, for each separator that such a string can have.
fn before_next_setting(written: &str) -> Vec<&str> {
    let mut values = Vec::new();

    for separator in [';', '&', ' ', ','] {
        let is_setting = |after: &str| {
            let name = after.split_once('=').map_or("", |(name, _)| name.trim());
            // ADO.NET has names such as `User Id`.
            !name.is_empty() && name.chars().all(|letter| is_in_name(letter) || letter == ' ' && separator == ';')
        };
        let end = written.match_indices(separator).map(|(at, _)| at).find(|at| is_setting(&written[at + 1..]));
        values.extend(end.map(|end| &written[..end]));
    }
    values
}

/// What comes before a value in its line.
struct Lead<'l> {
    /// The text before the name.
    before: &'l str,
    /// The text between the name and the value.
    separator: &'l str,
}

fn unquoted_values(written: &str, Lead { before, separator }: &Lead<'_>) -> Vec<String> {
    let is_first = before.is_empty();
    let is_assignment = separator.contains(['=', ':']);
    let first_word = written.split(' ').next().unwrap_or_default();

    let mut values = Vec::new();
    if *separator == ">" {
        values.extend(written.split('<').next());
    } else if is_first && is_assignment {
        // The value of a whole line may have spaces.
        for comment in [" #", " ;"] {
            values.extend(written.split_once(comment).map(|(value, _)| value.trim_end()));
        }
        if !written.contains(" #") {
            values.push(written);
        }
    } else if is_assignment || is_first && (!written.contains(' ') || written.contains(" #")) {
        // Within a sentence, the next word is no value.
        values.push(first_word);
    }

    let mut joined = None;
    if *separator == "=" {
        let is_in_connection_string = is_first || before.trim_end().ends_with(';');
        values.extend(before_next_setting(if is_in_connection_string { written } else { first_word }));
        if is_in_connection_string {
            values.extend(written.split(';').next().filter(|_| !is_first));
        }

        // ODBC has braces around a value. Without another setting beside it, that is the placeholder of a template.
        if before.trim_end().ends_with(';') || written.contains("};") {
            values.extend(written.strip_prefix('{').and_then(|inner| quoted(inner, '}', false)));
        }

        // In a shell, a command may follow the assignment.
        if first_word.contains(['\\', '"', '\'']) {
            joined = shell_word(written);
        } else {
            values.push(first_word);
        }
    }

    // The line around the value may end right after it.
    let mut values = Vec::from_iter(values.into_iter().map(|value| value.trim_end_matches([';', ',', '}']).to_owned()));
    if is_assignment && before.contains(QUOTES) && first_word.contains(QUOTES) {
        values.extend(first_word.split(QUOTES).next().map(String::from));
    }
    values.extend(joined);
    values
}

/// In source code, a value without quotes is an expression, unless it is a part of a text such as a connection string.
fn is_literal_in_code(written: &str, Lead { before, separator }: &Lead<'_>) -> bool {
    let quote = if before.contains('"') { '"' } else { '\'' };
    let is_in_text = before.matches(quote).count() % 2 == 1;

    *separator == "=" && is_in_text && !written.starts_with(['{', '%', '$', '#'])
}

pub fn find(line: &str, is_code: bool) -> Vec<String> {
    let mut found = Vec::new();
    let mut rest = line;

    while let Some(start) = rest.find(is_in_name) {
        let before = &line[..line.len() - rest.len() + start];
        let end = rest[start..].find(|letter| !is_in_name(letter)).map_or(rest.len(), |len| start + len);
        let name = &rest[start..end];
        rest = &rest[end..];

        // SQL has `IDENTIFIED BY 'password'`.
        let is_sql = name.eq_ignore_ascii_case("by") && line.to_lowercase().contains("identified");
        let is_odbc = name.eq_ignore_ascii_case("pwd") && rest.starts_with('=');
        if !is_sql && !is_odbc && !may_name_credential(name) {
            continue;
        }

        let after = if before.ends_with(QUOTES) { rest.trim_start_matches(QUOTES) } else { rest };
        let written = after.trim_start_matches([' ', '\t', '=', ':', '>', ',', ']']);
        let separator = &after[..after.len() - written.len()];

        // XML has an attribute for the value, and Bash has `$'...'` for a value with escapes.
        let written = written.strip_prefix("value=").unwrap_or(written);
        let written = written.strip_prefix('$').filter(|rest| rest.starts_with('\'')).unwrap_or(written);

        let lead = Lead { before, separator };
        let is_expression = is_code && !is_literal_in_code(written, &lead);
        let values = match written.chars().next().filter(|first| QUOTES.contains(first)) {
            // This is the apostrophe of a word.
            Some('\'') if separator.is_empty() && written.starts_with("'s ") => Vec::new(),
            Some(quote) => quoted_values(written, &written[1..], quote),
            None if is_expression || is_sql || separator.is_empty() => Vec::new(),
            None => unquoted_values(written, &lead),
        };
        found.extend(values.into_iter().filter(|value| is_sql || is_secret_setting(name, value)));
    }
    found
}

/// The passwords in one argument of a command, if it has several settings of the form `name=value`.
pub fn in_connection_string(argument: &str) -> Vec<String> {
    let is_password = |name: &str| argument.to_lowercase().contains(name);

    if argument.matches('=').count() > 1 && (is_password("password=") || is_password("pwd=")) {
        argument.lines().flat_map(|line| find(line.trim(), false)).collect()
    } else {
        Vec::new()
    }
}
