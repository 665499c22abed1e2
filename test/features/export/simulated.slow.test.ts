import { type Cluster, DecoraftError, NamedSubscription } from 'decoraft/client';
import { entities } from 'decoraft/server';
import { simulateWith } from 'decoraft/internal/testing';
import { type Workload } from 'decoraft/testing';
import { expect, it } from 'vitest';
import { seeds } from '../../support/seeds.js';
import { LedgerClient } from './generated/ledger.client.js';
import { Ledger } from './generated/operations.js';
import { QUIET } from './support.js';

const KEYS = ['ada', 'bob', 'eve'];

const subscribe = (client: Cluster) =>
  new NamedSubscription(LedgerClient.entities(client, 'ledgers'), {
    name: 'bookings',
    events: ['onBooked'],
    whenFull: 'refuse',
  });

it.each(seeds(2))(
  'every event arrives in order while nodes fail and consumers are killed: %i',
  { tags: 'long' },
  async (seed) => {
    /** Like a table that stores its position in the same transaction. */
    const stored = new Map(KEYS.map((key) => [key, [] as number[]]));
    const seen = new Map<string, string>();
    const problems: string[] = [];
    const consumers = new Map<string, { kill(): void }>();
    let last = { position: '', fencingToken: 0 };
    let counts: readonly number[] = [];
    let isCreated = false;
    const consume = (client: Cluster, random: () => number) =>
      subscribe(client)
        .consume(
          (events, { fencingToken }) => {
            if (random() < 0.1) throw new Error('the receiver is down');
            if (fencingToken < last.fencingToken)
              problems.push(`the deposed consumer ${fencingToken} has run`);
            for (const { key, position, value } of events) {
              const identity = `${key} ${value.number}`;
              if ((seen.get(position) ?? identity) !== identity) problems.push(`${position} has two events`);
              seen.set(position, identity);
              if (position > last.position) stored.get(key)!.push(value.number);
              last = { position: position > last.position ? position : last.position, fencingToken };
            }
            if (random() < 0.1) throw new Error('the response is lost');
          },
          { batchSize: 5, maxRetryDelayMs: 200 },
        )
        .catch((thrown: unknown) => problems.push(String(thrown)));
    const workload: Workload = async ({ client, name, random, record, spawn }) => {
      if (!isCreated)
        await record('create', () =>
          subscribe(client)
            .create()
            .then(() => (isCreated = true), ignoreOutage),
        );
      if (!isCreated) return;
      if (!consumers.has(name) || random() < 0.015) {
        consumers.get(name)?.kill();
        consumers.set(
          name,
          spawn((own) => consume(own, random), { sessionTimeoutMs: 5_000, logger: QUIET }),
        );
      }
      const ledger = LedgerClient.entities(client, 'ledgers').get(KEYS[Math.floor(random() * KEYS.length)]!);
      await record(
        'book',
        () => (random() < 0.8 ? ledger.book('now') : ledger.bookLater(50, 'later')) as Promise<unknown>,
      );
    };
    await simulateWith({
      seed,
      machines: { ledgers: () => entities(Ledger) },
      workload,
      lastRound: async (context) => {
        const { client, name, sleep } = context;
        // In some runs, a member is down from the start, so that the subscription is only created now.
        for (let left = 30; left > 0; left--) await workload(context);
        await sleep(12_000);
        const ledgers = LedgerClient.entities(client, 'ledgers');
        counts = await Promise.all(KEYS.map((key) => ledgers.get(key).getCount()));
        consumers.get(name)?.kill();
      },
      durationMs: 10_000,
      thinkMs: 60,
      settings: { snapshotEntries: 50, snapshotTailEntries: 5, stateCheckEntries: 50 },
    });
    expect(problems).toEqual([]);
    expect(Math.min(...counts)).toBeGreaterThan(5);
    expect([...stored.values()]).toEqual(counts.map((length) => Array.from({ length }, (_, at) => at + 1)));
  },
);

/** The first use needs a response from every member. */
function ignoreOutage(thrown: unknown): void {
  if (!(thrown instanceof DecoraftError) || thrown.code !== 'SchemaMismatch') throw thrown;
}
