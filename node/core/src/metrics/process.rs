//! Process and file metrics, under their standard Prometheus names.

use super::families::{Families, Family};
use crate::platform::free_bytes;
use crate::store::{ChainReader, SyncTimes, fullest_disk};
use crate::view::DiskRead;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Unit;
use std::fmt::Error;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use sysinfo::{Pid, Process, ProcessRefreshKind, ProcessesToUpdate, System};
use timecoin_protocol::engine::Time;

/// CPU, memory and open files of the process.
#[derive(Debug)]
pub struct ProcessFigures {
    started_at: Time,
}

impl ProcessFigures {
    /// Creates the collector for a process that started at `started_at`.
    pub const fn new(started_at: Time) -> Self {
        Self { started_at }
    }
}

const START_TIME: Family =
    Family::with_unit("start_time", "Start time of the process, in seconds since 1970 UTC", Unit::Seconds);
const CPU: Family = Family::with_unit("cpu", "CPU time that the process has used", Unit::Seconds);
const MEMORY: Family = Family::with_unit("resident_memory", "Resident memory of the process", Unit::Bytes);
const OPEN_FILES: Family = Family::new("open_fds", "Open files and connections");
const OPEN_FILES_MAX: Family = Family::new("max_fds", "Maximum number of open files and connections");

impl Collector for ProcessFigures {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> Result<(), Error> {
        let mut families = Families(encoder);
        families.gauge(&START_TIME, Some(self.started_at.millis() / 1_000))?;
        let mut system = System::new();
        let own = Pid::from_u32(std::process::id());
        let wanted = ProcessRefreshKind::nothing().with_cpu().with_memory();
        system.refresh_processes_specifics(ProcessesToUpdate::Some(&[own]), false, wanted);
        let Some(process) = system.process(own) else { return Ok(()) };
        let count = |count: Option<usize>| count.and_then(|count| u64::try_from(count).ok());
        families.counter(&CPU, Duration::from_millis(process.accumulated_cpu_time()).as_secs_f64())?;
        families.gauge(&MEMORY, Some(process.memory()))?;
        families.gauge(&OPEN_FILES, count(process.open_files()))?;
        families.gauge(&OPEN_FILES_MAX, count(Process::open_files_limit(process)))
    }
}

/// The databases of a node.
#[derive(Clone, Debug)]
pub struct Databases {
    /// Metric label and path of each database file.
    pub files: Vec<(&'static str, PathBuf)>,
    /// Time taken to sync votes to disk.
    pub syncs: Arc<SyncTimes>,
}

const DATABASE: Family = Family::with_unit("database", "Size of each database file", Unit::Bytes);
const DISK_FREE: Family =
    Family::with_unit("disk_free", "Free space on the fullest disk of the data directory", Unit::Bytes);

/// The size of each database file, and the free space on the first one's disk, in bytes.
#[derive(Clone, Debug, Default)]
struct Sizes {
    files: Vec<(String, u64)>,
    free: Option<u64>,
}

const LEDGER_BACKLOG: Family =
    Family::new("ledger_backlog_ratio", "Blocks that wait to be written to the ledger, as a share of their limit");

/// The figures of [`Databases`]. They keep their last values while the disk hangs.
#[derive(Debug)]
pub(super) struct DatabaseFigures {
    databases: Arc<Databases>,
    chain: Arc<ChainReader>,
    sizes: DiskRead<Sizes>,
}

impl DatabaseFigures {
    pub(super) fn new(databases: Databases, chain: Arc<ChainReader>) -> Self {
        Self { databases: Arc::new(databases), chain, sizes: DiskRead::default() }
    }
}

impl Collector for DatabaseFigures {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> Result<(), Error> {
        let databases = Arc::clone(&self.databases);
        let chain = Arc::clone(&self.chain);
        let sizes = self.sizes.get(move || {
            let mut sizes = databases.sizes();
            let blocks = sizes.files.iter_mut().filter(|(name, _)| name == "blocks");
            blocks.for_each(|(_, bytes)| *bytes += chain.segment_bytes());
            sizes.free = chain.dir().and_then(fullest_disk).map(|(free_bytes, _)| free_bytes).or(sizes.free);
            sizes
        });
        let mut families = Families(encoder);
        families.gauge(&LEDGER_BACKLOG, Some(self.chain.backlog_fill()))?;
        self.databases.encode_with(sizes.unwrap_or_default(), families.0)
    }
}

impl Collector for Databases {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> Result<(), Error> {
        self.encode_with(self.sizes(), encoder)
    }
}

impl Databases {
    /// Reads the sizes from the disk.
    fn sizes(&self) -> Sizes {
        let files = self.files.iter().filter_map(|(name, path)| {
            let size = std::fs::metadata(path).ok()?.len();
            Some(((*name).to_owned(), size))
        });
        Sizes { files: files.collect(), free: self.files.first().and_then(|(_, path)| free_bytes(path)) }
    }

    fn encode_with(&self, sizes: Sizes, encoder: DescriptorEncoder<'_>) -> Result<(), Error> {
        let mut families = Families(encoder);
        families.gauges(&DATABASE, "database", sizes.files)?;
        families.gauge(&DISK_FREE, sizes.free)?;
        let about = "Time to write the votes and blocks of a turn to disk; their messages wait for it.";
        let mut metric =
            families.0.encode_descriptor("journal_sync", about, Some(&Unit::Seconds), MetricType::Histogram)?;
        let (buckets, total) = self.syncs.snapshot();
        let count = buckets.iter().map(|(_, count)| count).sum();
        metric.encode_histogram::<NoLabelSet>(total.as_secs_f64(), count, &buckets, None)
    }
}
