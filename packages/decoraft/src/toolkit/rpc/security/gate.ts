/**
 * # The gate
 *
 * Sockets, HTTP requests and forwarded calls take the same steps. Each step needs the result of the previous
 * one, and only the result of the last step leads to a handler or an HTTP body.
 *
 * 1. `Seats.take` gives a connection a *seat*: one of the `maxConnections` slots. Until the caller is
 *    identified, a newer connection may take that seat. Public routes end here.
 * 2. {@link Gate.identify} verifies the credentials, and counts the connection.
 *    {@link IdentifiedConnection.review} repeats the check.
 * 3. {@link IdentifiedConnection.begin} counts a request. If a node or backend sends it for a user, it counts
 *    for that user.
 * 4. {@link Pass.admit} checks the permission, and only then reads the arguments, within the user's quotas.
 *
 * A request to a group is a batch. The group passes each call in it to `Caller.checkAccess`, as step 4 does.
 */
import {
  type Access,
  type CallName,
  type Clock,
  createRefusal,
  DecoraftError,
  getErrorMessageWithoutCode,
  InputLimit,
  limitInput,
  toHolder,
} from '../../base/index.js';
import { type Metadata, NO_METADATA } from '../channel.js';
import { type RpcLimits, toSharedLimits } from '../limits.js';
import { actsAsUser, type AuthenticatedCaller, type Identity } from './access.js';
import type { Authenticator, Proof } from './authenticator.js';
import type { Account, Accounts } from './quotas.js';
import { type Seat, Seats } from './seats.js';

/** An estimate of the work to verify a token. */
const IDENTIFY_WORK_MS = 2;
/** The most connections that may await authentication at once. Bounds their memory while `auth` is slow. */
const MAX_IDENTIFYING = 1_000;
/** `auth` runs again after this many calls of `review`, one per second, and must respond within as many more. */
const REVIEWS_PER_LOOKUP = 5;
/** If `review` has not checked a connection for this long, its next request checks expiry and revocation. */
const MAX_REVIEW_AGE_MS = 1_500;

export class Gate {
  readonly seats: Seats;
  /** `undefined` if the server accepts every client. */
  readonly authenticator: Authenticator | undefined;
  readonly accounts: Accounts;
  readonly limits: RpcLimits;
  readonly clock: Clock;
  /** The total of {@link Pass.hold} for callers without an account. */
  trustedBytes = 0;
  /** The connections that await authentication, the oldest first. */
  readonly #identifying = new Set<Seat>();

  constructor(authenticator: Authenticator | undefined, accounts: Accounts, limits: RpcLimits, clock: Clock) {
    this.seats = new Seats(limits.maxConnections);
    this.authenticator = authenticator;
    this.accounts = accounts;
    this.limits = limits;
    this.clock = clock;
  }

  /**
   * Synchronous on a server without authentication.
   *
   * @throws DecoraftError `Unauthenticated`, `Unavailable`, `Overloaded`
   */
  identify(seat: Seat, proof: Proof): IdentifiedConnection | Promise<IdentifiedConnection> {
    const { authenticator } = this;
    if (!authenticator) return new IdentifiedConnection(this, seat, proof, undefined);
    const [oldest] = this.#identifying.add(seat);
    if (this.#identifying.size > MAX_IDENTIFYING) {
      this.#identifying.delete(oldest!);
      this.seats.displace(oldest!);
    }
    return authenticator
      .authenticate(proof)
      .finally(() => this.#identifying.delete(seat))
      .then((identity) => new IdentifiedConnection(this, seat, proof, identity));
  }
}

/** A connection whose credentials the gate has checked. */
export class IdentifiedConnection {
  /** `undefined` on a server without authentication. */
  readonly caller: AuthenticatedCaller | undefined;
  readonly limits: RpcLimits;
  /** Must be called once, when the connection has closed. */
  readonly leave: () => void;
  readonly #gate: Gate;
  #proof: Proof;
  #identity: Identity | undefined;
  /** The calls of {@link review} since the credentials were last verified. */
  #reviews = 0;
  #reviewedAtMs: number;
  #refusal: string | undefined;

  constructor(gate: Gate, seat: Seat, proof: Proof, identity: Identity | undefined) {
    this.#gate = gate;
    this.#proof = proof;
    this.#identity = identity;
    this.#reviewedAtMs = gate.clock.monotonicMs();
    this.caller = identity && gate.authenticator!.createCaller(identity, proof.remoteAddress, gate.accounts);
    this.limits = this.caller?.servesOthers ? toSharedLimits(gate.limits) : gate.limits;
    this.leave = gate.seats.claim(seat, this.caller?.account, isClient(this.caller));
    this.caller?.account?.spend(IDENTIFY_WORK_MS);
  }

  get expiresAtMs(): number {
    return this.#identity?.expiresAtMs ?? Infinity;
  }

  /**
   * Replaces the token. Throws like {@link Gate.identify}.
   *
   * @returns False for another ID or other roles. The connection must then end, with its streams.
   */
  renew(token: string | undefined): Promise<boolean> {
    this.caller?.account?.spend(IDENTIFY_WORK_MS);
    return this.#verify((this.#proof = { ...this.#proof, token }));
  }

  /** Must be called every second. Returns the reason why the connection must end, if there is one. */
  review(): string | undefined {
    if (!this.#identity) return undefined;
    if (this.#identity.isLookedUp && ++this.#reviews === REVIEWS_PER_LOOKUP) void this.#lookUp();
    if (this.#reviews > 2 * REVIEWS_PER_LOOKUP) return 'auth() did not respond; connect again';
    return this.#refusal ?? this.#findEnd(this.#identity);
  }

  #findEnd(identity: Identity): string | undefined {
    const reason = this.#gate.authenticator!.review(identity, this.#proof.remoteAddress);
    if (reason === undefined) this.#reviewedAtMs = this.#gate.clock.monotonicMs();
    return reason;
  }

  /**
   * Checks the caller if {@link review} is overdue. After a freeze, a process reads its sockets before its
   * timers fire, and would otherwise serve the request of a revoked user.
   */
  #catchUpOnReview(): void {
    if (!this.#identity || this.#gate.clock.monotonicMs() - this.#reviewedAtMs <= MAX_REVIEW_AGE_MS) return;
    const reason = this.#findEnd(this.#identity);
    if (reason !== undefined) throw createRefusal('Unavailable', reason);
  }

  /**
   * Counts a request until {@link Pass.end}.
   *
   * @throws DecoraftError `Overloaded`; `Unavailable` if the connection is about to end; the refusals of `actAs`.
   */
  begin(metadata: Metadata = NO_METADATA): Pass {
    this.#catchUpOnReview();
    const caller = this.caller?.resolve(metadata);
    if (!caller && actsAsUser(metadata)) {
      const message = 'actAs: this node has no authentication, so it checks no access rule';
      throw createRefusal('InvalidArgument', `${message}; set DECORAFT_SECRET on all nodes`);
    }
    if (!caller || caller === this.caller) return new Pass(this.#gate, caller);
    const isActing = caller.node === undefined;
    // A forwarded request does not wait for its user's quota: it has already waited on the first node.
    const refusal = isActing ? this.findRevocation(caller) : findWorkRefusal(caller.account, 0);
    if (refusal) throw refusal;
    return new Pass(this.#gate, caller, isActing);
  }

  /** Returns an error if the user that this backend acts for is revoked: see `Authenticator.findRevocation`. */
  findRevocation({ principal }: AuthenticatedCaller): DecoraftError | undefined {
    return this.#gate.authenticator!.findRevocation(toHolder(principal));
  }

  /** Calls `auth` again, to notice an API key that was deleted or has lost a role. */
  async #lookUp(): Promise<void> {
    try {
      if (!(await this.#verify(this.#proof))) this.#refusal = 'the ID or roles have changed; connect again';
    } catch (thrown) {
      this.#refusal = getErrorMessageWithoutCode(thrown);
    }
  }

  async #verify(proof: Proof): Promise<boolean> {
    const identity = await this.#gate.authenticator!.authenticate(proof);
    if (JSON.stringify(identity.principal) !== JSON.stringify(this.caller!.principal)) return false;
    if (proof === this.#proof) {
      this.#identity = identity;
      this.#reviews = 0;
    }
    return true;
  }
}

/** Whether the caller is known not to be a node. Without authentication, clients and nodes look the same. */
function isClient(caller: AuthenticatedCaller | undefined): boolean {
  return caller !== undefined && caller.node === undefined;
}

/** Refuses the request of a user who must wait too long: a shared connection cannot pause for one user. */
export function findWorkRefusal(account: Account | undefined, maxWaitMs: number): DecoraftError | undefined {
  const retryAfterMs = account?.getDelayMs() ?? 0;
  if (!account || retryAfterMs <= maxWaitMs) return undefined;
  const message = `${JSON.stringify(account.id)} has used its quota of work; retry in ${retryAfterMs} ms`;
  return new DecoraftError('Overloaded', message, { data: { quota: 'workMs', retryAfterMs } });
}

/** The size limit and the memory accounting for arguments that have yet to arrive. */
export interface Intake {
  readonly maxBytes: number;
  /** See {@link Pass.hold}. */
  hold(bytes: number): void;
}

/** One request in flight, with the quotas and the memory that it holds until {@link Pass.end}. */
export class Pass {
  readonly caller: AuthenticatedCaller | undefined;
  readonly account: Account | undefined;
  /** Whether a backend acts as {@link caller}. The user's quota then delays this request, not the connection. */
  readonly isActing: boolean;
  readonly #gate: Gate;
  #heldBytes = 0;
  #releaseSeat: (() => void) | undefined;
  #hasEnded = false;
  #isIdle = false;

  constructor(gate: Gate, caller: AuthenticatedCaller | undefined, isActing = false) {
    this.#gate = gate;
    this.isActing = isActing;
    this.caller = caller;
    this.account = caller?.account;
    this.account?.acquire('calls');
  }

  /** Counts a socket that only this request uses as the caller's connection. @throws DecoraftError `Overloaded` */
  occupy(seat: Seat): void {
    this.#releaseSeat = this.#gate.seats.claim(seat, this.account, isClient(this.caller));
  }

  /** Admits a call that has arrived whole. Throws `PermissionDenied`, or like {@link decode}. */
  admit(access: Access, name: CallName, readArguments: () => readonly unknown[]): void {
    let args: readonly unknown[] | undefined;
    const readOnce = () => (args ??= this.decode(readArguments));
    this.caller?.checkAccess(access, name, readOnce);
    // Decode a user's arguments now, within its quotas. Skip built-in methods, which have a string as
    // `access`: a batch, for example, checks each of its calls later.
    if (this.account && typeof access !== 'string') readOnce();
  }

  /**
   * Checks only the roles, for a call whose arguments have not arrived. The complete call must then be sent
   * over the caller's connection, which applies the remaining rules.
   *
   * @throws DecoraftError `PermissionDenied`
   */
  admitHead(access: Access, name: CallName): Intake {
    this.caller?.checkRoles(access, name);
    const { argumentBytes = Infinity } = this.account?.quotas ?? {};
    const maxBytes = Math.min(argumentBytes, this.#gate.limits.maxMessageBytes);
    return { maxBytes, hold: (bytes) => this.hold(bytes) };
  }

  /**
   * Decodes input within the quotas of a user, and counts its size in the heap with {@link hold}.
   *
   * @throws DecoraftError `InvalidArgument`, `Overloaded`
   */
  decode<Result>(read: () => Result, limit?: InputLimit): Result {
    const { account } = this;
    if (!account) return read();
    limit ??= new InputLimit(account.quotas.argumentBytes);
    const result = account.measure(() => limitInput(limit, read));
    this.hold(limit.heapBytes);
    return result;
  }

  /** Runs synchronous work through the scheduler, as soon as the user's quota allows. */
  work<Result>(work: () => Result): Result | Promise<Result> {
    return this.account ? this.account.runWhenReady(work) : work();
  }

  measure<Result>(work: () => Result): Result {
    return this.account ? this.account.measure(work) : work();
  }

  /** Counts memory until {@link release} or {@link end}. @throws DecoraftError `Overloaded` */
  hold(bytes: number): void {
    if (this.#hasEnded) return;
    const { account } = this;
    const { limits, trustedBytes } = this.#gate;
    if (account) {
      account.check('keptBytes', bytes, { held: account.getHeld('keptBytes') });
      account.holder.acquire(bytes);
      account.acquire('keptBytes', bytes);
    } else if (trustedBytes > 0 && trustedBytes + bytes > limits.maxServerCallBytes) {
      throw createRefusal('Overloaded', `this node holds ${trustedBytes} bytes of bodies; retry later`);
    } else {
      this.#gate.trustedBytes += bytes;
    }
    this.#heldBytes += bytes;
  }

  release(bytes: number): void {
    if (this.#hasEnded || bytes === 0) return;
    this.#heldBytes -= bytes;
    this.account?.release('keptBytes', bytes);
    if (this.account) this.account.holder.release(bytes);
    else this.#gate.trustedBytes -= bytes;
  }

  /** An idle request does not count towards the quota `calls`. Its memory still counts. */
  setIdle(isIdle: boolean): void {
    if (this.#hasEnded || isIdle === this.#isIdle) return;
    this.#isIdle = isIdle;
    if (isIdle) this.account?.release('calls');
    else this.account?.add('calls');
  }

  /** Must be called once. */
  end(): void {
    this.release(this.#heldBytes);
    this.#hasEnded = true;
    this.#releaseSeat?.();
    if (!this.#isIdle) this.account?.release('calls');
  }
}
