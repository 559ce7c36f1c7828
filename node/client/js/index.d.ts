/**
 * Pay and get paid in TimeCoin. All amounts are `bigint`s in units, of which a TIME has 100,000,000.
 *
 * A failure is a {@link TimeCoinError}, or the reason of an `AbortSignal`.
 */

/** One TIME, in units. */
export const TIME: bigint;
/** The phrase that has money on `timed dev`. It is public, so anyone can spend from it. */
export const DEV_PHRASE: string;

export type ErrorCode =
  /** An argument is wrong, or a request has expired. Nothing was sent. */
  | "invalid-input"
  /** The wallet has too little money. Nothing was sent. */
  | "insufficient-funds"
  /** The fee would be above `maxFee`. Nothing was sent. */
  | "fee-too-high"
  /** The outcome is unknown, and `txid` may still become final. Repeat the call. */
  | "not-final"
  /** Another payment has spent the coins of `txid`. Nothing was paid. */
  | "rejected"
  /** This was paid before, by `txid`. */
  | "already-paid"
  /** A part of this was paid before, as by `txid`. */
  | "partly-paid"
  /** The wallet has payments that these records lack, such as `txid`, and they may be for ids from before rule set 5. */
  | "paid-by-copy"
  /** The id belongs to `txid`, a payment with other contents. */
  | "id-in-use"
  /** The id was cancelled by `txid`, and can never be paid. */
  | "id-cancelled"
  /** The id was paid or cancelled, and no receipt shows which. Book it neither way, and take no new id. */
  | "id-used"
  /** The call depends on the unfinished payment `txid`. */
  | "unfinished"
  /** Other payments hold the money. Try again later. */
  | "busy"
  /** The node has no receipt of `txid`. The payment does not exist, is not final yet, or has not reached that node. */
  | "not-found"
  /** No node answers. */
  | "unreachable"
  /** The node wants a password, or refuses this host name. */
  | "access-denied"
  /** The node has refused a call, or its answer is malformed. */
  | "refused"
  /** The node's proof does not hold. */
  | "unproven"
  /** The node is not on the named or remembered network. */
  | "other-network"
  /** A mainnet needs a recent checkpoint. */
  | "trust-expired"
  /** The answer depends on blocks that no node has. */
  | "missing-blocks"
  /** The answer depends on the latest payments, and no node is up to date. */
  | "behind"
  | "invalid-receipt"
  | "invalid-webhook"
  /** The records cannot be read or written. */
  | "storage"
  /** The WebAssembly module cannot be loaded, or has failed. Connect again. */
  | "module";

export class TimeCoinError extends Error {
  constructor(code: ErrorCode, message: string, txid?: string | null);
  /** A stable word for programs. Later versions may add codes, and change messages. */
  readonly code: ErrorCode;
  /**
   * A finer word for some errors. `too-many-coins`: an estimate fails since coins must be merged first.
   * `network-replaced`: the node is `unreachable` since it is on another network now. Later versions may add words.
   */
  readonly reason?: "too-many-coins" | "network-replaced";
  /** The payment that the error is about. */
  readonly txid: string | null;
}

export type NetworkKind = "mainnet" | "testnet" | "devnet";

export interface Abortable {
  /** Stops the call. A payment may already be on its way; repeat the call to learn its outcome. */
  signal?: AbortSignal;
}

export interface ConnectOptions extends Abortable {
  /** The URL of a node, or of several. It may hold `user:password@`. */
  rpc: string | string[];
  /**
   * Node.js: the node's cookie file, or one entry for each URL. It is read again after a restart of the node. Its
   * password goes only to loopback, or to a URL that names its user, like `https://shop@node.example.org`.
   */
  cookie?: string | (string | null)[];
  /** The network's genesis hash. Without it, the first network is remembered and others are refused. */
  genesis?: string;
  /** Recent blocks from a trusted source, each as `HEIGHT:HASH:TIME_MS`. A mainnet needs one. */
  checkpoints?: string[];
  /** The directory of the records (default `~/.timecoin/js`), or the name of their IndexedDB database ("timecoin"). */
  storage?: string;
  /** Gets a line for the log whenever a call is delayed, tries again, or gives an answer that may be incomplete. */
  onNotice?: (text: string) => void;
}

export interface Balance {
  /** Money that can be spent now. */
  spendable: bigint;
  /** Incoming money that is not final yet. */
  pending: bigint;
  /** The money after all final payments, with bonds. */
  total: bigint;
  /** `false` if the node may not know the latest payments. */
  current: boolean;
}

export interface Payee {
  address: string;
  amount: bigint;
}

/** The reason why money has moved. Later versions may add kinds. */
export type MovementKind =
  | "income"
  | "reward"
  | "payment"
  | "internal"
  | "fee"
  | "bond"
  | "bond-for-other"
  | "bond-from-other"
  | "withdrawal"
  | "withdrawal-to-other"
  | "withdrawal-from-other"
  | "slashing"
  | "slashing-reversed";

/** Money that has gone to an address, or was slashed there. */
export interface Movement {
  kind: MovementKind;
  address: string;
  amount: bigint;
}

export interface HistoryEntry {
  /** A slashing shares the txid of its block's coinbase, or of a transfer of slashed stake. */
  txid: string;
  /** `true` only if its receipt was checked. */
  final: boolean;
  /** The height of its block, if it is in one yet. */
  height: number | null;
  /** The date of its block. Without a `height`, it is the time of arrival and will change, so do not book by it. */
  date: Date | null;
  /** Income, or an expense if negative, without the fee. `null` if it is not final, and the node lacks its coins. */
  amount: bigint | null;
  /** The fee, if these addresses paid it. */
  fee: bigint;
  /** Text, or other bytes in hexadecimal after `0x`. A stranger may have written it. */
  memo: string;
  /** The payees of an expense, or the own addresses that an income went to. */
  payees: Payee[];
  payers: string[];
  /** The kind of its main movement. Bonded and unbonding money counts as its owner's, but cannot be spent yet. */
  kind?: MovementKind;
  /** The money that has moved, without change. */
  movements?: Movement[];
}

export interface HistoryOptions extends Abortable {
  /** The number of entries. The default is all. */
  limit?: number;
  /** The date of the oldest entry. Without an archive node, `missing-blocks` names the earliest that works. */
  since?: Date;
}

/** A final payment to a followed address. Each field comes from the checked receipt. */
export interface Incoming {
  /** The txid and the address. A payment may be reported twice, so book each id once. */
  id: string;
  txid: string;
  address: string;
  amount: bigint;
  /** The memo, which may be empty, or `null` if it is not text. */
  reference: string | null;
  payers: string[];
  height: number | null;
  receipt: string;
  /** The block that a reader of the receipt must trust, or `null` if genesis is enough. */
  checkpoint?: string | null;
}

export interface FollowOptions extends Abortable {
  /** The name under which the position is stored. Loops with the same name and address take turns. */
  name?: string;
  /** The first block, if no position is stored. The default is the oldest that a node has. */
  from?: number;
}

/** The facts that a checked receipt proves. */
export interface Receipt {
  txid: string;
  /** The height of the payment's block, or `null` if votes prove it. */
  height: number | null;
  /** The date of that block. Without one, the payment became final after this date. */
  date: Date;
  /** The memo, if it is text. */
  reference: string | null;
  /** The income of each address. Neither change nor bonds count. */
  payees: Payee[];
  payers: string[];
  /** The receipt, for {@link checkReceipt} and `time-cli verify`. */
  text: string;
  /** From {@link Client.receipt}: the block that other readers must know, unless the receipt begins at genesis. */
  checkpoint: string | null;
}

export interface RequestFields {
  to: string;
  /** Without it, the payer chooses. */
  amount?: bigint;
  /** The payment's public memo. Use a new one for each order. */
  reference?: string;
  /** A name that the payer sees. */
  label?: string;
  /** Without it, the request never expires, and its status needs a node with all blocks. */
  lifetimeSeconds?: number;
}

export interface PaymentRequest {
  to: string;
  network: NetworkKind;
  amount: bigint | null;
  reference: string;
  /** A claim of the link's author, which proves nothing. */
  label: string;
  expires: Date | null;
}

export interface RequestStatus {
  /** `late` means that the amount was reached only after the deadline. */
  state: "open" | "expired" | "underpaid" | "paid" | "overpaid" | "late";
  /** The sum of the payments whose receipts were checked. */
  received: bigint;
  txids: string[];
  /**
   * Payments with the reference in the hour before the request's date, if there are any. They do not count: they are
   * an earlier customer's, unless the clock that dated the request was fast.
   */
  earlier?: string[];
}

export interface WaitOptions extends Abortable {
  /** Gets the first status, and each change. */
  onStatus?: (status: RequestStatus) => void;
  /** Gets the error of each look that has failed, and `null` when the node answers again. */
  onOutage?: (error: TimeCoinError | null) => void;
}

export interface PayOptions extends Abortable {
  /**
   * The payment's name, of up to 200 bytes. An id pays once, for ever. From rule set 5 on, the network enforces that for
   * all copies of the wallet, for the fee of one more output. It sees only a keyed hash of the id.
   */
  id?: string;
  /** The highest fee. The default is ten times the fee at the lowest rate, and at least 0.1 TIME. */
  maxFee?: bigint;
  /** Units per byte. The default is the least that the node asks for. */
  feeRate?: number;
  /** The longest wait for the wallet's other payments (`busy`) and for finality together. The default is a minute. */
  timeoutMs?: number;
  /**
   * Pays despite `already-paid`, and accepts for good the payments that `paid-by-copy` or `missing-blocks` is about. It
   * needs an id. One that the records or the network know still pays only once.
   */
  again?: boolean;
  /**
   * After `paid-by-copy`: records that payment as the one of this id, and pays nothing. It is refused where the network
   * knows all ids of the wallet.
   */
  paidBy?: string | null;
}

export interface PublishOptions extends Abortable {
  /** The highest sum of all fees. The default is 0, so a call without it only learns the fee. */
  maxFee?: bigint;
  /** Units per byte. The default is the least that the node asks for. */
  feeRate?: number;
  /** The longest wait for each transaction. The default is a minute. */
  timeoutMs?: number;
  /** Accepts the wallet's payments that the records lack, or that no node shows. Their ids can then be paid again. */
  again?: boolean;
}

export interface Published {
  /** The number of ids that this call has written to the chain. */
  ids: number;
  fee: bigint;
}

export interface Order extends PayOptions {
  id: string;
  to: string;
  /** `"all"` takes all spendable money, less the fee. */
  amount: bigint | "all";
  /** A public note of at most 80 bytes, or 256 from rule set 2 on. */
  memo?: string;
}

export interface PartOptions extends PayOptions {
  /** The amount for a request that names none, or the part to refund. */
  amount?: bigint;
  /** Pays only what earlier payments have left. */
  rest?: boolean;
}

/** A payment whose receipt was checked. */
export interface Paid {
  txid: string;
  amount: bigint;
  fee: bigint;
  /** Whether an earlier call made the payment. */
  earlier: boolean;
  /** Doubts that did not stop the payment, such as another payer's payment of a request without a lifetime. */
  warnings: string[];
}

export interface Unfinished {
  id: string | null;
  txid: string;
  /** A `proved` payment is final, but no call has returned it. A `failed` one was not paid. */
  stage: "signed" | "sent" | "proved" | "failed";
  payees: Payee[];
  memo: string;
  /** The date of the last try. */
  date: Date | null;
  /** Whether a call in any process or tab is working on it. */
  running: boolean;
}

/** A connection to a network. It needs no closing, and keeps a process alive only while a call runs. */
export interface Client {
  readonly genesis: string;
  readonly network: NetworkKind;
  /** The network's name. */
  readonly name: string;
  /** Returns the present by the node's clock, as compared with this machine's when connecting. Use it for countdowns. */
  now(): Date;
  /** Creates a wallet. Its phrase is not stored: keep it safe before you hand out an address. */
  createWallet(): Promise<Wallet>;
  /** Opens or restores the wallet of a recovery phrase, such as one of `time-cli`. */
  openWallet(phrase: string): Promise<Wallet>;
  /** Returns the money of an address, according to the node. */
  balance(address: string, options?: Abortable): Promise<Balance>;
  /** Returns the payments of an address, newest first. It fails if no node has all that are asked for. */
  history(address: string, options?: HistoryOptions): Promise<HistoryEntry[]>;
  /**
   * Yields each final payment to an address, at least once. A payment counts as handled when the loop asks for the
   * next one, so it comes again after a crash, an exception or a `break`.
   */
  payments(address: string, options?: FollowOptions): AsyncGenerator<Incoming, void>;
  /** Adds up the payments of a request. */
  requestStatus(link: string, options?: Abortable): Promise<RequestStatus>;
  /** Waits until a request has its full amount, or has expired. It outlasts outages of the node. */
  waitForRequest(link: string, options?: WaitOptions): Promise<RequestStatus>;
  /**
   * Fetches and checks the receipt of a final payment. It asks each node once, and then fails with `not-found`, or with
   * `missing-blocks` if they lack old blocks. Only if this client or one of its wallets has just seen the payment final,
   * it gives each node five seconds to catch up.
   */
  receipt(txid: string, options?: Abortable): Promise<Receipt>;
}

/** Keys and their money. Many calls, processes and tabs may pay from it at once. */
export interface Wallet {
  /** The first address. */
  readonly address: string;
  /** Returns the recovery phrase. Anyone who has it can spend the money. */
  phrase(): string;
  /** Returns the addresses in use, oldest first. */
  addresses(options?: Abortable): Promise<string[]>;
  /**
   * Returns an address that was not handed out before. A wallet that was opened without its records needs a node with
   * all blocks once, or else `after`, the most addresses that it may have handed out.
   */
  newAddress(options?: Abortable & { after?: number }): Promise<string>;
  /**
   * Returns the money, according to the node. It covers at least `search` addresses, and 100 beyond the last used one.
   * For a wallet from a phrase, the default is all 10,000 until a node with all blocks has found it in use, or it was
   * given a lower `search`.
   */
  balance(options?: Abortable & { search?: number }): Promise<Balance>;
  /** Returns the payments, newest first. */
  history(options?: HistoryOptions): Promise<HistoryEntry[]>;
  /** Yields each final payment from others, as {@link Client.payments} does. */
  payments(options?: FollowOptions): AsyncGenerator<Incoming, void>;
  /** Pays once for this id, and returns when the payment is proven. After any failure, repeat the call. */
  pay(order: Order): Promise<Paid>;
  /** Pays a `timecoin:` link once. Without an id, a repeated call fails with `already-paid`. */
  payRequest(link: string, options?: PartOptions): Promise<Paid>;
  /**
   * Returns the fee that {@link Wallet.payRequest} would cost now. It leaves out the price of an id: that of one more
   * output, or less than 8,192 units below rule set 5. It fails with `invalid-input` if the payment would have to merge
   * coins first. With `"all"`, it is the fee for spending all coins that fit a transaction.
   */
  estimateFee(link: string, options?: Abortable & { amount?: bigint | "all" }): Promise<bigint>;
  /** Returns the amount that a voucher's link would bring, according to the node. */
  voucherAmount(link: string, options?: Abortable): Promise<bigint>;
  /** Takes a voucher's money. Fails with `already-paid` if this wallet has it, and with `insufficient-funds` if it is gone. */
  redeem(link: string, options?: Abortable): Promise<Paid>;
  /**
   * Pays a received payment back to its payer, once. Each further part needs `rest` or an id of its own. A transaction
   * that pays the wallet several times needs `amount`.
   */
  refund(txid: string, options?: PartOptions): Promise<Paid>;
  /** Returns the payments whose outcome is unknown, or has not reached a caller. */
  unfinished(options?: Abortable): Promise<Unfinished[]>;
  /**
   * Stops an unfinished payment, by spending its coins back for a fee. Returns when that is proven. From rule set 5 on,
   * this closes the payment's id for good.
   */
  cancel(txid: string, options?: Abortable & { timeoutMs?: number }): Promise<void>;
  /** Drops the record of an unfinished payment. If it was not final yet, it can still become so. */
  forget(txid: string, options?: Abortable): Promise<void>;
  /**
   * Writes the ids that only these records know to the chain, so that no copy of the wallet pays them again. It needs
   * rule set 5. Unless `maxFee` covers the fee, it fails with `fee-too-high`, and names it. Repeating it is safe.
   */
  publish(options?: PublishOptions): Promise<Published>;
}

/** Connects to the first node that is on the expected network. */
export function connect(options: ConnectOptions): Promise<Client>;

/**
 * Returns a `timecoin:` link that asks for money. If it has a reference and a lifetime, the node of the latest
 * {@link connect} dates it. Without an answer within two seconds, this machine's clock does.
 */
export function createRequest(fields: RequestFields): Promise<string>;
export function parseRequest(link: string): Promise<PaymentRequest>;

/** Returns the units in a decimal amount of TIME, such as "1.5" or "1,5". It refuses "1,250", and rounds nothing. */
export function parseAmount(text: string): Promise<bigint>;
/** Returns units as decimal TIME, such as "1.5". */
export function formatAmount(units: bigint): string;

/** Returns the rows of a text's QR code; `true` is dark. Draw it on white, with a margin of four modules. */
export function qrCode(text: string): Promise<boolean[][]>;

/** Returns the first `count` addresses of a phrase; by default one. */
export function deriveAddresses(phrase: string, options: { network: NetworkKind; count?: number }): Promise<string[]>;

/** Checks a receipt without a node. */
export function checkReceipt(text: string, options: { genesis: string; checkpoints?: string[] }): Promise<Receipt>;

/** Checks the signature and the date of a request from `time-cli watch --webhook`, and returns its payment. */
export function checkWebhook(request: {
  /** The body, exactly as it arrived. */
  body: string | Uint8Array;
  headers: Headers | Record<string, string | string[] | undefined>;
  /** The content of the watcher's `webhook.secret`, or of its `--secret-file`. */
  secret: string;
}): Promise<Incoming>;

/**
 * Loads `timecoin.wasm`. Other functions find it beside the package's code, so call this first only if a bundler
 * has moved it.
 */
export function load(source?: BufferSource | Response | Promise<Response> | WebAssembly.Module): Promise<void>;
