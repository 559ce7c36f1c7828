//! Attributes work to stages.

use alloc_tracker::{Allocator, Session};
use mimalloc::MiMalloc;
use std::hint::black_box;

#[global_allocator]
static ALLOCATOR: Allocator<MiMalloc> = Allocator::new(MiMalloc);

/// Defines the stages, each with a function whose name Callgrind reports.
macro_rules! stages {
    ($($(#[$about:meta])* $stage:ident $function:ident,)*) => {
        /// A part of the path of a payment.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Stage {
            $($(#[$about])* $stage,)*
        }

        impl Stage {
            pub const ALL: [Self; [$(Self::$stage),*].len()] = [$(Self::$stage),*];

            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$stage => stringify!($function),)*
                }
            }

            fn enter(self, work: &mut dyn FnMut()) {
                match self {
                    $(Self::$stage => $function(work),)*
                }
            }
        }

        $(
            #[inline(never)]
            fn $function(work: &mut dyn FnMut()) {
                work();
                // Otherwise the compiler would merge these functions, or replace the call by a jump.
                black_box(Stage::$stage);
            }
        )*
    };
}

stages! {
    /// Calls and messages of peers, from their bytes to a queue.
    Receive receive,
    Verify verify,
    Decide decide,
    /// Building and validating large blocks.
    Execute execute,
    /// The journal, the blocks, and their indexes in memory.
    Write write,
    /// Messages for peers, and the state for readers.
    Publish publish,
    /// Answers and notifications, up to their bytes.
    Notify notify,
    Checkpoint checkpoint,
    /// A bare check of the signatures, for comparison.
    Signature signature,
}

/// Allocations, including those that grow a block.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Allocated {
    pub count: u64,
    pub bytes: u64,
}

/// The allocations of each stage.
#[derive(Debug)]
pub(crate) struct Meter(Session);

impl Meter {
    pub fn new() -> Self {
        Self(Session::new())
    }

    pub fn measure<T>(&self, stage: Stage, work: impl FnOnce() -> T) -> T {
        let (mut work, mut result) = (Some(work), None);
        let _span = self.0.operation(stage.name()).measure_thread();
        stage.enter(&mut || result = work.take().map(|work| work()));
        result.unwrap()
    }

    pub fn allocated(&self, stage: Stage) -> Allocated {
        let report = self.0.to_report();
        let found = report.operations().find(|(name, _)| *name == stage.name());
        found.map_or_else(Allocated::default, |(_, totals)| Allocated {
            count: totals.total_allocations_count(),
            bytes: totals.total_bytes_allocated(),
        })
    }
}
