//! `--signer PROGRAM`: signs with keys that another program holds, as in a device or an agent.
//!
//! The program reads a digest of 32 bytes, and writes an Ed25519 signature of 64. That is all that devices have in
//! common. It cannot tell what a digest pays, so the wallet shows the payment first. Nor is it trusted: the wallet takes
//! an answer only for the key under which it verifies.
//!
//! Only the command line names the program. A wallet's file or a draft may come from another person.

use super::output::Output;
use super::summary::{Summary, paying_group, signed_members};
use crate::chain::history::payers;
use crate::host::Task;
use crate::keys::Draft;
use crate::locks::locked;
use crate::text::quoted;
use crate::{Error, Signer};
use futures::future::{Either, select};
use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::process::{ExitStatus, Stdio};
use std::sync::Mutex;
use std::time::Duration;
use timecoin_protocol::address::Owner;
use timecoin_protocol::group::{Group, member_digest};
use timecoin_protocol::keys::{PublicKey, Signature, SignatureCheck, verify};
use timecoin_protocol::transaction::spend_digest;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, ChildStderr, Command};
use tokio::time::timeout;
use zeroize::Zeroizing;

/// Time for one signature, in which a person may have to type a PIN and touch the device.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);
/// Time for the messages of a program that has ended. A daemon that it has started may keep their pipe open.
const MESSAGES_TIMEOUT: Duration = Duration::from_millis(100);
/// Number of bytes of an Ed25519 signature.
const SIGNATURE_BYTES: usize = 64;
/// Number of bytes of an answer that are read.
const ANSWER_BYTES_MAX: u64 = 4_096;
/// The variable that names the keys whose signature is wanted, for a program that holds several.
const KEYS_VARIABLE: &str = "TIMECOIN_SIGNER_KEYS";
/// The variable that hands a program the text which it has left in its last run, such as a PIN that was typed.
const SESSION_VARIABLE: &str = "TIMECOIN_SIGNER_SESSION";
/// The bytes between a signature and such a text.
const SESSION_MARK: &[u8] = b"session:";

/// A signer that runs a program for each signature.
pub(super) struct ProgramSigner {
    program: PathBuf,
    output: Output,
    /// The value of [`SESSION_VARIABLE`]. A list may need thousands of signatures, and nobody types a PIN that often.
    session: Mutex<Zeroizing<String>>,
}

impl fmt::Debug for ProgramSigner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ProgramSigner").field("program", &self.program).finish_non_exhaustive()
    }
}

impl Signer for ProgramSigner {
    fn sign<'a>(&'a self, draft: &'a mut Draft) -> Task<'a, Result<(), Error>> {
        Box::pin(async {
            let own = draft.transactions().iter().flat_map(|transaction| payers(&transaction.body)).collect();
            // The wallet has made this draft, so its kind of network is no claim.
            Summary { draft, kind: Some(draft.network()), own: &own, ids: None, is_compared: false }.show(self.output);
            self.sign_for_payers(draft).await
        })
    }
}

impl ProgramSigner {
    pub(super) fn new(program: PathBuf, output: Output) -> Self {
        Self { program, output, session: Mutex::default() }
    }

    /// Adds the signatures of all paying addresses, or none.
    ///
    /// Outputs to these addresses were shown as change. So the program must hold each of their keys, even one that has
    /// signed already. Otherwise a thief could add a coin of its own to a file, and pass its address off as ours.
    pub(super) async fn sign_for_payers(&self, draft: &mut Draft) -> Result<(), Error> {
        if let Some(group) = paying_group(draft)? {
            return self.sign_as_member(draft, &group).await;
        }
        let mut signatures = BTreeMap::new();
        for transaction in draft.transactions() {
            let digest = spend_digest(&transaction.txid(), &draft.genesis());
            let payers = payers(&transaction.body);
            let mut wanted = transaction.body.signers.clone();
            wanted.retain(|key| payers.contains(&Owner::from(key)));
            while !wanted.is_empty() {
                let (key, signature) = self.ask(&digest, &wanted).await?;
                wanted.retain(|other| *other != key);
                signatures.insert((key, digest), signature);
            }
        }
        draft.sign_with(|key, digest| signatures.get(&(*key, *digest)).copied());
        Ok(())
    }

    /// Adds the signatures of one member to all transactions of a group, or none.
    async fn sign_as_member(&self, draft: &mut Draft, group: &Group) -> Result<(), Error> {
        // A program with the keys of several members takes the first that it has.
        let signed = signed_members(draft, group);
        let mut wanted = group.members().to_vec();
        wanted.sort_by_key(|member| signed.contains(member));
        let mut signatures = BTreeMap::new();
        for transaction in draft.transactions() {
            let digest = member_digest(&spend_digest(&transaction.txid(), &draft.genesis()), &group.key());
            let (member, signature) = self.ask(&digest, &wanted).await?;
            wanted = vec![member];
            signatures.insert((member, digest), signature);
        }
        draft.sign_with(|key, digest| signatures.get(&(*key, *digest)).copied());
        Ok(())
    }

    /// Returns a valid signature of one of the `wanted` keys.
    pub(super) async fn ask(&self, digest: &[u8; 32], wanted: &[PublicKey]) -> Result<(PublicKey, Signature), Error> {
        let keys = wanted.iter().map(PublicKey::to_string).collect::<Vec<_>>().join(" ");
        let mut answer = Zeroizing::new(self.run(digest, &keys).await?);
        let session = answer.get(SIGNATURE_BYTES..).and_then(|rest| rest.strip_prefix(SESSION_MARK));
        if let Some(session) = session.filter(|text| text.iter().all(u8::is_ascii_graphic)) {
            *locked(&self.session) = Zeroizing::new(String::from_utf8_lossy(session).into_owned());
            answer.truncate(SIGNATURE_BYTES);
        }
        let is_text =
            !answer.is_empty() && answer.iter().all(|byte| byte.is_ascii_graphic() || byte.is_ascii_whitespace());
        let signature = match <[u8; SIGNATURE_BYTES]>::try_from(answer.as_slice()) {
            Ok(bytes) if !is_text => Signature(bytes),
            _ => {
                let found = if is_text { "text".to_owned() } else { format!("{} bytes", answer.len()) };
                return Err(Error::Input(self.failure(&format!(
                    "wrote {found} instead of a signature. It must write 64 raw bytes to standard output, and all else \
                     to standard error"
                ))));
            }
        };
        let key = wanted.iter().find(|key| verify(&SignatureCheck { key: **key, digest: *digest, signature }));
        key.map(|key| (*key, signature)).ok_or_else(|| {
            Error::Input(
                self.failure(&format!("holds another key than {keys}, or did not sign the 32 bytes as they are")),
            )
        })
    }

    /// Runs the program, and returns its standard output.
    async fn run(&self, digest: &[u8; 32], keys: &str) -> Result<Vec<u8>, Error> {
        #[expect(clippy::disallowed_methods, reason = "not a test")]
        let mut command = Command::new(&self.program);
        command.env(KEYS_VARIABLE, keys).stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        command.env(SESSION_VARIABLE, locked(&self.session).as_str());
        // With our own standard error, a child of a killed script would keep our caller waiting for its end.
        command.stderr(Stdio::piped());
        let mut child = command.spawn().map_err(|error| self.start_failure(&error))?;
        let messages = pin!(self.pass_on(child.stderr.take()));
        let answer = pin!(timeout(ANSWER_TIMEOUT, exchange(&mut child, digest)));
        let result = match select(answer, messages).await {
            Either::Left((result, messages)) => {
                let _ = timeout(MESSAGES_TIMEOUT, messages).await;
                result
            }
            Either::Right(((), answer)) => answer.await,
        };
        let problem = match result {
            // An endless answer is cut off, which the program may take for a failure.
            Ok(Ok((status, answer))) if status.success() || answer.len() as u64 == ANSWER_BYTES_MAX => {
                return Ok(answer);
            }
            Ok(Ok((status, _))) => format!("failed ({status}). Is its device connected, and does it need a PIN?"),
            Ok(Err(error)) => format!("cannot be read: {error}"),
            Err(_) => format!("gave no answer in {} s. Does it wait for a PIN or a touch?", ANSWER_TIMEOUT.as_secs()),
        };
        Err(Error::Limit(self.failure(&problem)))
    }

    /// Shows the program's messages as they come, since one may ask for a touch.
    async fn pass_on(&self, messages: Option<ChildStderr>) {
        let Some(mut messages) = messages else { return };
        let mut text = Vec::new();
        while messages.read_buf(&mut text).await.is_ok_and(|count| count > 0) {
            if self.output.json {
                self.output.warn(String::from_utf8_lossy(&text).trim());
            } else {
                let _ = io::stderr().write_all(&text);
            }
            text.clear();
        }
    }

    fn start_failure(&self, error: &io::Error) -> Error {
        let name = self.program.to_string_lossy();
        let is_bare_name = self.program.parent() == Some(Path::new(""));
        let advice = match error.kind() {
            ErrorKind::NotFound if is_bare_name && self.program.exists() => format!(". Write ./{name}"),
            ErrorKind::NotFound if self.program.exists() => {
                ". Its first line names a missing interpreter, or ends as on Windows".to_owned()
            }
            ErrorKind::NotFound if name.contains(' ') => ". A program with arguments needs a script".to_owned(),
            ErrorKind::PermissionDenied => ". Is it executable?".to_owned(),
            _ => String::new(),
        };
        Error::Input(self.failure(&format!("does not start: {error}{advice}")))
    }

    fn failure(&self, problem: &str) -> String {
        format!("the signer {} {problem}", quoted(&self.program.to_string_lossy()))
    }
}

/// Gives a program the digest, and waits for its answer and its end.
async fn exchange(child: &mut Child, digest: &[u8; 32]) -> io::Result<(ExitStatus, Vec<u8>)> {
    if let Some(mut input) = child.stdin.take() {
        // A program that fails may end before it reads, and its exit code then says more than a broken pipe.
        let _ = input.write_all(digest).await;
    }
    let mut answer = Vec::new();
    if let Some(output) = child.stdout.take() {
        output.take(ANSWER_BYTES_MAX).read_to_end(&mut answer).await?;
    }
    Ok((child.wait().await?, answer))
}
