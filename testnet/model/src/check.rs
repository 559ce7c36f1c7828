//! Runs the model checker and reports its results.

use crate::clock::Limit;
use crate::compose::{Composed, Parts};
use crate::product::{Host, Product};
use stateright::{Checker, Expectation, HasDiscoveries, Model, Property};
use std::fmt;
use std::hash::Hash;
use std::time::{Duration, Instant};

/// Resource limits of a check.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Worker threads.
    pub threads: usize,
    /// Time after which the check stops unfinished.
    pub time: Duration,
    /// Whether to stop at the first violation.
    pub until_broken: bool,
}

/// A violated property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broken {
    /// Name of the property.
    pub property: &'static str,
    /// The counterexample.
    pub steps: Vec<String>,
}

/// The result of a check.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// Whether every state within the bounds was seen.
    pub exhaustive: bool,
    /// Number of distinct network states, or of states visited by walks.
    pub states: usize,
    /// Number of transitions.
    pub steps: usize,
    /// Number of distinct single-node states.
    pub local_states: usize,
    /// Number of equivalence classes of single-node states.
    pub classes: usize,
    /// Maximum search depth, or the length of the longest walk.
    pub depth: usize,
    /// Elapsed time.
    pub time: Duration,
    /// Violated properties, each with the shortest counterexample found.
    pub broken: Vec<Broken>,
    /// Reachability properties for which no example was found.
    pub impossible: Vec<&'static str>,
}

impl Outcome {
    /// Returns whether the search was exhaustive and all safety and reachability properties hold.
    #[must_use]
    pub fn is_proof(&self) -> bool {
        self.exhaustive && self.broken.is_empty() && self.impossible.is_empty()
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let whole = if self.exhaustive { "all" } else { "NOT ALL" };
        writeln!(
            f,
            "{whole} {} states, {} steps, {} local states in {} classes, depth {}, {:.1} s",
            self.states,
            self.steps,
            self.local_states,
            self.classes,
            self.depth,
            self.time.as_secs_f64()
        )?;
        for broken in &self.broken {
            writeln!(f, "BROKEN: {}", broken.property)?;
            for step in &broken.steps {
                writeln!(f, "  {step}")?;
            }
        }
        for property in &self.impossible {
            writeln!(f, "NOT POSSIBLE: {property}")?;
        }
        Ok(())
    }
}

/// A pseudo-property that fails at the time limit, to stop the checker early.
pub const IN_TIME: &str = "the time is not up";

/// A model that can be checked.
pub trait Network: Model + Send + Sync + 'static {
    /// Describes a step.
    fn describe(&self, step: &Self::Action) -> String;
    /// Returns the number of local states created.
    fn local_count(&self) -> usize;
    /// Returns the number of equivalence classes. Defaults to one per local state.
    fn class_count(&self) -> usize {
        self.local_count()
    }
    /// Returns the time limit.
    fn limit(&self) -> &Limit;
}

/// The order in which states are visited. A fingerprint that merges states which differ shows as a
/// count that depends on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// Finds the shortest counterexamples.
    BreadthFirst,
    /// Keeps fewer states waiting.
    DepthFirst,
}

/// Visits every reachable state of `host`, breadth first.
pub fn check<H: Host>(host: H, limits: Limits) -> Outcome {
    check_in(Order::BreadthFirst, host, limits)
}

/// Visits every reachable state of `host` in the given order.
pub fn check_in<H: Host>(order: Order, host: H, limits: Limits) -> Outcome {
    visit(order, Product::new(host).ending_after(limits.time), limits)
}

/// Visits every reachable state, after exploring each node separately; see
/// [`compose`](crate::compose).
pub fn check_composed<H: Parts>(host: H, limits: Limits) -> Outcome {
    check_composed_in(Order::BreadthFirst, host, limits)
}

/// Like [`check_composed`], in the given order.
pub fn check_composed_in<H: Parts>(order: Order, host: H, limits: Limits) -> Outcome {
    let began = Instant::now();
    match Composed::new(host, Limit::after(Some(limits.time))) {
        Some(network) => {
            let outcome = visit(order, network, limits);
            Outcome { time: began.elapsed(), ..outcome }
        }
        None => Outcome { time: began.elapsed(), ..Outcome::default() },
    }
}

/// Visits every state of a network.
fn visit<N>(order: Order, network: N, limits: Limits) -> Outcome
where
    N: Network,
    N::State: Clone + PartialEq + Hash + Send + Sync,
    N::Action: Clone + PartialEq + Send + Sync,
{
    let began = Instant::now();
    let finish_when = match limits.until_broken {
        true => HasDiscoveries::AnyFailures,
        false => HasDiscoveries::AnyOf([IN_TIME].into()),
    };
    let builder = network.checker().threads(limits.threads).finish_when(finish_when);
    match order {
        Order::BreadthFirst => conclude(&builder.spawn_bfs().join(), limits, began),
        Order::DepthFirst => conclude(&builder.spawn_dfs().join(), limits, began),
    }
}

fn conclude<N>(checker: &impl Checker<N>, limits: Limits, began: Instant) -> Outcome
where
    N: Network,
    N::State: Clone + PartialEq + Hash,
    N::Action: Clone + PartialEq,
{
    checker.model().limit().lift();
    let outcome = gather(checker, &checker.model().properties(), began.elapsed());
    let cut_short = checker.model().limit().is_cut() || (limits.until_broken && !outcome.broken.is_empty());
    Outcome { exhaustive: !cut_short, ..outcome }
}

fn gather<N>(checker: &impl Checker<N>, properties: &[Property<N>], time: Duration) -> Outcome
where
    N: Network,
    N::State: Clone + PartialEq + Hash,
    N::Action: Clone + PartialEq,
{
    let mut outcome = Outcome {
        exhaustive: true,
        states: checker.unique_state_count(),
        steps: checker.state_count(),
        local_states: checker.model().local_count(),
        classes: checker.model().class_count(),
        depth: checker.max_depth(),
        time,
        ..Outcome::default()
    };
    let discoveries = checker.discoveries();
    for property in properties.iter().filter(|property| property.name != IN_TIME) {
        match (&property.expectation, discoveries.get(property.name)) {
            (Expectation::Always, Some(path)) => {
                let steps = path.clone().into_actions();
                let steps = steps.iter().map(|step| checker.model().describe(step)).collect();
                outcome.broken.push(Broken { property: property.name, steps });
            }
            (Expectation::Sometimes, None) => outcome.impossible.push(property.name),
            _ => {}
        }
    }
    outcome
}
