/**
 * Draws messages that decode, with extreme numbers, sizes and orders. Most are close to valid, so that they
 * get far.
 */
import type { Random } from '../../toolkit/base/index.js';
import {
  type Call,
  CONSISTENCIES,
  encodeQuery,
  encodeSessionPositions,
  encodeWatchRequest,
  getOpenedSession,
  KEYS_MACHINE,
  KEYS_NAME,
  machineId,
  MAX_BATCH_CALLS,
  operationId,
  type Proposal,
  type Reply,
  type RequestId,
  type SessionId,
  type SubscriptionId,
  toJson,
  toKeyedArguments,
} from '../../toolkit/protocol/index.js';
import { decodeValue, encodeValue } from '../../toolkit/rpc/index.js';
import type { ApiRequest } from '../../toolkit/rpc/server/index.js';
import { choose, integerBetween } from '../scheduler.js';
import { STASHES, TARGET } from './target.js';

const INTEGERS = [0, 1, 2, 255, 2 ** 31, 2 ** 32 - 2, 2 ** 32, 2 ** 53 - 2, 2 ** 53 - 1];
const NUMBERS = [...INTEGERS, -1, -0, 0.5, 100, 20_000, 1e308, Infinity, -Infinity, Number.NaN];
const KEYS = ['a', 'b', '', '0', '__proto__', 'constructor', 'toString', 'length', 'then', 'credits'];
const TEXT_LENGTHS = [300, 16_000, 17_000, 100_000];
/** The levels of a recursive type that fit into the depth of a value. */
const MAX_FILTER_LEVELS = 30;
const PATHS = ['', 'openapi.json', '%', '__proto__/toString', `${TARGET}/constructor`, `${KEYS_NAME}/once`];
const BODIES = [
  '',
  '{',
  'null',
  '[]',
  '{"key":"\\ud800"}',
  `{"filter":${'['.repeat(20_000)}${']'.repeat(20_000)}}`,
];

/** A method, its arguments by name in the order of its parameters, and the key of a stash. */
type NamedCall = [method: string, args: object, key?: string];

/** The messages of one client, which remembers the sessions and subscriptions that it has received. */
export class HostileMessages {
  readonly #random: Random;
  /** The next sequence number by session. */
  readonly #sessions = new Map<SessionId, number>();
  readonly #subscriptions: SubscriptionId[] = [];
  /** The highest index in a reply. The IDs of other clients are below it. */
  #lastIndex = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  /** Records that a proposal has succeeded. */
  noteApplied(proposal: Proposal, reply: Reply): void {
    const { index } = reply;
    this.#lastIndex = Math.max(this.#lastIndex, index);
    if (proposal.kind === 'open-session') this.#sessions.set(getOpenedSession(reply, decodeValue), 1);
    if (proposal.kind === 'close-session') this.#sessions.delete(proposal.session);
    if (proposal.kind === 'subscribe') this.#subscriptions.push(index as SubscriptionId);
  }

  drawProposal(): Proposal {
    const drawCommand = (): Proposal => {
      const count = this.#pick(1, 1, 2, 2, 5, this.#rarely(MAX_BATCH_CALLS, 3));
      const calls = Array.from({ length: count }, () =>
        this.#maybeAddKey(this.#createCall(...this.#drawCommand())),
      );
      return { kind: 'command', origin: this.#drawOrigin(count), calls };
    };
    const drawSubscribe = (): Proposal => ({
      kind: 'subscribe',
      origin: this.#drawOrigin(1),
      ...this.#createCall('onPublished', { topic: this.#drawText() }),
    });
    return this.#pick<() => Proposal>(
      drawCommand,
      drawCommand,
      drawCommand,
      drawSubscribe,
      drawSubscribe,
      () => ({ kind: 'open-session', timeoutMs: this.#pick(0, 1, 5_000, 0xffff_ffff, 0xffff_ffff) }),
      () => ({ kind: 'unsubscribe', origin: this.#drawOrigin(1), subscription: this.#drawSubscription() }),
      () =>
        this.#pick<Proposal>(
          { kind: 'withdraw', origin: this.#drawOrigin(1) },
          { kind: 'close-session', session: this.#drawSession() },
          { kind: 'expire-sessions', sessions: [this.#drawId() as SessionId] },
          { kind: 'configure', onlyFirst: false, limits: { sessions: 1 } },
          { kind: 'hold-upgrades', isHeld: true },
          { kind: 'advance-time' },
          { kind: 'user-turns', users: ['simulation-hostile'] },
        ),
    )();
  }

  drawQuery(count = this.#pick(1, 2, this.#rarely(MAX_BATCH_CALLS, 3))): Uint8Array {
    const calls = Array.from({ length: count }, () =>
      this.#pick(
        () => this.#createCall('read', { bytes: this.#pick(...NUMBERS) }),
        () => this.#createCall('count', { filter: this.#drawFilter() }),
      )(),
    );
    const minIndex = this.#rarely(this.#pick(...INTEGERS), 0);
    return encodeQuery({ calls, cluster: 0, consistency: this.#pick(...CONSISTENCIES), minIndex });
  }

  /** Draws a request of `keep-alive` or `events`. */
  drawPositions(): Uint8Array {
    const positions = Array.from({ length: this.#pick(0, 1, 3, this.#rarely(2_000, 3)) }, () => ({
      subscription: this.#drawSubscription(),
      position: { index: this.#drawId(), ordinal: this.#pick(0, 0xffff_ffff) },
    }));
    return encodeSessionPositions({ session: this.#drawSession(), positions });
  }

  /** @param stream The first item of a stream of live queries. */
  drawWatch(stream: Uint8Array): Uint8Array {
    const drawIds = (count: number) => Array.from({ length: count }, () => this.#drawId());
    const count = this.#pick(1, 2, 30);
    const added = drawIds(this.#rarely(0, count));
    return encodeWatchRequest({ stream, removed: drawIds(2), added, query: this.drawQuery(count) });
  }

  /** Draws a request to the HTTP API. */
  drawRequest(token: string | undefined): Omit<ApiRequest, 'ended'> {
    const [usualMethod, [operation, args, key]] = this.#pick<() => ['GET' | 'POST', NamedCall]>(
      () => ['POST', this.#drawCommand()],
      () => ['POST', this.#drawCommand()],
      () => [this.#pick('GET', 'POST'), ['count', { filter: this.#drawFilter() }]],
      () => ['GET', ['read', { bytes: this.#pick(...NUMBERS) }]],
      () => ['GET', ['onPublished', { topic: this.#drawText() }]],
    )();
    const method = this.#rarely(this.#pick('GET', 'POST', 'OPTIONS'), usualMethod);
    const texts = Object.entries(args).map(([name, value]): [string, string] => [
      name,
      typeof value === 'string' ? value : toJson(value),
    ]);
    const body = this.#rarely(this.#pick(...BODIES), toJson(this.#rarely(this.#addKeys(args), args)));
    const instance = key === undefined ? TARGET : `${STASHES}/${key}`;
    return {
      method,
      path: `/api/${this.#rarely(this.#pick(...PATHS), `${instance}/${operation}`)}`,
      query: method === 'GET' ? String(new URLSearchParams(texts)) : '',
      headers: {
        authorization: token && `Bearer ${token}`,
        'content-type': 'application/json',
        accept: this.#pick('*/*', 'text/event-stream'),
        'idempotency-key': this.#pick(undefined, this.#drawText(), String(this.#drawId())),
        'last-event-id': this.#rarely(Array.from({ length: 5 }, () => this.#drawId()).join('-'), undefined),
      },
      remoteAddress: 'hostile:1',
      isEncrypted: true,
      certificate: undefined,
      async readBody(intake) {
        intake.hold(body.length);
        return new TextEncoder().encode(body);
      },
    };
  }

  #drawCommand(): NamedCall {
    const drawNumber = (): number => this.#pick(...NUMBERS.slice(0, -1));
    return this.#pick<() => NamedCall>(
      () => ['update', { patch: this.#addKeys({ name: 'n', tags: [this.#addKeys({ label: 'l' })] }) }],
      () => [
        'put',
        {
          key: this.#pick(...KEYS),
          position: this.#rarely(Number.NaN, drawNumber()),
          value: this.#drawValue(2),
          fails: this.#rarely(true, false),
        },
      ],
      () => ['publish', { topic: this.#pick(...KEYS), bytes: this.#pick(0, 100, 20_000, -1) }],
      () => ['publishLater', { delayMs: drawNumber(), topic: this.#pick(...KEYS) }],
      () => ['append', { text: this.#drawText() }, this.#pick(...KEYS)],
      () => ['multiply', { to: this.#pick(...KEYS), generations: drawNumber() }, this.#pick(...KEYS)],
    )();
  }

  /** Adds an idempotency key, as only the HTTP API should. */
  #maybeAddKey(call: Call): Call {
    if (this.#random() > 0.1) return call;
    const keyed = { key: this.#drawText(), fingerprint: this.#pick(...KEYS), call: this.#maybeAddKey(call) };
    const args = encodeValue(this.#rarely(this.#drawValue(2), toKeyedArguments(keyed))).slice();
    return { machine: KEYS_MACHINE, operation: operationId(this.#rarely('keep', 'once')), args };
  }

  #createCall(method: string, named: object, key?: string): Call {
    const values: unknown[] = Object.values(named);
    const [machine, args] = key === undefined ? [TARGET, values] : [STASHES, [key, ...values]];
    const isValid = this.#random() > 0.02;
    return {
      machine: machineId(isValid ? machine : this.#pick(TARGET, STASHES, 'unknown')),
      operation: operationId(isValid ? method : this.#pick(method, 'read', 'update', 'unknown')),
      args: encodeValue(isValid ? args : this.#drawValue(3)).slice(),
    };
  }

  #drawOrigin(count: number): RequestId {
    const session = this.#drawSession();
    const next = this.#sessions.get(session) ?? 1;
    const sequence = this.#rarely(this.#pick(...INTEGERS, next - 1), Math.min(next, Number.MAX_SAFE_INTEGER));
    const previous = Math.max(0, sequence - 1);
    // A client that skips a number must acknowledge it, so an acknowledgement of 0 soon blocks the session.
    const acknowledged = this.#pick(previous, previous, 0, this.#rarely(this.#pick(...INTEGERS), 0));
    if (this.#sessions.has(session) && sequence === next) this.#sessions.set(session, next + count);
    return { session, sequence, acknowledged };
  }

  #drawSession(): SessionId {
    const own = [...this.#sessions.keys()].slice(-8);
    return own.length > 0 && this.#random() > 0.1 ? choose(this.#random, own) : (this.#drawId() as SessionId);
  }

  #drawSubscription(): SubscriptionId {
    return this.#pick(...this.#subscriptions.slice(-4), this.#drawId() as SubscriptionId);
  }

  #drawId(): number {
    return this.#rarely(this.#pick(...INTEGERS), integerBetween(this.#random, 0, this.#lastIndex + 10));
  }

  #drawText(): string {
    return this.#random() < 0.3 ? 'x'.repeat(this.#pick(...TEXT_LENGTHS)) : this.#pick(...KEYS);
  }

  #drawFilter(): unknown {
    let filter: unknown = { op: this.#rarely('invalid', 'is'), value: 'x' };
    for (let left = this.#pick(0, 3, MAX_FILTER_LEVELS); left > 0; left--)
      filter = { op: 'or', items: [filter] };
    return filter;
  }

  #drawValue(depth: number): unknown {
    const drawPart = (): unknown => (depth > 0 ? this.#drawValue(depth - 1) : null);
    return this.#pick<() => unknown>(
      () => this.#pick<unknown>(null, undefined, true, 2n ** 70n, ...KEYS),
      () => this.#pick(...NUMBERS),
      () => this.#pick<unknown>(new Date(this.#pick(...NUMBERS)), new Uint8Array(3)),
      () => [drawPart(), drawPart()],
      () => new Map([[drawPart(), drawPart()]]),
      () => new Set([drawPart()]),
      () => ({ [this.#pick(...KEYS)]: drawPart() }),
    )();
  }

  #addKeys(declared: object): object {
    return this.#random() < 0.5
      ? declared
      : { ...declared, [this.#pick(...KEYS.slice(4))]: this.#drawValue(1) };
  }

  #pick<Choice>(...choices: readonly Choice[]): Choice {
    return choices[integerBetween(this.#random, 0, choices.length)] as Choice;
  }

  #rarely<Choice>(rare: Choice, usual: Choice): Choice {
    return this.#random() < 0.1 ? rare : usual;
  }
}
