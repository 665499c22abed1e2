import { connect, NamedSubscription } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import { createSecret, createToken, type NodeOptions, startNode } from 'decoraft/server';
import { randomUUID } from 'node:crypto';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { KeyValueClient } from '../../../examples/key-value/src/generated/key-value.client.js';
import { KeyValue } from '../../../examples/key-value/src/generated/operations.js';
import { run } from '../../../packages/cli/src/run.js';
import { freePeers } from '../../support/node-process.js';

const PATIENT = { timeout: 60_000, interval: 100 };
const PLACED = { groups: { shop: () => ({ machines: { users: new KeyValue() } }) } };
const secret = createSecret();

afterEach(() => void vi.unstubAllEnvs());

/** Returns the exit code and the output. */
async function readStatus(...options: readonly string[]): Promise<string> {
  const lines: string[] = [];
  const print = (line: string): void => void lines.push(line);
  const code = await run(['status', ...options], {
    cwd: import.meta.dirname,
    print,
    printError: print,
    printOver: undefined,
    untilInterrupted: () => new Promise(() => undefined),
  });
  return `${code}: ${lines.join('\n')}`;
}

async function startHealthy(ids: readonly string[], options: Partial<NodeOptions> = {}) {
  const peers = await freePeers(ids);
  const common = { peers, secret, dataDir: ':memory:', logger: noopLogger, ...options };
  const nodes = await Promise.all(
    ids.map((id) => startNode({ id, machines: { users: new KeyValue() }, ...common })),
  );
  onTestFinished(async () => void (await Promise.all(nodes.map((node) => node.close()))));
  vi.stubEnv('DECORAFT_SECRET', secret);
  vi.stubEnv('DECORAFT_ADDRESSES', peers['a']);
  const groups = options.groups ? '1 placed group.*' : '';
  await expect
    .poll(() => readStatus(), PATIENT)
    .toMatch(new RegExp(`^0: .*${groups}\nHealthy: all nodes follow .\\.$`, 's'));
  return nodes;
}

async function openUsers(address: string): Promise<KeyValueClient> {
  const client = await connect([address], { secret });
  onTestFinished(() => client.close());
  return new KeyValueClient(client, 'users');
}

async function writeUntilRefused(users: KeyValueClient, createValue: () => string): Promise<void> {
  const write = () => users.set(randomUUID(), createValue()).then(() => 'accepted', String);
  await expect.poll(write, { ...PATIENT, interval: 1 }).toMatch(/NoSpace|Overloaded|ResourceExhausted/);
}

async function useTokenWithoutRole(): Promise<void> {
  vi.stubEnv('DECORAFT_SECRET', undefined);
  vi.stubEnv('DECORAFT_TOKEN', await createToken({ secret, id: 'ada' }));
}

it.each(['a', 'ab'])(
  'a sound cluster of the nodes "%s" is healthy, although it has no spare',
  async (ids) => {
    await startHealthy(ids.split(''), PLACED);
    await expect.poll(() => readStatus(), PATIENT).toMatch(/^0: .*cannot survive a failure.*\nHealthy/s);
    await expect
      .poll(() => readStatus('--json'), PATIENT)
      .toMatch(/^0: {"healthy":true,"problems":\[].*"failureTolerance":0/);
  },
);

describe('while writes fail, the status names', () => {
  it('a state that has reached its quota', async () => {
    const [node] = await startHealthy(['a'], {
      settings: { maxSnapshotBytes: 2_000_000, snapshotEntries: 20 },
    });
    await writeUntilRefused(await openUsers(node!.address), () => randomUUID().repeat(2_000));
    expect(await readStatus()).toMatch(
      /^1: (?!.*Healthy).*commands that add data fail.*\[state-full].*\nOutage/s,
    );
  });

  it('a full export', async () => {
    const [node] = await startHealthy(['a'], { groupLimits: { pendingEvents: 20 } });
    const users = await openUsers(node!.address);
    await new NamedSubscription(users, {
      name: 'warehouse',
      events: ['onInserted'],
      whenFull: 'refuse',
    }).create();
    await writeUntilRefused(users, () => 'value');
    expect(await readStatus()).toMatch(/^1: (?!.*Healthy).*warehouse is full.*\[export-full].*\nOutage/s);
  });
});

describe("a token without the admin's role", () => {
  it('does not get "Healthy" for nodes whose problems it may not read', async () => {
    await startHealthy(['a']);
    await useTokenWithoutRole();
    expect(await readStatus()).toMatch(
      /^0: (?!.*Healthy).*decoraft:admin\. \[node-unchecked].*\nNeeds attention/s,
    );
  });

  it('may stop no node, because it cannot see the placed groups', async () => {
    await startHealthy(['a'], PLACED);
    await useTokenWithoutRole();
    expect(await readStatus()).toMatch(
      /^1: (?!.*Healthy).*decoraft:admin\. \[groups-unchecked].*Stop no node/s,
    );
  });
});

it('the status does not wait for a leader to list the placed groups', async () => {
  const [, b] = await startHealthy(['a', 'b'], PLACED);
  await b!.close();
  await expect
    .poll(() => readStatus(), PATIENT)
    .toMatch(/^1: .*\[no-leader].*only a leader lists them.*\nOutage/s);
});
