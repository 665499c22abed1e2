import {
  DecoraftError,
  type ErrorCode,
  type Random,
  type VirtualClock,
} from '../../../../src/toolkit/base/index.js';
import type { NodeRouter, Route } from '../../../../src/toolkit/client/connection/nodes.js';
import {
  decodeProposal,
  encodeResponse,
  type Outcome,
  type Reply,
  type RequestId,
} from '../../../../src/toolkit/protocol/index.js';
import {
  type CallOptions,
  type Channel,
  decodeValue,
  encodeValue,
} from '../../../../src/toolkit/rpc/index.js';

const NO_BYTES = new Uint8Array(0);

/**
 * A simple model of a group and a network that loses, delays and rejects requests and replies. The argument
 * of each command identifies it in `applied`.
 */
export class LossyGroup {
  /** The arguments of all applied commands, in order. */
  readonly applied: string[] = [];
  readonly sessions = new Map<number, { last: number; acknowledged: number; replies: Map<number, Reply> }>();
  /** Fault rate, from 0 to 1. */
  faultRate = 0;
  /** Limit of unacknowledged replies per session. */
  repliesLimit = Infinity;
  /** Number of next requests to lose without an error. */
  requestsToLose = 0;
  /** The errors of the next requests. */
  readonly refusals: { readonly code: ErrorCode; readonly afterMs: number }[] = [];
  /** Number of received commands, applied or not. */
  received = 0;
  readonly #clock: VirtualClock;
  readonly #random: Random;
  #index = 0;

  constructor(clock: VirtualClock, random: Random) {
    this.#clock = clock;
    this.#random = random;
  }

  /** The part of NodeRouter that commands use. */
  get nodes(): NodeRouter {
    const route: Route = {
      address: 'a:1',
      channel: { call: this.#call } as unknown as Channel,
    };
    const find = async (): Promise<Route> => {
      await this.#after(this.#random() * 30);
      if (this.#happens()) throw new DecoraftError('Unavailable', 'x', { data: { appended: false } });
      return route;
    };
    const nodes: Partial<NodeRouter> = {
      confirmLeader: () => undefined,
      noteLeader: () => undefined,
      doubtLeader: () => undefined,
      noteSilent: () => undefined,
      doubtConnection: () => undefined,
      noteError: () => undefined,
      toAny: find,
      toLeader: find,
    };
    Object.defineProperty(nodes, 'connectedLeader', { get: () => (this.#happens() ? undefined : route) });
    return nodes as NodeRouter;
  }

  /** Ends all sessions. */
  expire(): void {
    this.sessions.clear();
  }

  readonly #call = async (
    _service: number,
    _method: number,
    payload: Uint8Array,
    { signal, timeoutMs = Infinity }: CallOptions = {},
  ): Promise<Uint8Array> => {
    if (!signal) return this.#exchange(payload, timeoutMs);
    const gone = Promise.withResolvers<never>();
    const abort = (): void => gone.reject(new DecoraftError('Cancelled', 'x', { mayHaveHappened: true }));
    signal.addEventListener('abort', abort);
    try {
      return await Promise.race([this.#exchange(payload, timeoutMs), gone.promise]);
    } finally {
      signal.removeEventListener('abort', abort);
    }
  };

  async #exchange(payload: Uint8Array, timeoutMs: number): Promise<Uint8Array> {
    const planned = this.refusals.shift();
    if (planned) {
      await this.#after(planned.afterMs);
      throw new DecoraftError(planned.code, 'x', { data: { appended: false } });
    }
    if (this.requestsToLose > 0) {
      this.requestsToLose--;
      await this.#after(timeoutMs);
      throw new DecoraftError('DeadlineExceeded', 'x', { mayHaveHappened: true });
    }
    if (this.#happens(0.3)) throw new DecoraftError('Unavailable', 'x', { mayHaveHappened: false });
    if (this.#happens(0.1)) return this.#comesLate(payload, timeoutMs);
    await this.#after(1);
    if (this.#happens(0.3)) throw refusal(this.#random);
    if (this.#happens(0.3))
      throw new DecoraftError('Unavailable', 'the request was lost', { mayHaveHappened: true });
    const replies = this.#apply(payload);
    await this.#after(1);
    if (this.#happens(0.3))
      throw new DecoraftError('Unavailable', 'the reply was lost', { mayHaveHappened: true });
    // Like a response that has no room for all replies.
    const count = this.#happens(0.3) ? Math.ceil(replies.length / 2) : replies.length;
    return encodeResponse(
      { cluster: 1, leaderAddress: undefined, replies: replies.slice(0, count) },
      'command',
      Infinity,
    );
  }

  /** Applies the request after its deadline, or never. */
  async #comesLate(payload: Uint8Array, timeoutMs: number): Promise<never> {
    if (this.#random() < 0.7) this.#clock.after(this.#random() * 5_000, () => void this.#apply(payload));
    await this.#after(timeoutMs);
    throw new DecoraftError('DeadlineExceeded', 'x', { mayHaveHappened: true });
  }

  #apply(payload: Uint8Array): readonly Reply[] {
    const proposal = decodeProposal(payload);
    const reply = (outcome: Outcome): Reply => ({
      index: ++this.#index,
      term: 1,
      outcome,
    });
    if (proposal.kind === 'open-session') {
      const opened = reply({ kind: 'value', value: NO_BYTES });
      this.sessions.set(opened.index, { last: 0, acknowledged: 0, replies: new Map() });
      return [opened];
    }
    if (proposal.kind !== 'command') throw new Error(`${proposal.kind} is not for this group`);
    const { calls, origin } = proposal;
    this.received += calls.length;
    return calls.map(({ args }, at) =>
      this.#once({ ...origin, sequence: origin.sequence + at }, reply, () => {
        this.applied.push(...(decodeValue(args) as string[]));
        return reply({ kind: 'value', value: encodeValue(this.applied.length) });
      }),
    );
  }

  #once(origin: RequestId, reply: (outcome: Outcome) => Reply, execute: () => Reply): Reply {
    const refused = (code: ErrorCode, data?: unknown): Reply =>
      reply({ kind: 'error', code, message: code, data: data === undefined ? NO_BYTES : encodeValue(data) });
    const session = this.sessions.get(origin.session);
    if (!session) return refused('SessionExpired');
    session.acknowledged = Math.max(session.acknowledged, origin.acknowledged);
    for (const sequence of session.replies.keys()) {
      if (sequence <= session.acknowledged) session.replies.delete(sequence);
    }
    const given = session.replies.get(origin.sequence);
    if (given) return given;
    if (origin.sequence <= session.acknowledged) return refused('InvalidArgument');
    if (origin.sequence - 1 > Math.max(session.last, session.acknowledged)) {
      return refused('Unavailable', { appended: false, outOfOrder: true });
    }
    if (session.replies.size >= this.repliesLimit) return refused('Overloaded', { appended: false });
    const answer = execute();
    session.replies.set(origin.sequence, answer);
    session.last = origin.sequence;
    return answer;
  }

  #happens(share = 1): boolean {
    return this.faultRate > 0 && this.#random() < this.faultRate * share;
  }

  #after(delayMs: number): Promise<void> {
    return new Promise((resolve) => void this.#clock.after(delayMs, resolve));
  }
}

function refusal(random: Random): DecoraftError {
  const code = (['NotLeader', 'NoLeader', 'Overloaded', 'Unavailable'] as const)[Math.floor(random() * 4)];
  const retryAfterMs = random() < 0.3 ? { retryAfterMs: Math.floor(random() * 50) } : {};
  const hint = random() < 0.5 ? { leaderAddress: 'b:1' } : {};
  return new DecoraftError(code ?? 'NotLeader', 'x', { data: { appended: false, ...retryAfterMs, ...hint } });
}
