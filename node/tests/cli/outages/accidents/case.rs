//! Draws what happens to the files of a running validator.

use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Accident {
    /// A backup is copied into the files, as by `cp`.
    Overwrite,
    /// The files of a backup take their names, as with `tar` and rsync.
    Replace,
    /// The files are renamed, and those of a backup take their place.
    Swap,
    Delete,
    Empty,
    Rename,
    /// A copy goes elsewhere, and a link takes the name, as after `mv` to another disk.
    Relocate,
    /// The node's directory was copied to `disk/far` before its last payment. It is deleted, and no link is left.
    Move,
}

impl Accident {
    /// Returns the script for some paths below `disk/`. Any command may lose a race with the node.
    pub fn script(self, files: &[&str]) -> String {
        let action = match self {
            Self::Overwrite => "cp -aT ../backup/$F $F",
            Self::Replace => "rm -rf $F; cp -aT ../backup/$F $F",
            Self::Swap => "mv $F $F.away; cp -aT ../backup/$F $F",
            Self::Delete | Self::Move => "rm -rf $F",
            Self::Empty => "find $F -type f ! -path '*.rescued*' -exec truncate -s 0 {} +",
            Self::Rename => "mv $F $F.away",
            Self::Relocate => "cp -a $F $F.far && sleep 0.5 && rm -r $F && ln -sT $PWD/$F.far $F",
        };
        format!("cd disk; set +e; for F in {}; do {action}; done; true", files.join(" "))
    }

    /// Returns whether the open files keep their content, so that the node can save all of it.
    pub const fn spares_content(self) -> bool {
        !matches!(self, Self::Overwrite | Self::Empty)
    }
}

/// The end of the run in which the node has noticed the accident.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The operator stops the node, and runs the commands that it has printed.
    Remedy,
    Stop,
    Kill,
    /// The disk is full before the node can save anything.
    FullDisk,
}

/// The way in which the validator is run, which decides where a note can last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Environment {
    /// The note is in the user's home directory.
    Terminal,
    /// The Debian unit.
    Service,
    /// Compose and Helm.
    Container,
}

/// Something that the operator does between the accident and the start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Interlude {
    /// A script, which may fail.
    Command(&'static str),
    /// A run of the node with this flag.
    Run(&'static str),
}

const INTERLUDES: [Interlude; 11] = [
    Interlude::Command("timed history show"),
    Interlude::Command("timed history export moved && timed history import moved"),
    Interlude::Command("timed db verify"),
    Interlude::Command("timed db repair"),
    Interlude::Command("timed db repair --delete-blocks"),
    Interlude::Command("timed db compact"),
    Interlude::Command("timed db backup out"),
    Interlude::Command("timed snapshot export out"),
    Interlude::Command("timed snapshot export --data-dir backup/node/data out && timed snapshot import out"),
    Interlude::Run("--validator-key="),
    Interlude::Run("--set=validator.history_file=mistyped"),
];

#[derive(Debug)]
pub struct Case {
    pub validators: u8,
    /// Without blocks, a payment's votes are all that the backup lacks.
    pub has_blocks: bool,
    pub accident: Accident,
    pub files: Vec<&'static str>,
    /// Files that the accident reaches only after the node has ended, and was restarted automatically.
    pub late_files: Vec<&'static str>,
    /// Whether that run too has ended by then, as it does at a database that is half copied.
    pub is_restart_brief: bool,
    pub ending: Ending,
    /// Whether the validator goes on at a standby, which has the data of the backup.
    pub is_exported: bool,
    pub environment: Environment,
    /// Whether all that the node has saved at its stop is deleted, and the backup is put back unless the node has moved.
    pub is_erased: bool,
    pub interlude: Option<Interlude>,
}

impl Case {
    /// Returns whether the case needs a mount namespace.
    pub fn has_mounts(&self) -> bool {
        self.ending == Ending::FullDisk || self.environment != Environment::Terminal
    }

    pub fn draw(seed: u64) -> Self {
        use Accident::{Delete, Empty, Move, Overwrite, Relocate, Rename, Replace, Swap};
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let has_blocks = random.random_ratio(4, 5);
        let mut files = vec!["node/history", "node/data/ledger.redb", "node/data/blocks.redb"];
        files.extend(has_blocks.then_some("node/data/blocks"));
        files.shuffle(random);
        // Never first, since its loss alone is no damage.
        files.insert(random.random_range(1..=files.len()), "node/data/last.signed");
        let accidents = [Overwrite, Overwrite, Replace, Swap, Delete, Empty, Rename, Relocate, Move, Move];
        let accident = *accidents.choose(random).unwrap();
        match random.random_range(0..8) {
            _ if accident == Move => files = vec!["node"],
            0 => files = vec!["node"],
            1 => files = vec!["node/data", "node/history"],
            2..5 => files.truncate(random.random_range(1..files.len())),
            _ => {}
        }
        let early = if random.random() { files.len() } else { random.random_range(1..=files.len()) };
        Self {
            validators: if seed.is_multiple_of(2) { 1 } else { 3 },
            has_blocks,
            accident,
            late_files: files.split_off(early),
            files,
            is_restart_brief: random.random(),
            ending: *[Ending::Remedy, Ending::Stop, Ending::Kill, Ending::FullDisk].choose(random).unwrap(),
            is_exported: random.random_ratio(1, 3),
            environment: *[Environment::Terminal, Environment::Service, Environment::Container].choose(random).unwrap(),
            is_erased: random.random_ratio(1, 4),
            interlude: random.random_ratio(2, 3).then(|| *INTERLUDES.choose(random).unwrap()),
        }
    }
}
