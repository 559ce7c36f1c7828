//! Everyday accidents that must not halt the network for good.

use super::dates::DateShift;
use super::drills::blocks;
use super::fleet::Fleet;
use crate::failure::Failure;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Size of the wrong date, in seconds.
const YEAR_SECONDS: i64 = 365 * 86_400;
/// Duration of the wrong date, unless two blocks take longer.
const WRONG_DATE: Duration = Duration::from_secs(2);

/// Stops the validators `victims` together, and starts them with an empty data directory, as with
/// an unmounted disk. With `is_remounted` they then start again with the old one.
pub(super) async fn lost_data(fleet: &mut Fleet, victims: &[usize], is_remounted: bool) -> Result<(), Failure> {
    let data = |node: &Path| node.join("data");
    let unmounted = |node: &Path| node.join("data.unmounted");
    let rename = |from: PathBuf, to: PathBuf| {
        let removed = if to.exists() { std::fs::remove_dir_all(&to) } else { Ok(()) };
        removed.and_then(|()| std::fs::rename(&from, &to)).map_err(Failure::io("move", &from))
    };
    fleet.restart_together(victims, |node| rename(data(node), unmounted(node))).await?;
    if is_remounted {
        fleet.restart_together(victims, |node| rename(unmounted(node), data(node))).await?;
    }
    blocks(fleet, "a block after validators had lost their data").await
}

/// Sets the date of all `nodes` a year ahead and corrects it: first while they run, then at a start.
pub(super) async fn future_date(fleet: &mut Fleet, nodes: usize, block_time: Duration) -> Result<(), Failure> {
    let shift = DateShift::build().await?;
    shift.set(0)?;
    for at_start in [false, true] {
        if at_start {
            shift.set(YEAR_SECONDS)?;
        }
        for node in 0..nodes {
            fleet.restart(node, |command| shift.apply(command)).await?;
        }
        if !at_start {
            blocks(fleet, "a block before the date is set").await?;
            shift.set(YEAR_SECONDS)?;
        }
        tokio::time::sleep(WRONG_DATE.max(2 * block_time)).await;
        shift.set(0)?;
        blocks(fleet, "a block after the date had been a year ahead").await?;
    }
    Ok(())
}
