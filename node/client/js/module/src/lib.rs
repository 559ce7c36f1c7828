//! The exports of `timecoin.wasm` and `wallet/pages.wasm`, which have no imports.
//!
//! The caller writes an event to the buffer and calls `turn`. The effects replace the event.
#![cfg_attr(target_family = "wasm", allow(unsafe_code, reason = "the attribute only names functions for JavaScript"))]

#[cfg(target_family = "wasm")]
mod exports {
    use std::cell::RefCell;

    thread_local! {
        static BUFFER: RefCell<Vec<u8>> = RefCell::default();
    }

    /// Sets the length of the buffer, and returns its address.
    #[unsafe(no_mangle)]
    extern "C" fn buffer(length: usize) -> *mut u8 {
        BUFFER.with_borrow_mut(|buffer| {
            buffer.resize(length, 0);
            buffer.as_mut_ptr()
        })
    }

    /// Handles the event in the buffer, and returns the length of the effects.
    #[unsafe(no_mangle)]
    extern "C" fn turn() -> usize {
        BUFFER.with_borrow_mut(|buffer| {
            *buffer = timecoin_client::bridge::turn::<{ !cfg!(feature = "pages") }>(buffer).into_bytes();
            buffer.len()
        })
    }
}
