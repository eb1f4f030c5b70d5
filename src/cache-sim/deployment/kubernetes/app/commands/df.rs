//! `df`: the size of each file system of a container. A dead FUSE mount shows as an error.
//!
//! Differs: the sources are `overlay`, `disk` and `fuse`, and only the root and the pod's volumes are listed.

use stormglass_kube::csi::mount::is_within;

use super::Program;
use super::du::human;
use crate::deployment::kubernetes::app::tree::Space;

type Row = [String; 6];

/// `df [-hkP] [path…]`.
pub async fn df(own: &mut Program<'_>, args: &[String]) {
    let Some(args) = own.args(args, "hkP").await else { return };
    let points = own.shell.tree.mount_points();
    let operands = if args.operands.is_empty() { &points } else { &args.operands };
    let is_human = args.has('h');

    let (size, available) = if is_human { ("Size", "Avail") } else { ("1K-blocks", "Available") };
    let mut rows = vec![["Filesystem", size, "Used", available, "Use%", "Mounted on"].map(String::from)];

    for operand in operands {
        let path = own.shell.path(operand);
        let holding = points.iter().filter(|point| is_within(&path, point));
        let point = holding.max_by_key(|point| point.len()).map_or("/", String::as_str);

        let space = match own.shell.tree.stat(&path).await {
            Ok(_) => own.shell.tree.space(point).await,
            Err(errno) => Err(errno),
        };
        match space {
            Ok(space) => rows.push(row(space, point, is_human)),
            Err(errno) => own.refused(operand, errno).await,
        }
    }

    if rows.len() > 1 {
        own.print(&table(&rows)).await;
    }
}

fn row(space: Space, point: &str, is_human: bool) -> Row {
    let shown = |bytes: u64| if is_human { human(bytes) } else { bytes.div_ceil(1024).to_string() };
    let used = space.total.saturating_sub(space.available);
    let share = match space.total {
        0 => "-".to_owned(),
        total => format!("{}%", (u128::from(used) * 100).div_ceil(total.into())),
    };

    [space.source.into(), shown(space.total), shown(used), shown(space.available), share, point.into()]
}

/// With the smallest column widths of coreutils.
fn table(rows: &[Row]) -> String {
    let width = |column: usize, least: usize| rows.iter().map(|row| row[column].len()).fold(least, usize::max);

    let mut text = String::new();
    for row in rows {
        text += &format!("{:<14}", row[0]);
        for (column, least) in [(1, 5), (2, 5), (3, 5), (4, 4)] {
            text += &format!(" {:>1$}", row[column], width(column, least));
        }
        text += &format!(" {}\n", row[5]);
    }
    text
}
