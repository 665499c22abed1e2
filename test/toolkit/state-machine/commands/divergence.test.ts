import type { DivergenceFound } from 'decoraft/internal/state-machine';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { CounterClient } from '../../../../examples/counter/src/generated/counter.client.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';

const IDS = ['a', 'b', 'c'] as const;
const EVERY = 20;

let cluster: VirtualCluster;
let logLines: { readonly level: string; readonly message: string }[];
let found: Map<string, DivergenceFound[]>;
let ended: Map<string, unknown>;
let count: CounterClient;

beforeEach(() => {
  [logLines, found, ended] = [[], new Map(), new Map()];
});

afterEach(() => cluster.close());

async function start(settings: Parameters<typeof VirtualCluster.start>[0]): Promise<void> {
  const logger = {
    log: (level: string, message: string) => void logLines.push({ level, message }),
  };
  cluster = await VirtualCluster.start(settings, { logger });
  for (const id of IDS) {
    cluster.node(id).on('diverged', (diverged) => {
      if (diverged.kind === 'diverged') found.set(id, [...(found.get(id) ?? []), diverged]);
    });
    cluster.node(id).on('failed', (error) => ended.set(id, error));
  }
  await cluster.leader();
  count = new CounterClient(await cluster.connect(), 'counter').with({ timeoutMs: 60_000 });
}

async function work(calls: number): Promise<void> {
  for (let call = 0; call < calls; call++) await cluster.during(count.add(1));
}

/** Changes the state without a command, and where no command reads it. So the digests of calls stay equal. */
function spoil(id: string): void {
  Object.assign(cluster.machine(id), { stray: 1 });
}

const follower = async (): Promise<string> => {
  const leader = await cluster.leader();
  return IDS.find((id) => id !== leader) ?? '';
};

describe('nodes with equal states', () => {
  it('come to rest although the reports of a comparison fill the interval of snapshots', async () => {
    await start({ snapshotEntries: IDS.length });
    await work(5);
    await cluster.pass(200);
    const { appliedIndex } = cluster.node('a');
    await cluster.pass(200);
    expect(cluster.node('a').appliedIndex).toBe(appliedIndex);
  });

  it('compare their states at an interval of entries and report nothing', async () => {
    await start({ stateCheckEntries: EVERY });
    await work(3 * EVERY);
    await cluster.pass(2_000);
    expect(found).toEqual(new Map());
    expect(logLines.filter(({ level }) => level === 'error')).toEqual([]);
    // Each check adds one entry, shared by all nodes.
    expect(cluster.node('a').lastIndex).toBeGreaterThan(3 * EVERY + 4);
  });
});

describe('state checks after every entry', () => {
  it('name the diverged node at the next command', async () => {
    await start({ stateCheckEntries: 1 });
    await work(1);
    const odd = await follower();
    spoil(odd);
    await work(1);
    const named = (id: string): DivergenceFound | undefined =>
      found.get(id)?.find(({ machine, minority }) => machine === 'counter' && minority.length > 0);
    await cluster.until('all know who it is', () => IDS.every(named));
    expect(named('a')).toMatchObject({ minority: [odd] });
  });

  it('do not write to the log of an idle group', async () => {
    await start({ stateCheckEntries: 1 });
    await work(3);
    await cluster.pass(1_000);
    const before = cluster.node('a').lastIndex;
    expect(before).toBeGreaterThan(2 * 4);
    await cluster.pass(5_000);
    expect(cluster.node('a').lastIndex).toBe(before);
  });
});

describe('a node with a diverged state', () => {
  it('is reported by all nodes with the machine and the index, and keeps running', async () => {
    await start({ stateCheckEntries: EVERY });
    const odd = await follower();
    await work(5);
    spoil(odd);
    await work(EVERY);
    const named = (id: string): DivergenceFound | undefined =>
      found.get(id)?.find(({ machine, minority }) => machine === 'counter' && minority.length > 0);
    await cluster.until('all know who it is', () => IDS.every(named));
    const first = named('a');
    expect(first).toMatchObject({ kind: 'diverged', machine: 'counter', minority: [odd] });
    for (const id of IDS) expect(found.get(id)).toContainEqual(first);
    const expectedMessage = `machine counter differs between servers at index ${first?.index}`;
    const errors = logLines.filter(
      ({ level, message }) => level === 'error' && message.includes(expectedMessage),
    );
    expect(errors.length).toBeGreaterThanOrEqual(IDS.length);
    expect(ended).toEqual(new Map());
    await work(1);
  });

  it('is also detected before a snapshot', async () => {
    await start({ stateCheckEntries: 1_000_000 });
    await work(5);
    const leader = await cluster.leader();
    spoil(await follower());
    await cluster.during(cluster.node(leader).takeSnapshot());
    await cluster.until('all know', () => IDS.every((id) => found.has(id)));
  });

  it('is not detected if checks are disabled', async () => {
    await start({ stateCheckEntries: 0 });
    spoil(await follower());
    await work(EVERY);
    await cluster.during(cluster.node(await cluster.leader()).takeSnapshot());
    await cluster.pass(2_000);
    expect(found).toEqual(new Map());
  });
});
