import { describe, expect, it } from 'vitest';
import { type Data, Queues } from '../src/index.js';
import type {
  Delivered,
  Enqueued,
  Pending,
  QueueSummary,
  ReceiveResponse,
} from '../src/queue/queue-state.js';
import { MachineLog } from './support/machine-log.js';

const DAY_MS = 86_400_000;

/** One client of a `Queues` machine, whose replicas are compared after every entry. */
function start() {
  const log = new MachineLog(() => new Queues());
  const session = log.open();
  const call = (name: string, ...args: readonly unknown[]): unknown => log.command(session, name, ...args);
  const waiter = call('register');
  let requestId = 0;
  return {
    log,
    call,
    enqueue: (name: string, body: Data, delayMs = 0) =>
      (call('enqueue', name, { body, delayMs }) as Enqueued).id,
    receive(name: string, max = 1): readonly Delivered[] {
      const request = { waiter, requestId: ++requestId, max, visibilityMs: 1_000, shouldWait: false };
      const response = call('receive', name, request) as ReceiveResponse;
      return response.kind === 'delivered' ? response.items : [];
    },
    summarize: (name: string) => log.query('getSummary', name) as QueueSummary,
  };
}

const nest = (levels: number): Data => (levels === 0 ? 'core' : [nest(levels - 1)]);

describe('the tasks of queues', () => {
  it('share one timer, and run in order, 1,000 per entry', { tags: 'slow' }, () => {
    const { call, enqueue, log, receive, summarize } = start();
    for (let body = 0; body < 2_500; body++) enqueue('reminders', body, DAY_MS);
    call('repeat', 'ticks', 'key', 'tick', 2 * DAY_MS);
    call('configure', 'mail', { rateLimit: 5 });
    enqueue('mail', 'hello');
    expect(receive('mail')).toHaveLength(1);
    expect(log.timers).toBe(1);

    log.join();
    log.pass(DAY_MS);
    expect([summarize('mail').ready, summarize('reminders').ready]).toEqual([1, 998]);
    log.pass(0);
    log.pass(0);
    expect(receive('reminders', 1_000).map(({ body }) => body)).toEqual([...Array(1_000).keys()]);
    expect(summarize('reminders')).toMatchObject({ ready: 1_500, delayed: 0, oldestReadyMs: log.timeMs });
    log.assertAgreement();
  });

  it('still run, and can be cancelled, on a replica that starts from a snapshot', () => {
    const { call, enqueue, log, receive } = start();
    const [removed] = [enqueue('q', 'removed', 500), enqueue('q', 'delayed', 500), enqueue('q', 'expires')];
    receive('q');
    call('repeat', 'q', 'key', 'repeated', 2_000);

    log.join();
    expect(call('remove', 'q', removed)).toBe(true);
    enqueue('q', 'new', 700);
    log.pass(2_000);
    expect(log.timers).toBe(1);
    expect(receive('q', 10).map(({ body }) => body)).toEqual(['delayed', 'new', 'expires', 'repeated']);
    log.assertAgreement();
  });

  it('cannot be stopped by an item that fits in a command, but not in a delivery', () => {
    const { enqueue, receive } = start();
    expect(() => enqueue('q', nest(61), 5)).toThrow('an item may have 60 levels');
    enqueue('q', nest(60));
    expect(receive('q')).toHaveLength(1);
  });
});

describe('the listings of a queue', () => {
  it('show errors, due times and throughput, also after a restore', () => {
    const { call, enqueue, log, receive, summarize } = start();
    const [, retried, failed, running, ready] = ['done', 'retried', 'failed', 'running', 'ready'].map(
      (body) => enqueue('q', body),
    );
    const receipts = receive('q', 4).map(({ receipt }) => receipt);
    call('acknowledge', 'q', receipts[0]);
    call('reject', 'q', receipts[1], 500, 'try again');
    call('fail', 'q', receipts[2], 'broken');
    log.join();

    expect(log.query('list', 'q', 0)).toMatchObject([
      { id: retried, state: 'delayed', attempts: 1, error: 'try again', dueMs: log.timeMs + 500 },
      { id: running, state: 'delivered' },
      { id: ready, state: 'ready' },
    ]);
    const total = { enqueued: 5, completed: 1, failed: 1 };
    const activity = { total, minutes: [total] };
    expect(log.query('listQueues', {})).toMatchObject({
      summaries: [{ name: 'q', ready: 1, delayed: 1, delivered: 1, failed: 1, activity }],
    });
    expect(summarize('q.dead')).toMatchObject({ ready: 1, deadLetters: 1 });
    expect(call('remove', 'q', failed)).toBe(false);
    expect(call('retryFailed', 'q', [failed, failed, ready])).toBe(1);
    expect(summarize('q').failed).toBe(0);
    const listed = log.query('list', 'q', retried, 'ready') as readonly Pending[];
    expect(listed.map(({ id }) => id)).toEqual([failed, ready]);
  });

  it('keep the throughput of the 1,000 queues that were last active', () => {
    const { enqueue, log, summarize } = start();
    for (const name of ['busy', 'idle']) enqueue(name, '');
    log.pass(60_000);
    enqueue('busy', '');
    for (let count = 0; count < 999; count++) enqueue(`once-${count}`, '');
    expect([summarize('busy').activity?.total.enqueued, summarize('idle').activity]).toEqual([2, undefined]);
  });
});
