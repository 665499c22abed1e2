/**
 * All channels of a client belong to one user. The login opens them, renews their token, and reports a
 * {@link Reset} before any call can use a channel of another user.
 *
 * A token function throws if the user has logged out, but also if the computer is offline. An offline page must
 * keep its values and its pending commands. So a client that reconnects first dials with its last token, and
 * judges the function only after a node has responded.
 *
 * With `allowVisitor`, the visitor is one more user, whose token is `VISITOR_TOKEN`.
 */
import {
  createRefusal,
  DecoraftError,
  EventEmitter,
  getDetail,
  getErrorMessageWithoutCode,
  hasCode,
  sleep,
  withTimeout,
} from '../../base/index.js';
import { type Channel, type ChannelOptions, openChannel } from '../../rpc/index.js';
import { DEFAULT_TIMEOUT_MS } from './options.js';
import { createReset, type Reset } from './reset.js';
import { TokenSource, type TokenSourceOptions, VISITOR_TOKEN } from './token-source.js';

/** A client without a channel is logged out after this many failures in a row, which take about three seconds. */
const MAX_FAILURES = 3;
/** How long a token that no node has accepted yet counts as that of the current user. */
const FRESH_MS = 1_000;
/** How long a channel of the former user stays open for the request that closes the user's session. */
const RETIRE_MS = 2_000;

interface LoginEvents {
  /** The channels of the former user accept requests until the listeners have returned. */
  resetting: (reset: Reset) => void;
  /** Follows `resetting` in the same turn, when the connections to all groups have dropped their state. */
  reset: (reset: Reset) => void;
}

/** Starts a call that has waited for {@link Login.refresh}, or rejects it. */
export type HeldCall = (failure: DecoraftError | undefined) => void;

/** A call of {@link Login.refresh} in progress. */
interface Refresh {
  /** Resolves when a node has accepted the token, or the client is logged out. Set once there is a token. */
  verified?: PromiseWithResolvers<void>;
  readonly held: HeldCall[];
}

/** The token and the user of a client, shared by its connections to all addresses and groups. */
export class Login extends EventEmitter<LoginEvents> {
  readonly #clock: TokenSourceOptions['clock'];
  readonly #source: TokenSource;
  readonly #closing = new AbortController();
  readonly #channels = new Set<Channel>();
  /** `undefined` at first, and while the client is logged out because its function has no token. */
  #token: string | undefined;
  #freshUntilMs = -Infinity;
  /** The user of the last channel. A node names the `id`, and {@link readSubject} returns the `subject`. */
  #user: { readonly id: string | undefined; readonly subject: string | undefined } | undefined;
  #logout: Reset | undefined;
  #refresh: Refresh | undefined;

  constructor(options: Pick<TokenSourceOptions, 'allowVisitor' | 'clock' | 'random' | 'token'>) {
    super();
    this.#clock = options.clock;
    const closed = this.#closing.signal;
    this.#source = new TokenSource({ ...options, closed, onToken: (token) => this.#useToken(token) });
  }

  /** The error of all calls while the client is logged out. */
  get refusal(): DecoraftError | undefined {
    return this.#logout?.error;
  }

  /** Set during {@link refresh}, when the user of a new call is not known yet. Its entries are called afterwards. */
  get heldCalls(): HeldCall[] | undefined {
    return this.#refresh?.held;
  }

  /**
   * Like `openChannel`, for the current user. Dials once more if the token has changed meanwhile: the last one may have
   * expired while the process was frozen, and a call of a service only waits for one attempt.
   */
  async open(address: string, options: ChannelOptions): Promise<Channel> {
    try {
      return await this.#dial(address, options);
    } catch (thrown) {
      if (getDetail(thrown, 'isTokenOutdated') !== true) throw thrown;
      return this.#dial(address, options);
    }
  }

  async #dial(address: string, options: ChannelOptions): Promise<Channel> {
    const { recentFailure } = this.#source;
    if (recentFailure && this.#isInDoubt) throw this.refusal ?? recentFailure;
    const token = this.#token ?? (await this.#fetch());
    const wasInDoubt = this.#isInDoubt;
    const wasFresh = this.#isFresh;
    const getNextToken = (): Promise<string> => this.#fetchForRenewal();
    const sent = token === VISITOR_TOKEN ? undefined : token;
    const channel = await openChannel(address, { ...options, token: sent, getNextToken }).catch(
      (thrown: unknown) => this.#handleFailedDial(toDialError(thrown), token, wasFresh),
    );
    try {
      if (wasInDoubt && this.#isInDoubt) await this.#fetch();
      const latest = this.#token;
      const subject = readSubject(token);
      if (latest === undefined || readSubject(latest) !== subject) throw createOutdatedError();
      if (latest !== token) await channel.renewToken(latest);
      if (latest !== this.#token || !channel.isOpen || this.#closing.signal.aborted)
        throw createOutdatedError();
      this.#admit(channel, subject);
      return channel;
    } catch (thrown) {
      channel.close();
      throw thrown;
    }
  }

  /** See `Cluster.refreshToken`. */
  async refresh(): Promise<void> {
    // The user may have changed again since these calls were made.
    this.#finishRefresh(new DecoraftError('Cancelled', 'not sent, because refreshToken() was called again'));
    const refresh: Refresh = { held: [] };
    this.#refresh = refresh;
    let failure: DecoraftError | undefined;
    try {
      await this.#verify(refresh);
    } catch (thrown) {
      failure = DecoraftError.from(thrown);
    }
    if (this.#refresh !== refresh) return this.#awaitRefresh();
    // These channels have not confirmed the new token, so they may belong to the former user.
    if (failure) this.#retireChannels();
    this.#finishRefresh(failure);
    if (failure) throw failure;
  }

  close(): void {
    this.#closing.abort(new DecoraftError('Cancelled', 'the connection to the cluster is closed'));
  }

  get #isConnected(): boolean {
    return [...this.#channels].some((channel) => channel.isOpen);
  }

  /** Whether the function must confirm the user before a channel is used. */
  get #isInDoubt(): boolean {
    return !this.#isConnected && !this.#isFresh;
  }

  get #isFresh(): boolean {
    return this.#clock.monotonicMs() < this.#freshUntilMs;
  }

  async #verify(refresh: Refresh): Promise<void> {
    let token: string;
    try {
      token = await this.#source.fetchNow();
    } catch (thrown) {
      const error = DecoraftError.from(thrown);
      this.#source.noteFailure(error);
      return this.#dropToken(error);
    }
    if (this.#refresh !== refresh) return;
    this.#source.resetBackoff();
    const verified = Promise.withResolvers<void>();
    refresh.verified = verified;
    // A node closes the channel if the token has another user. The client then reconnects.
    for (const channel of this.#channels)
      void channel.renewToken(token).then(() => channel.isOpen && verified.resolve());
    await withTimeout(
      this.#clock,
      DEFAULT_TIMEOUT_MS,
      verified.promise,
      createUnverifiedError,
      this.#closing.signal,
    );
  }

  /** Settles like the latest refresh. */
  async #awaitRefresh(): Promise<void> {
    let failure: DecoraftError | undefined;
    while (this.#refresh) {
      const { held } = this.#refresh;
      failure = await new Promise((resolve) => held.push(resolve));
    }
    if (failure) throw failure;
  }

  #finishRefresh(failure: DecoraftError | undefined): void {
    const refresh = this.#refresh;
    this.#refresh = undefined;
    refresh?.verified?.resolve();
    for (const resume of refresh?.held ?? []) resume(failure);
  }

  /** Fetches a token for a client that cannot continue without one. */
  async #fetch(): Promise<string> {
    try {
      return await this.#source.fetch();
    } catch (thrown) {
      const error = DecoraftError.from(thrown);
      this.#source.noteFailure(error);
      if (error.code === 'Unauthenticated' || this.#source.failureCount >= MAX_FAILURES)
        this.#dropToken(error);
      throw this.refusal ?? error;
    }
  }

  /** Fetches a token for the open channels. If the function throws, they keep their token until it expires. */
  async #fetchForRenewal(): Promise<string> {
    try {
      const token = await this.#source.fetch();
      this.#source.resetBackoff();
      return token;
    } catch (thrown) {
      const error = DecoraftError.from(thrown);
      this.#source.noteFailure(error);
      if (error.code === 'Unauthenticated') this.#dropToken(error);
      throw error;
    }
  }

  #useToken(token: string): void {
    this.#token = token;
    this.#freshUntilMs = this.#clock.monotonicMs() + FRESH_MS;
    if (this.#user && !this.#logout && this.#user.subject !== readSubject(token)) {
      this.#user = { id: undefined, subject: readSubject(token) };
      this.#reset(createReset('userChanged'));
    }
    for (const channel of this.#channels) void channel.renewToken(token);
  }

  async #handleFailedDial(error: DecoraftError, token: string, wasFresh: boolean): Promise<never> {
    if (error.code === 'Unauthenticated' && token !== this.#token && this.#isConnected)
      throw createOutdatedError();
    if (this.#isConnected || this.#closing.signal.aborted) throw error;
    if (error.code !== 'Unauthenticated') {
      // The token may be the cause nevertheless: a node reports an error of its `auth` function as `Unavailable`.
      if (this.#source.isIdle) this.#fetchInBackground();
      throw error;
    }
    if (!wasFresh && this.#isInDoubt) await this.#fetch();
    if (token !== this.#token || this.#isConnected) throw createOutdatedError();
    this.#source.noteFailure(error);
    if (this.#refresh?.verified || this.#source.failureCount >= MAX_FAILURES) this.#logOut(error);
    throw error;
  }

  #fetchInBackground(): void {
    this.#source.fetch().catch((thrown: unknown) => {
      if (hasCode(thrown, 'Unauthenticated')) this.#dropToken(DecoraftError.from(thrown));
    });
  }

  #admit(channel: Channel, subject: string | undefined): void {
    const former = this.#user;
    const id = channel.principalId ?? former?.id;
    const isOtherUser = former !== undefined && (former.subject !== subject || (former.id ?? id) !== id);
    const wasLoggedOut = this.#logout !== undefined;
    this.#user = { id, subject };
    this.#logout = undefined;
    // The next time that the client has no channel, it calls the function again.
    this.#freshUntilMs = -Infinity;
    this.#source.resetBackoff();
    if (isOtherUser || wasLoggedOut) this.#reset(createReset(isOtherUser ? 'userChanged' : 'loggedIn'));
    this.#channels.add(channel);
    void channel.closed.then(() => this.#channels.delete(channel));
    this.#refresh?.verified?.resolve();
  }

  #dropToken(cause: DecoraftError): void {
    this.#token = undefined;
    this.#logOut(cause);
  }

  #logOut(cause: DecoraftError): void {
    this.#refresh?.verified?.resolve();
    if (this.#logout) return;
    this.#logout = createReset('loggedOut', cause);
    this.#reset(this.#logout);
  }

  #reset(reset: Reset): void {
    this.emit('resetting', reset);
    this.#retireChannels();
    this.emit('reset', reset);
  }

  #retireChannels(): void {
    for (const channel of this.#channels) {
      channel.closeWhenIdle();
      void sleep(this.#clock, RETIRE_MS, this.#closing.signal).then(() => channel.close());
    }
    this.#channels.clear();
  }
}

/**
 * Whether a node has refused a token, and the login will try the next one. Work without a deadline must wait until
 * the client is connected or logged out. Otherwise its fate would depend on which of the dials ends first.
 */
export function isTokenRefused(thrown: unknown): boolean {
  return getDetail(thrown, 'isTokenRefused') === true;
}

function toDialError(thrown: unknown): DecoraftError {
  const error = DecoraftError.from(thrown);
  if (error.code !== 'Unauthenticated') return error;
  const data = { isTokenRefused: true };
  return new DecoraftError(error.code, getErrorMessageWithoutCode(error), { cause: error, data });
}

/**
 * Returns the claim `sub` of a JSON Web Token without verifying it, or `undefined` for other tokens. The claim
 * reveals a new user while no node is reachable.
 */
function readSubject(token: string): string | undefined {
  // Differs from the result for every token: a visitor's channel cannot be renewed, and must be replaced.
  if (token === VISITOR_TOKEN) return 'visitor';
  const [, payload = ''] = token.split('.');
  try {
    return JSON.stringify(JSON.parse(atob(payload.replaceAll('-', '+').replaceAll('_', '/'))).sub);
  } catch {
    return undefined;
  }
}

function createOutdatedError(): DecoraftError {
  return createRefusal('Unavailable', 'the token has changed while the client was connecting; retry', {
    isTokenOutdated: true,
  });
}

function createUnverifiedError(): DecoraftError {
  const message = `no node has verified the new token within ${DEFAULT_TIMEOUT_MS} ms; the client keeps trying`;
  return new DecoraftError('Unavailable', message);
}
