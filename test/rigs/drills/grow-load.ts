import { deepStrictEqual } from 'node:assert';
import { randomInt } from 'node:crypto';
import type { Cluster } from 'decoraft/client';
import { callEach } from '../../../bench/state/rig.js';
import { AccountClient } from '../../toolkit/state-machine/entities/generated/account.client.js';
import { RoomClient } from '../../toolkit/state-machine/entities/generated/room.client.js';
import { until } from '../../support/node-process.js';

/** The first rooms have a subscriber each, and send messages to each other. */
const BUSY_ROOMS = 64;
const ACCOUNTS = 1_000;
const FIRST_BALANCE = 100;
const FIRST_TEXT = 'x'.repeat(200);
const IN_FLIGHT = 500;
const VERIFYING = { consistency: 'linearizable', timeoutMs: 120_000 } as const;

/** A text that a client has posted or told. */
interface Sent {
  readonly text: string;
  /** Texts with the same source must arrive in order. */
  readonly source: string;
  isAcknowledged: boolean;
}

const getRoom = (cluster: Cluster, at: number) => RoomClient.entities(cluster, 'rooms').get(`room-${at}`);
const getAccount = (cluster: Cluster, at: number) => AccountClient.entities(cluster, 'accounts').get(`${at}`);

/** Clients with default options that call entities. They never repeat a call themselves. */
export class EntityLoad {
  /** The errors of calls, until the drill takes them. */
  readonly failures: string[] = [];
  readonly #clients: readonly Cluster[];
  readonly #size: number;
  /** By the receiving room, in the order of the calls. */
  readonly #sent = new Map<number, Sent[]>();
  readonly #events = Array.from({ length: BUSY_ROOMS }, (): string[] => []);
  #count = 0;

  constructor(clients: readonly Cluster[], size: number) {
    this.#clients = clients;
    this.#size = size;
  }

  /** Creates the rooms, and subscribes. */
  async prepare(): Promise<void> {
    await callEach(0, this.#size, IN_FLIGHT, (at) => getRoom(this.#getClient(at), at).post(FIRST_TEXT));
    for (const [at, events] of this.#events.entries())
      await getRoom(this.#getClient(at + 1), at).onPosted((text) => events.push(text));
  }

  /** Makes one random call. Never rejects. */
  readonly call = async (): Promise<void> => {
    const [any, busy] = [randomInt(this.#size), randomInt(BUSY_ROOMS)];
    const client = this.#getClient(busy);
    const calls = [
      () => this.#post(busy, any),
      () => this.#post(busy, busy),
      () => this.#tell(busy, any),
      () => this.#tell(busy, (busy + randomInt(1, 4)) % BUSY_ROOMS),
      () => getAccount(client, randomInt(ACCOUNTS)).transfer(`${randomInt(ACCOUNTS)}`, 1),
      async () => deepStrictEqual((await getRoom(this.#getClient(any), any).list())[0], FIRST_TEXT),
    ];
    await calls[randomInt(calls.length)]!().catch((error: unknown) => this.failures.push(String(error)));
  };

  /** Throws unless the entities and the events match the calls. @returns A summary. */
  async verify(cluster: Cluster): Promise<string> {
    await until('the money is complete', async () => {
      const reads = Array.from({ length: ACCOUNTS }, (_, at) =>
        getAccount(cluster, at).with(VERIFYING).getBalance(),
      );
      return (await Promise.all(reads)).reduce((sum, each) => sum + each) === ACCOUNTS * FIRST_BALANCE;
    });
    await callEach(0, this.#size, IN_FLIGHT, (at) => this.#verifyRoom(cluster, at));
    const keys = await Array.fromAsync(RoomClient.entities(cluster, 'rooms', VERIFYING).keys());
    deepStrictEqual(keys, Array.from({ length: this.#size }, (_, at) => `room-${at}`).toSorted());
    const acknowledged = [...this.#sent.values()].flat().filter((sent) => sent.isAcknowledged);
    const messages = acknowledged.filter(({ text }) => text.includes(':')).length;
    return (
      `${acknowledged.length - messages} posts and ${messages} messages arrived once and in order; ` +
      `${this.#events.flat().length} events without a gap; the money is complete; ${keys.length} keys listed once`
    );
  }

  async #verifyRoom(cluster: Cluster, at: number): Promise<void> {
    const [first, ...texts] = await getRoom(cluster, at).with(VERIFYING).list();
    const sent = this.#sent.get(at) ?? [];
    deepStrictEqual(first, FIRST_TEXT);
    // A call that has failed may have run.
    const expected = sent.filter(({ isAcknowledged, text }) => isAcknowledged || texts.includes(text));
    deepStrictEqual(texts.toSorted(), expected.map(({ text }) => text).toSorted());
    for (const source of new Set(sent.map((each) => each.source))) {
      const ordered = sent.flatMap((each) =>
        each.source === source && each.isAcknowledged ? each.text : [],
      );
      deepStrictEqual(
        texts.filter((text) => ordered.includes(text)),
        ordered,
      );
    }
    const events = this.#events[at];
    if (!events) return;
    await until(`the events of room-${at} have arrived`, () => events.length >= texts.length);
    deepStrictEqual(events, texts);
  }

  #getClient(number: number): Cluster {
    return this.#clients[number % this.#clients.length]!;
  }

  #post(client: number, to: number): Promise<void> {
    const text = `${++this.#count}`;
    const source = `client-${client % this.#clients.length}`;
    return this.#record(to, source, text, getRoom(this.#getClient(client), to).post(text));
  }

  #tell(from: number, to: number): Promise<void> {
    const [source, text] = [`room-${from}`, `${++this.#count}`];
    const call = getRoom(this.#getClient(from), from).tell('rooms', `room-${to}`, text);
    return this.#record(to, source, `${source}: ${text}`, call);
  }

  async #record(room: number, source: string, text: string, call: Promise<unknown>): Promise<void> {
    const sent = { source, text, isAcknowledged: false };
    this.#sent.set(room, [...(this.#sent.get(room) ?? []), sent]);
    await call;
    sent.isAcknowledged = true;
  }
}
