import { encodeProposal, GROUP_METHOD, groupServiceName, type GroupInfo } from 'decoraft/internal/protocol';
import { decodeValue, methodId, openChannel, serviceId } from 'decoraft/internal/rpc';
import type { DivergenceFound } from 'decoraft/internal/state-machine';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { CounterClient } from '../../examples/counter/src/generated/counter.client.js';
import { VirtualCluster } from '../support/virtual-cluster.js';

const IDS = ['a', 'b', 'c'] as const;
const EVERY = 20;
const OPEN_SESSION = encodeProposal({ kind: 'open-session', timeoutMs: 5_000 });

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
    cluster.node(id).on('diverged', (diverged) => found.set(id, [...(found.get(id) ?? []), diverged]));
    cluster.node(id).on('failed', (error) => ended.set(id, error));
  }
  await cluster.leader();
  count = new CounterClient(await cluster.connect(), 'counter').with({ timeoutMs: 60_000 });
}

async function work(calls: number): Promise<void> {
  for (let call = 0; call < calls; call++) await cluster.during(count.add(1));
}

/** Simulates a state change without a command: a hardware fault, or a nondeterministic command. */
function spoil(id: string): void {
  const machine = cluster.machine(id) as unknown as { value: number };
  machine.value += 1_000;
}

async function sendRequest(
  id: string,
  method: string,
  payload: Uint8Array = new Uint8Array(0),
): Promise<Uint8Array> {
  const { clock, network: transport } = cluster;
  const channel = await cluster.during(openChannel(cluster.address(id), { transport, clock }));
  const service = serviceId(groupServiceName('main'));
  try {
    return await cluster.during(channel.call(service, methodId(method), payload, { timeoutMs: 3_000 }));
  } finally {
    channel.close();
  }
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
  it('is reported by all nodes with the machine and the index, and keeps running by default', async () => {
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

  it.each([
    ['a follower', follower],
    ['the leader', () => cluster.leader()],
  ])('goes out of service if configured: %s', async (_, choose) => {
    await start({ stateCheckEntries: EVERY, onDivergence: 'stop-minority' });
    const odd = await choose();
    await work(5);
    spoil(odd);
    const others = IDS.filter((id) => id !== odd);
    const working = work(EVERY).catch((error: unknown) => error);
    await cluster.until('it has ended', () => ended.has(odd));
    await working;
    expect(ended.get(odd)).toMatchObject({ code: 'Corrupted' });
    expect(String(ended.get(odd))).toMatch(/machine .*counter differs .* at index/);
    for (const [method, payload] of [
      [GROUP_METHOD.propose, OPEN_SESSION],
      [GROUP_METHOD.info, undefined],
    ] as const) {
      await expect(sendRequest(odd, method, payload)).rejects.toMatchObject({ code: 'Corrupted' });
    }
    await expect(cluster.node(odd).takeSnapshot()).rejects.toMatchObject({ code: 'Unavailable' });
    // Stop the node, like the end of its process.
    await cluster.stopNode(odd);
    await work(EVERY);
    expect(await cluster.during(count.current())).toBeLessThan(1_000);
    expect([...ended.keys()]).toEqual([odd]);
    for (const id of others) {
      expect(found.get(id)?.at(-1)).toMatchObject({ minority: [odd] });
      const info = decodeValue(await sendRequest(id, GROUP_METHOD.info)) as GroupInfo;
      expect(others).toContain(info.leader);
    }
  });
});
