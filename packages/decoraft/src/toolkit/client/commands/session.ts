import {
  DecoraftError,
  EventEmitter,
  getDetail,
  getErrorMessageWithoutCode,
  hasCode,
} from '../../base/index.js';
import { type ClientProposal, isBriefSession, type Reply, type SessionId } from '../../protocol/index.js';
import { getReplyError, getReplyValue } from '../connection/group-call.js';
import { isTransient } from '../connection/retry.js';

/** A client's session has expired, with its locks and the replies stored for its retries. */
export interface SessionExpired {
  /** The ID of the session. */
  readonly session: number;
  /** Its code is `SessionExpired`. */
  readonly error: DecoraftError;
}

export interface SessionManagerOptions {
  readonly timeoutMs: number;
  readonly isReserved: boolean;
  /** Whether the next session should be brief: see `protocol/brief-sessions.ts`. */
  readonly wantsBrief: () => boolean;
  /** For the child of a split group. In a lease, it numbers its requests itself, but in the session of the root. */
  readonly root?:
    | { readonly sessions: SessionManager; readonly openLease: () => Promise<SessionId> }
    | undefined;
  /** Commits a proposal outside any session, with retries. */
  readonly propose: (proposal: ClientProposal) => Promise<Reply>;
}

/** Whether a brief session has refused a command for good. */
export function needsLease(reply: Reply): boolean {
  if (reply.outcome.kind === 'value' || reply.outcome.code !== 'SessionExpired') return false;
  return getDetail(getReplyError(reply), 'needsLease') === true;
}

type State =
  | { readonly kind: 'none' }
  | { readonly kind: 'opening'; readonly session: Promise<SessionId> }
  | { readonly kind: 'open'; readonly session: SessionId };

const NONE: State = { kind: 'none' };

/** Manages the client's single session in one group: opens one whenever it is needed and none is open. */
export class SessionManager {
  readonly #options: SessionManagerOptions;
  readonly #events = new EventEmitter<{ expired: (event: SessionExpired) => void }>();
  #state: State = NONE;
  /** A former session that must have ended before the next one opens. */
  #abandoned: SessionId | undefined;

  constructor(options: SessionManagerOptions) {
    this.#options = options;
    options.root?.sessions.onExpired(
      ({ error, session }) => this.isBrief || this.#end(session as SessionId, error),
    );
  }

  /** The open session, if any. */
  get session(): SessionId | undefined {
    return this.#state.kind === 'open' ? this.#state.session : undefined;
  }

  get isBrief(): boolean {
    return this.#state.kind === 'open' && isBriefSession(this.#state.session);
  }

  /** Calls `listener` for each session that the cluster has expired. */
  onExpired(listener: (event: SessionExpired) => void): void {
    this.#events.on('expired', listener);
  }

  /**
   * Returns the open session, or opens one; concurrent calls share it.
   *
   * @throws DecoraftError `Unavailable` or `Overloaded`
   */
  open(): Promise<SessionId> {
    return this.#state.kind === 'none' ? this.#open() : Promise.resolve(this.#state.session);
  }

  /** Handles the expiry of a session, unless it is no longer the current one. */
  expire(session: SessionId, error: DecoraftError): void {
    if (!isBriefSession(session)) this.#options.root?.sessions.expire(session, error);
    this.#end(session, error);
  }

  #end(session: SessionId, error: DecoraftError): void {
    if (this.session !== session) return;
    this.#state = NONE;
    this.#events.emit('expired', { session, error });
  }

  /** Forgets the session without notifying listeners, and returns it. */
  release(): SessionId | undefined {
    const { session } = this;
    this.#state = NONE;
    return session;
  }

  /** Like {@link release}, for a session in which a command may still arrive. It must not run after later commands. */
  abandon(): void {
    this.#abandoned = this.release();
  }

  #open(): Promise<SessionId> {
    const opening = this.#requestSession();
    const state: State = { kind: 'opening', session: opening };
    this.#state = state;
    const transition = (next: State): void => {
      if (this.#state === state) this.#state = next;
    };
    opening.then(
      (session) => transition({ kind: 'open', session }),
      () => transition(NONE),
    );
    return opening;
  }

  async #requestSession(): Promise<SessionId> {
    const { isReserved, root, timeoutMs, wantsBrief } = this.#options;
    if (this.#abandoned !== undefined)
      await this.#propose({ kind: 'close-session', session: this.#abandoned });
    this.#abandoned = undefined;
    const isBrief = wantsBrief();
    if (root && !isBrief) return root.openLease();
    try {
      const reply = await this.#propose({ kind: 'open-session', timeoutMs, isReserved, isBrief });
      return (getReplyValue(reply) ?? reply.index) as SessionId;
    } catch (thrown) {
      // A part refuses until its group has activated version 3 of the semantics.
      if (root && hasCode(thrown, 'InvalidArgument')) return root.openLease();
      throw thrown;
    }
  }

  #propose(proposal: ClientProposal): Promise<Reply> {
    return this.#options.propose(proposal).catch((cause: unknown) => {
      const { code, data: details } = DecoraftError.from(cause);
      if (code === 'ClusterMismatch') throw cause;
      // Whether or not the session was opened, its commands track their own attempts.
      const isTransientFailure = code === 'Indeterminate' || code === 'Cancelled' || isTransient(cause);
      const data = { ...(details as object | undefined), appended: false };
      if (isTransientFailure && code !== 'Overloaded') {
        throw new DecoraftError('Unavailable', 'could not open a session', { cause, data });
      }
      // Keep the code of permanent errors, so that callers do not retry.
      throw new DecoraftError(code, `could not open a session: ${getErrorMessageWithoutCode(cause)}`, {
        cause,
        data,
      });
    });
  }
}
