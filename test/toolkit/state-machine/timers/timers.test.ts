import { encodeProposal, GROUP_METHOD, groupServiceName } from 'decoraft/internal/protocol';
import { methodId, openChannel, serviceId } from 'decoraft/internal/rpc';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { CounterClient } from '../../../../examples/counter/src/generated/counter.client.js';
import { SourceCounter } from '../../../support/source-counter.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';

const IDS = ['a', 'b', 'c'] as const;
const TICK_MS = 50;

interface Machine {
  readonly context: { readonly session: number | undefined; readonly time: number };
  value: number;
  schedule(delayMs: number, method: string, ...args: readonly unknown[]): number;
}

/**
 * A counter whose `add` schedules itself again once, after the given milliseconds. More than 5,000 are too
 * many.
 */
function lateCounter(): SourceCounter {
  const counter = new SourceCounter();
  // Not enumerable, so not part of the state.
  Object.defineProperty(counter, 'add', {
    value: function add(this: Machine, amount: number): number {
      if (this.context.session !== undefined) return this.schedule(amount, 'add', amount);
      if (amount > 5_000) throw new Error('no luck');
      this.value = this.context.time;
      return amount;
    },
  });
  return counter;
}

let cluster: VirtualCluster;
let logLines: { readonly level: string; readonly message: string; readonly node: unknown }[];
let count: CounterClient;

beforeEach(async () => {
  logLines = [];
  const log = (level: string, message: string, fields?: Readonly<Record<string, unknown>>): void =>
    void logLines.push({ level, message, node: fields?.['node'] });
  cluster = await VirtualCluster.start({ tickMs: TICK_MS }, { machine: lateCounter, logger: { log } });
  await cluster.leader();
  count = new CounterClient(await cluster.connect(), 'counter').with({ timeoutMs: 60_000 });
});

afterEach(() => cluster.close());

it('a timer in an idle group fires within about two ticks after its due time', async () => {
  const startMs = cluster.clock.now();
  await cluster.during(count.add(2_000));
  await cluster.until('it has fired everywhere', () => IDS.every((id) => cluster.machine(id).current() > 0));
  const [first] = IDS.map((id) => cluster.machine(id).current());
  expect(first).toBeGreaterThanOrEqual(startMs + 2_000);
  // The tick at which the timer is due, and the time to apply the command.
  expect(first).toBeLessThan(startMs + 2_000 + 4 * TICK_MS);
  for (const id of IDS) expect(cluster.machine(id).current()).toBe(first);
});

it('a timer adds one entry when it is due, and one for its digest', async () => {
  // By then, the leader has registered the disks of all members.
  await cluster.pass(2_000);
  await cluster.during(count.add(2_000));
  await cluster.pass(200);
  const { appliedIndex } = cluster.node(await cluster.leader());
  await cluster.pass(1_500);
  expect(cluster.node(await cluster.leader()).appliedIndex).toBe(appliedIndex);
  await cluster.pass(10_000);
  expect(cluster.node(await cluster.leader()).appliedIndex).toBe(appliedIndex + 2);
});

it('the next leader fires timers that the previous one could not', async () => {
  await cluster.during(count.add(2_000));
  const first = await cluster.leader();
  await cluster.stopNode(first);
  const others = IDS.filter((id) => id !== first);
  await cluster.until('it has fired', () => others.every((id) => cluster.machine(id).current() > 0));
});

it('an error in a timer is logged as a warning by the leader only', async () => {
  const warnings = (): readonly unknown[] =>
    logLines.filter(({ message }) => message.startsWith("a timer's command failed"));
  await cluster.during(count.add(5_001));
  await cluster.pass(6_000);
  expect(warnings()).toEqual([
    {
      level: 'warn',
      message:
        "a timer's command failed, and is kept as a dead letter: CommandRejected: counter.add: no luck",
      node: await cluster.leader(),
    },
  ]);
});

it('only the leader advances the time of the log', async () => {
  const { clock, network: transport } = cluster;
  const channel = await cluster.during(
    openChannel(cluster.address(await cluster.leader()), { transport, clock }),
  );
  const call = channel.call(
    serviceId(groupServiceName('main')),
    methodId(GROUP_METHOD.propose),
    encodeProposal({ kind: 'advance-time' }),
    { timeoutMs: 3_000 },
  );
  await expect(cluster.during(call)).rejects.toMatchObject({ code: 'PermissionDenied' });
  channel.close();
});
