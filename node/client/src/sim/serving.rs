//! The way of a request to the model of a [node](super::node), and the calls that wait.

use super::node::{LAG_MS_MAX, Mode, Node, Outcome, Server, refusal};
use super::world::{State, World};
use crate::host::Reply;
use serde_json::{Value, json};
use std::time::Duration;

/// The node that answers one call.
#[derive(Clone, Copy)]
pub struct Route {
    pub at: usize,
    pub lag_ms: u64,
}

impl Route {
    /// Draws the route of a call to the URL of the node `at`.
    fn draw(state: &mut State, at: usize) -> Self {
        if !state.has_gateway {
            return Self { at, lag_ms: 0 };
        }
        let other = state.below(state.nodes.len() as u64) as usize;
        // The nodes behind one gateway offer the same methods.
        let is_eligible = |node: &Node| !node.is_filtered && !matches!(node.mode, Mode::Down | Mode::Hanging);
        let at = if is_eligible(&state.nodes[at]) && is_eligible(&state.nodes[other]) { other } else { at };
        Self { at, lag_ms: if state.one_in(3) { 0 } else { state.below(LAG_MS_MAX + 1) } }
    }
}

/// Answers a request or a batch.
pub async fn serve(world: &World, at: usize, request: &str) -> Reply {
    let mode = world.state().nodes[at].mode;
    if let Mode::Throttling(left @ 1..) = mode {
        let mut state = world.state();
        state.nodes[at].mode = Mode::Throttling(left - 1);
        return Reply { retry_after: state.one_in(2).then_some(Duration::from_secs(1)), ..Reply::new(429, Vec::new()) };
    }
    let request: Value = serde_json::from_str(request).unwrap();
    let mut responses = Vec::new();
    for call in request.as_array().map_or(std::slice::from_ref(&request), Vec::as_slice) {
        let (method, params) = (call["method"].as_str().unwrap(), &call["params"]);
        let route = Route::draw(&mut world.state(), at);
        let Route { at, lag_ms } = route;
        let outcome = answer(world, route, method, params).await;
        world.state().trace(|| {
            format!("node {at} -{lag_ms} {method} {:.60}: {:.90}", params.to_string(), json!(outcome).to_string())
        });
        let mut response = json!({"id": call["id"]});
        let name = if outcome.is_ok() { "result" } else { "error" };
        response[name] = outcome.unwrap_or_else(|error| error);
        responses.push(response);
    }
    let body = if request.is_array() { serde_json::to_vec(&responses) } else { serde_json::to_vec(&responses[0]) };
    Reply::new(200, body.unwrap())
}

async fn answer(world: &World, route: Route, method: &str, params: &Value) -> Outcome {
    let is_filtered = world.state().nodes[route.at].is_filtered;
    match method {
        "sendandwait" => settle(world, route, std::slice::from_ref(&params[0]), &params[1]).await.remove(0),
        "sendallandwait" if !is_filtered => {
            world.state().count("request shared");
            let outcomes = settle(world, route, params[0].as_array().unwrap(), &params[1]).await;
            Ok(outcomes.into_iter().map(|outcome| outcome.unwrap_or_else(|error| json!({"error": error}))).collect())
        }
        _ => Server::of(&mut world.state(), route).call(method, params),
    }
}

/// Submits transactions, and waits for their receipts.
async fn settle(world: &World, route: Route, transactions: &[Value], timeout_ms: &Value) -> Vec<Outcome> {
    let call = |method, first: &Value| Server::of(&mut world.state(), route).call(method, &json!([first]));
    let mut outcomes = Vec::new();
    let mut waiting = Vec::new();
    for (at, transaction) in transactions.iter().enumerate() {
        outcomes.push(Err(refusal("timeout")));
        match call("sendrawtransaction", transaction) {
            Ok(txid) => waiting.push((at, txid)),
            Err(error) if error["message"] == "committed" => waiting.push((at, error["data"]["txid"].clone())),
            refused => outcomes[at] = refused,
        }
    }
    for _ in 0..=timeout_ms.as_u64().unwrap() / 250 {
        if waiting.is_empty() {
            break;
        }
        world.sleep_ms(250).await;
        waiting.retain(|(at, txid)| {
            let Ok(proof) = call("getreceipt", txid) else { return true };
            outcomes[*at] = Ok(json!({"txid": txid, "status": "final", "final": true, "receipt": proof["receipt"]}));
            false
        });
    }
    outcomes
}
