import type { StateMachine } from 'decoraft';
import {
  type Cluster,
  type ConsumeEventsOptions,
  DecoraftError,
  type EventBatchContext,
  NamedSubscription,
} from 'decoraft/client';
import type { WhenFull } from 'decoraft/internal/client';
import type { GroupLimits } from 'decoraft/internal/protocol';
import { entities } from 'decoraft/server';
import { onTestFinished } from 'vitest';
import { defineUncompiled } from '../../support/releases.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { LedgerClient } from './generated/ledger.client.js';
import { Ledger } from './generated/operations.js';

/** Cannot roll a command back, like some of Decoraft's own machines. */
class HastyLedger extends Ledger {
  static readonly $withoutRollback = true;
}
defineUncompiled(HastyLedger);

export const QUIET = { log: () => undefined };

export const createMachines = (): Record<string, StateMachine> => ({
  ledger: new Ledger(),
  hasty: new HastyLedger(),
  ledgers: entities(Ledger),
});

/** Returns `ok`, or the code of the error. */
export const getCode = (work: Promise<unknown>): Promise<string> =>
  work.then(
    () => 'ok',
    (thrown: unknown) => DecoraftError.from(thrown).code,
  );

export function subscribeToBookings(client: Cluster, whenFull: WhenFull = 'refuse', machine = 'ledger') {
  return new NamedSubscription(new LedgerClient(client, machine), {
    name: 'bookings',
    events: ['onBooked'],
    whenFull,
  });
}

/** Starts a consumer of the subscription `bookings` that records the texts of its successful batches. */
export function consumeBookings(
  client: Cluster,
  options: ConsumeEventsOptions & {
    readonly whenFull?: WhenFull;
    readonly handle?: (context: EventBatchContext) => unknown;
  } = {},
) {
  const { handle, whenFull, ...others } = options;
  const texts: string[] = [];
  const positions: string[] = [];
  const ended = getCode(
    subscribeToBookings(client, whenFull).consume(async (events, context) => {
      await handle?.(context);
      texts.push(...events.map(({ value }) => value.text));
      positions.push(...events.map(({ position }) => position));
    }, others),
  );
  return { texts, positions, ended };
}

/** Starts three nodes in virtual time, and a client. They are closed after the test. */
export async function startLedgers(limits: Partial<GroupLimits> = {}) {
  const log: string[] = [];
  const cluster = await VirtualCluster.start(
    { snapshotEntries: 10, snapshotTailEntries: 2, stateCheckEntries: 10 },
    {
      machines: createMachines,
      limits: () => limits,
      logger: { log: (level, message) => void log.push(`${level}: ${message}`) },
    },
  );
  onTestFinished(() => cluster.close());
  const client = await cluster.connect({ logger: QUIET });
  const ledger = new LedgerClient(client, 'ledger');
  await cluster.during(ledger.tag('start'));
  // The leader proposes the limits at its next maintenance.
  await cluster.pass(300);
  const book = (...texts: readonly string[]) =>
    cluster.during(Promise.all(texts.map((text) => getCode(ledger.book(text)))));
  return { cluster, client, ledger, book, log };
}
