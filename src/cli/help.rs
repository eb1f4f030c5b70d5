//! The list of commands in `stormglass --help`, grouped by the systems that they work on.

use clap::Command;

const GROUPS: [(&str, &[&str]); 5] = [
    (
        "Find and reproduce bugs, on any system:",
        &["run", "hunt", "enumerate", "shrink", "explain", "check", "merge", "shell", "assess"],
    ),
    ("Compose files only:", &["script"]),
    ("Write scenarios:", &["new", "list", "schema"]),
    ("The built-in cache, simulated:", &["show", "compare", "planted", "engines"]),
    ("The built-in cache, as real processes:", &["up", "serve", "mount", "fs"]),
];

/// Replaces clap's one list of commands.
pub fn with_groups(program: Command) -> Command {
    let heading = *program.get_styles().get_header();
    let literal = *program.get_styles().get_literal();

    let mut list = String::new();
    for (title, names) in GROUPS {
        list += &format!("{heading}{title}{heading:#}\n");

        for command in names.iter().filter_map(|name| program.find_subcommand(name)) {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            list += &format!("  {literal}{:<9}{literal:#} {about}\n", command.get_name());
        }
        list.push('\n');
    }

    let options = format!("{heading}Options:{heading:#}\n{{options}}");
    program
        .help_template(format!("{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{list}{options}{{after-help}}"))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn every_command_is_in_one_group() {
        let mut grouped = GROUPS.map(|(_, names)| names).concat();
        grouped.sort_unstable();

        let program = super::super::Cli::command();
        let mut all = Vec::from_iter(program.get_subcommands().map(Command::get_name));
        all.sort_unstable();
        assert_eq!(grouped, all);
    }
}
