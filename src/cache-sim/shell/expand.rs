//! Word expansion: variables, `$(…)`, field splitting and patterns.

use super::interpreter::{Host, Later, capture, list};
use super::syntax::{Piece, Word};

/// Characters, each with whether it is quoted.
pub type Field = Vec<(char, bool)>;

/// The values of a piece; only `$@` has several. Sets `status` to the exit code of a `$(…)`.
async fn values<H: Host>(host: &H, piece: &Piece, io: &H::Io, status: &mut i32) -> Vec<String> {
    match piece {
        Piece::Plain(text) | Piece::Quoted(text) => vec![text.clone()],
        Piece::Variable { name, .. } => host.state().value(name),
        Piece::Default { name, colon, word, .. } => match host.state().value(name) {
            own if own.is_empty() || *colon && own.concat().is_empty() => {
                vec![boxed_text(host, word, io, status).await]
            }
            own => own,
        },
        Piece::Output { list: commands, .. } => {
            let (mut subshell, (piped, pipe)) = (host.clone(), H::pipe(io));
            *status = list(&mut subshell, commands, &piped, true).await;
            vec![capture(host, &pipe, io, status).await.trim_end_matches('\n').to_owned()]
        }
    }
}

/// The word without splitting or patterns, as in an assignment.
pub async fn text<H: Host>(host: &H, word: &Word, io: &H::Io, status: &mut i32) -> String {
    let mut text = String::new();
    for piece in &word.pieces {
        text += &values(host, piece, io, status).await.join(" ");
    }
    text
}

fn boxed_text<'a, H: Host>(host: &'a H, word: &'a Word, io: &'a H::Io, status: &'a mut i32) -> Later<'a, String> {
    Box::pin(text(host, word, io, status))
}

async fn fields<H: Host>(host: &H, word: &Word, io: &H::Io) -> Vec<Field> {
    let (mut all, mut current) = (Vec::new(), None::<Field>);
    for piece in &word.pieces {
        let values = values(host, piece, io, &mut 0).await;
        let (values, quoted) = match piece {
            Piece::Plain(_) => (values, false),
            Piece::Quoted(_) => (values, true),
            Piece::Variable { name, quoted: true } if name == "@" => (values, true),
            Piece::Variable { quoted, .. } | Piece::Default { quoted, .. } | Piece::Output { quoted, .. } => {
                (vec![values.join(" ")], *quoted)
            }
        };
        for (i, value) in values.iter().enumerate() {
            if i > 0 {
                all.extend(current.take());
            }
            if quoted {
                current.get_or_insert_default();
            }
            for c in value.chars() {
                match c {
                    ' ' | '\t' | '\n' if !quoted => all.extend(current.take()),
                    c => current.get_or_insert_default().push((c, quoted)),
                }
            }
        }
    }
    all.extend(current);
    all
}

/// The arguments that the words become.
pub async fn words<H: Host>(host: &H, words: &[Word], io: &H::Io) -> Vec<String> {
    let mut arguments = Vec::new();
    for word in words {
        for field in fields(host, word, io).await {
            let paths = host.glob(&field).await;
            // A pattern that matches nothing stays as it is.
            if paths.is_empty() {
                arguments.push(field.iter().map(|(c, _)| c).collect());
            }
            arguments.extend(paths);
        }
    }
    arguments
}
