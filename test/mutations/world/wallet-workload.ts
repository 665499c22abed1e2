import { type LiveQuery, NamedSubscription, type Unsubscribe } from 'decoraft/client';
import { hasCode } from 'decoraft/internal/base';
import type { InvariantViolated, SimulationOptions, WorkloadContext } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import {
  assertCommands,
  createViolation,
  EventSequence,
  findUnsettled,
  Replies,
} from '../../swarm/wallets/books.js';
import { BANK, Flag, FlagClient, type Statement, Wallet, WalletClient } from '../../swarm/wallets/wallet.js';
import { failOnSessionExpiry } from '../../swarm/ledger/workload.js';

const KEYS = Array.from({ length: 12 }, (_, at) => `w${at}`);
/** Few, so that messages of one pair are in flight together. */
const PAYEES = [BANK, ...KEYS.slice(0, 4)];
const MAX_HOPS = 5;
const FLAGS_PER_CLIENT = 4;
/** Clients are busy for this long after each phase of a split. Otherwise they only use a part of their rounds. */
const BUSY_MS = 40;
const CALM_SHARE = 0.04;
const MAX_TIMER_MS = 3_000;
const GUEST_TIMEOUT_MS = 5_000;
const POLL_INTERVAL_MS = 500;
/** Without faults, only timers and the sessions of killed guests take time. */
/** A live query stays on a node that has lost its power until the keep-alive of the connection fails. */
const SETTLE_MS = 30_000;

/** The knowledge of all clients of a run. */
interface Shared {
  readonly timeoutMs: number;
  readonly users: Map<string, WalletUser>;
  /** The highest count that any reply has shown, by key. */
  readonly counts: Map<string, number>;
  readonly replies: Replies;
  /** The final state of the wallets. */
  readonly statements: Map<string, Statement>;
}

/**
 * Clients that use everything that entities have, and check in the end that nothing was lost or repeated.
 *
 * @param getSinceSplitMs Returns the time since a split has entered another phase.
 */
export function walletWorkload(
  timeoutMs: number,
  getSinceSplitMs: () => number,
): Pick<SimulationOptions, 'checks' | 'lastRound' | 'machines' | 'workload'> {
  const shared: Shared = {
    timeoutMs,
    users: new Map(),
    counts: new Map(),
    replies: new Replies(),
    statements: new Map(),
  };
  const getUser = (context: WorkloadContext): WalletUser => {
    const user = shared.users.get(context.name) ?? new WalletUser(context, shared);
    shared.users.set(context.name, user);
    return user;
  };
  return {
    machines: { wallets: () => entities(Wallet), flags: () => entities(Flag), [BANK]: () => new Wallet() },
    workload: async (context) => {
      const isBusy = getSinceSplitMs() < BUSY_MS;
      if (isBusy || context.random() < CALM_SHARE) await getUser(context).round(isBusy);
    },
    lastRound: (context) => getUser(context).lastRound(),
    checks: [() => ({ ended: (history) => assertCommands(shared.statements, history) })],
  };
}

class WalletUser {
  readonly #context: WorkloadContext;
  readonly #shared: Shared;
  readonly #wallets;
  readonly #flags;
  /** Whether each flag exists; missing after a call with an unknown outcome. */
  readonly #isSet = new Map<string, boolean>();
  readonly #counts = new Map<string, number>();
  readonly #subscriptions = new Map<string, { events: EventSequence; unsubscribe: Unsubscribe }>();
  readonly #live = new Map<string, LiveQuery<number>>();
  /** The events of this client's named subscription by key, once it exists. */
  #named: ReadonlyMap<string, EventSequence> | undefined;
  readonly #pending = new Set<Promise<unknown>>();
  readonly #guests: { kill(): void }[] = [];
  #lastNumber = 0;
  #failure: { readonly thrown: unknown } | undefined;
  #isWorking = true;

  constructor(context: WorkloadContext, shared: Shared) {
    const { timeoutMs } = shared;
    this.#context = context;
    this.#shared = shared;
    this.#wallets = WalletClient.entities(context.client, 'wallets', { timeoutMs });
    this.#flags = FlagClient.entities(context.client, 'flags', { timeoutMs });
  }

  async round(isBusy: boolean): Promise<void> {
    if (this.#failure) throw this.#failure.thrown;
    for (const [key, { unsubscribe }] of this.#subscriptions)
      if (unsubscribe.status.kind === 'ended')
        throw createViolation('gapless-events', `the subscription to ${key} has ended`);
    const { random } = this.#context;
    const ticket = random();
    if (ticket < 0.3 || (isBusy && random() < 0.6)) await this.#sendSome();
    else if (ticket < 0.42) await this.#flip();
    else if (ticket < 0.52) await this.#read(ticket < 0.47 ? 'session' : 'linearizable');
    else if (ticket < 0.72) await this.#toggleSubscription(ticket < 0.6);
    else if (ticket < 0.82) this.#watch();
    else if (ticket < 0.86) await this.#list();
    else if (ticket < 0.93) this.#replaceGuest();
    else await this.#consume();
  }

  /** Awaits the other clients, and then the effects of all that they have begun. */
  async lastRound(): Promise<void> {
    const { sleep } = this.#context;
    const { statements, users } = this.#shared;
    for (const guest of this.#guests) guest.kill();
    await Promise.all(this.#pending);
    this.#isWorking = false;
    while ([...users.values()].some((user) => user.#isWorking)) await sleep(POLL_INTERVAL_MS);
    for (let waitedMs = 0; ; waitedMs += POLL_INTERVAL_MS) {
      await sleep(POLL_INTERVAL_MS);
      if (this.#failure) throw this.#failure.thrown;
      const read = async (key: string) =>
        [key, await this.#get(key).with({ consistency: 'linearizable' }).read()] as const;
      const current = new Map(await Promise.all([...KEYS, BANK].map(read)).catch(fail));
      const missing = findUnsettled(current) ?? this.#findMissing(current);
      for (const [key, statement] of current) statements.set(key, statement);
      if (!missing) return;
      if (waitedMs > SETTLE_MS) throw missing;
    }
  }

  #findMissing(statements: ReadonlyMap<string, Statement>): InvariantViolated | undefined {
    for (const [key, { count }] of statements) {
      const missing = this.#getSequences(key).flatMap((events) => events.findMissing(count) ?? []);
      if (missing[0]) return missing[0];
      const { status = 'live', value = count } = this.#live.get(key)?.getSnapshot() ?? {};
      if (status !== 'live' || value !== count)
        return createViolation('live-queries-converge', `${key} is ${status} at ${value}, not ${count}`);
    }
    return undefined;
  }

  /** Does not await the replies, so that commands for one key are in flight when it moves. */
  async #sendSome(): Promise<void> {
    const { random } = this.#context;
    if (this.#pending.size > 30) await Promise.race(this.#pending);
    const key = this.#pick([...KEYS, BANK]);
    for (let left = 1 + Math.floor(random() * 3); left > 0; left--) {
      const sending = this.#send(key)
        .catch((thrown: unknown) => void (this.#failure ??= { thrown }))
        .finally(() => this.#pending.delete(sending));
      this.#pending.add(sending);
    }
  }

  async #send(key: string): Promise<void> {
    const { name, random, record } = this.#context;
    const [wallet, number, ticket] = [this.#get(key), ++this.#lastNumber, random()];
    const sequences = this.#getSequences(key);
    const call = (): Promise<number> => {
      if (ticket < 0.15) return wallet.remind(name, number, Math.floor(random() * MAX_TIMER_MS));
      const route = Array.from({ length: Math.floor(random() ** 2 * MAX_HOPS) }, () => this.#pick(PAYEES));
      return wallet.add(name, number, route);
    };
    const count = await record({ key, number }, () => failOnSessionExpiry(call()));
    if (count === undefined) return;
    this.#shared.replies.add(key, { client: name, number, count });
    for (const events of sequences) events.expect(count);
    for (const counts of [this.#counts, this.#shared.counts])
      counts.set(key, Math.max(count, counts.get(key) ?? 0));
  }

  async #flip(): Promise<void> {
    const key = `${this.#context.name}/${Math.floor(this.#context.random() * FLAGS_PER_CLIENT)}`;
    const wasSet = this.#isSet.get(key);
    this.#isSet.delete(key);
    const isSet = await this.#flags.get(key).flip();
    if (isSet === wasSet)
      throw createViolation('commands-once', `the flag ${key} was ${isSet} twice in a row`);
    this.#isSet.set(key, isSet);
  }

  async #list(): Promise<void> {
    const listed = new Set<string>();
    for await (const key of this.#flags.keys()) listed.add(key);
    for (const [key, isSet] of this.#isSet)
      if (listed.has(key) !== isSet)
        throw createViolation('keys-are-listed', `the flag ${key} is ${isSet ? 'missing' : 'still listed'}`);
  }

  async #read(consistency: 'linearizable' | 'session'): Promise<void> {
    const key = this.#pick(KEYS);
    const known = (consistency === 'session' ? this.#counts : this.#shared.counts).get(key) ?? 0;
    const count = await this.#get(key).with({ consistency }).count();
    if (count < known)
      throw createViolation(
        'fresh-reads',
        `a ${consistency} read of ${key} returned ${count} after ${known}`,
      );
    this.#counts.set(key, Math.max(count, this.#counts.get(key) ?? 0));
  }

  async #toggleSubscription(mayEnd: boolean): Promise<void> {
    const key = this.#pick(KEYS);
    const known = this.#subscriptions.get(key);
    if (known && !mayEnd) return;
    this.#subscriptions.delete(key);
    if (known) return known.unsubscribe();
    const events = new EventSequence(`the subscription of ${this.#context.name} to ${key}`);
    const unsubscribe = await this.#get(key).onChanged((count) => this.#guard(() => events.receive(count)));
    this.#subscriptions.set(key, { events, unsubscribe });
  }

  #watch(): void {
    const key = this.#pick(KEYS);
    if (this.#live.has(key)) return;
    const query = this.#get(key).live.count();
    let last = 0;
    query.subscribe(({ value = last }) => {
      if (value < last)
        this.#failure ??= { thrown: createViolation('fresh-reads', `live: ${value} after ${last}`) };
      last = value;
    });
    this.#live.set(key, query);
  }

  async #consume(): Promise<void> {
    if (this.#named) return;
    const { name } = this.#context;
    const named = new NamedSubscription(this.#wallets, { name, events: ['onChanged'], whenFull: 'refuse' });
    try {
      await named.create({ timeoutMs: this.#shared.timeoutMs });
    } catch (thrown) {
      // The first named subscription of a group needs a response from all its members.
      if (hasCode(thrown, 'SchemaMismatch')) return;
      throw thrown;
    }
    const sequences = new Map(KEYS.map((key) => [key, new EventSequence(`the consumer ${name} of ${key}`)]));
    this.#named = sequences;
    let last = '';
    const consuming = named.consume((events) => {
      // A batch may be repeated.
      for (const { key, position, value } of events.filter((event) => event.position > last)) {
        last = position;
        this.#guard(() => sequences.get(key)!.receive(value));
      }
    });
    consuming.catch((thrown: unknown) => void (this.#failure ??= { thrown }));
  }

  /** Kills the last guest, whose session then expires, and starts one that enters some wallets. */
  #replaceGuest(): void {
    const keys = new Set([this.#pick(KEYS), this.#pick(KEYS), this.#pick(KEYS)]);
    const closesAfterMs = this.#context.random() * MAX_TIMER_MS;
    this.#guests.pop()?.kill();
    const guest = this.#context.spawn(
      async (client) => {
        const wallets = WalletClient.entities(client, 'wallets');
        await Promise.all(Array.from(keys, (key) => wallets.get(key).enter()));
        setTimeout(() => void client.close(), closesAfterMs);
      },
      { sessionTimeoutMs: GUEST_TIMEOUT_MS },
    );
    this.#guests.push(guest);
  }

  #getSequences(key: string): readonly EventSequence[] {
    return [this.#subscriptions.get(key)?.events ?? [], this.#named?.get(key) ?? []].flat();
  }

  #get(key: string): WalletClient {
    const { timeoutMs } = this.#shared;
    return key === BANK
      ? new WalletClient(this.#context.client, BANK, { timeoutMs })
      : this.#wallets.get(key);
  }

  #pick(keys: readonly string[]): string {
    return keys[Math.floor(this.#context.random() * keys.length)]!;
  }

  /** The client would catch the errors of a listener. */
  #guard(check: () => void): void {
    try {
      check();
    } catch (thrown) {
      this.#failure ??= { thrown };
    }
  }
}

/** The simulator would excuse the errors that faults may cause. */
function fail(thrown: unknown): never {
  throw createViolation('served-after-healing', String(thrown));
}
