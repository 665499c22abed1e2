/** The source of `docs/copies/export.md`, and the faults that each of its recipes must survive. */
import { connect, listNamedSubscriptions } from 'decoraft/client';
import { operationId } from 'decoraft/internal/protocol';
import { createSecret } from 'decoraft/server';
import assert from 'node:assert/strict';
import { after } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../support/node-process.js';
import { createReader } from './reader.mjs';

export const LIMIT_MS = 180_000;
const IDS = ['a', 'b', 'c'];
const PORTS = [2171, 2172, 2173];
const ACCOUNTS = 100;
const PAGES = ['docs/copies/export.md', 'examples/export/README.md'];

/** Call it at the top of a `check.mjs`. @param ports Further ports that the recipe or its server needs. */
export async function createBank(ports) {
  const bank = new Bank(await createReader(PAGES, { ports: [...PORTS, ...ports] }));
  after(() => bank.close());
  return bank;
}

/** The nth booking has n cents, so a receiver can tell which are missing or out of order. */
class Bank {
  reader;
  /** The number of bookings that were started. */
  count = 0;
  #cluster;
  #nodes = [];
  /** The active one first. */
  #consumers = [];
  #consumerLine;

  constructor(reader) {
    this.reader = reader;
  }

  /** Starts the nodes, a recipe, and a standby of its consumer. Returns the other servers of the recipe. */
  async start(heading) {
    const { reader } = this;
    const secret = (reader.env.DECORAFT_SECRET = createSecret());
    this.#nodes = (await reader.follow('The source')).servers;
    this.#cluster = await connect(
      PORTS.map((port) => `127.0.0.1:${reader.port(port)}`),
      { secret, connectTimeoutMs: LIMIT_MS, sessionTimeoutMs: LIMIT_MS },
    );
    await this.#awaitNodes();
    const { servers } = await reader.follow(heading);
    this.#consumerLine = reader
      .blocks(heading)
      .findLast(({ mark }) => mark === 'start')
      .code.trim()
      .split('\n')
      .at(-1);
    this.#consumers = [servers.pop()];
    await this.#addStandby();
    return servers;
  }

  /**
   * Makes `total` bookings, and meanwhile kills the leader, the consumer and the receiver with SIGKILL. Then
   * kills leader and consumer together, between the delivery of some events and their acknowledgement.
   *
   * @param receiver `getLast` returns the highest booking that has arrived.
   */
  async run(total, receiver, context) {
    const faults = {
      leader: async () => this.#restartNode(await this.#findLeader()),
      consumer: () => this.#replaceConsumer(),
      receiver: () => receiver.restart(),
    };
    const awaitLast = (least) =>
      until(`booking ${least} has arrived`, async () => (await receiver.getLast()) >= least, LIMIT_MS);
    const share = total / 4;
    for (const [name, inject] of Object.entries(faults)) {
      const first = this.count;
      const booking = this.#book(share, share / 50);
      await awaitLast(first + share / 10);
      const arrived = await receiver.getLast();
      assert.ok(arrived < first + share, `all events have arrived before the ${name} was killed`);
      const startMs = performance.now();
      await Promise.all([inject(), booking, awaitLast(first + share)]);
      const seconds = ((performance.now() - startMs) / 1_000).toFixed(1);
      context.diagnostic(
        `killed the ${name} after event ${arrived}; event ${first + share} arrived ${seconds} s later`,
      );
    }
    await this.#loseAcknowledgement(awaitLast);
    await this.#book(total - this.count, share / 50);
    await awaitLast(total);
    await until('all is acknowledged', async () => (await this.#describe()).pendingEvents === 0, LIMIT_MS);
  }

  /** Stops the consumers with SIGTERM, which must end their processes. */
  async stopConsumers() {
    await Promise.all(this.#consumers.map((consumer) => consumer.kill('SIGTERM')));
    assert.equal((await this.#describe()).consumers, 0);
  }

  close() {
    return this.#cluster?.close();
  }

  async #loseAcknowledgement(awaitLast) {
    await until('all is acknowledged', async () => (await this.#describe()).pendingEvents === 0, LIMIT_MS);
    const leader = await this.#findLeader();
    const [consumer] = this.#consumers;
    void consumer.kill('SIGSTOP');
    const first = this.count + 1;
    await this.#book(100, 100);
    // The leader sends the events to the socket of the consumer meanwhile.
    await sleep(500);
    for (const node of this.#nodes) void node.kill('SIGSTOP');
    void consumer.kill('SIGCONT');
    await awaitLast(first);
    await Promise.all([consumer.kill('SIGKILL'), this.#nodes[leader].kill('SIGKILL')]);
    for (const node of this.#nodes) void node.kill('SIGCONT');
    assert.equal((await this.#describe()).pendingEvents, 100, 'the delivered events must be repeated');
    await Promise.all([this.#restartNode(leader), this.#replaceConsumer()]);
  }

  /** Pauses between the batches, so that faults hit a running export. */
  async #book(count, batchSize) {
    for (const end = this.count + count; this.count < end;) {
      const batch = Array.from({ length: Math.min(batchSize, end - this.count) }, () => {
        const cents = ++this.count;
        const args = [`account-${cents % ACCOUNTS}`, cents];
        const call = { machine: 'accounts', operation: operationId('book'), name: 'book', args };
        return this.#cluster.command(call, { timeoutMs: LIMIT_MS });
      });
      await Promise.all([...batch, sleep(100)]);
    }
  }

  async #describe() {
    const [record] = await listNamedSubscriptions(this.#cluster, { timeoutMs: LIMIT_MS });
    return record;
  }

  #awaitConsumers(count) {
    const isReached = async () => (await this.#describe())?.consumers === count;
    return until(`there are ${count} consumers`, isReached, LIMIT_MS).catch((cause) => {
      throw new Error(this.#consumers.map(({ output }) => output).join('\n'), { cause });
    });
  }

  async #addStandby() {
    await this.#awaitConsumers(1);
    this.#consumers.push(this.reader.start(this.#consumerLine));
    await this.#awaitConsumers(2);
  }

  async #replaceConsumer() {
    await this.#consumers.shift().kill('SIGKILL');
    await this.#addStandby();
  }

  async #findLeader() {
    return IDS.indexOf(
      await until('there is a leader', async () => (await this.#cluster.info()).leader, LIMIT_MS),
    );
  }

  async #restartNode(at) {
    await this.#nodes[at].kill('SIGKILL');
    this.#nodes[at] = this.reader.start(`npx tsx src/bank.ts ${IDS[at]}`);
    await this.#awaitNodes();
  }

  async #awaitNodes() {
    for (const port of PORTS) {
      const getLeader = () =>
        this.#cluster.info(`127.0.0.1:${this.reader.port(port)}`).then(
          ({ leader }) => leader,
          () => undefined,
        );
      await until('the node has a leader', getLeader, LIMIT_MS);
    }
  }
}

/**
 * Checks that messages `{ id, cents }` have all bookings, each under one ID of its own, and some more than once.
 *
 * @returns The bookings in the order of their first arrival.
 */
export function checkMessages(messages, total, context) {
  const ids = new Map();
  for (const { cents, id } of messages) {
    assert.equal(ids.get(cents) ?? id, id, `booking ${cents} has two IDs`);
    ids.set(cents, id);
  }
  const inOrderOfIds = [...ids].toSorted(([, left], [, right]) => (left < right ? -1 : 1));
  assertCountsUp(
    inOrderOfIds.map(([cents]) => cents),
    total,
  );
  assert.equal(new Set(ids.values()).size, total);
  assert.ok(messages.length > total, 'no message was repeated');
  context.diagnostic(`${total} events, and ${messages.length - total} repetitions with the same ID`);
  return [...ids.keys()];
}

/** Checks that `numbers` are 1 to `total`. */
export function assertCountsUp(numbers, total) {
  const at = numbers.findIndex((number, index) => number !== index + 1);
  assert.equal(at, -1, `booking ${numbers[at]} is in place ${at + 1}`);
  assert.equal(numbers.length, total);
}
