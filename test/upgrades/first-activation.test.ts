import { SEMANTICS_NAME, SEMANTICS_VERSION } from 'decoraft/internal/protocol';
import { defineOperations, getDefinition, StateMachine } from 'decoraft/internal/state-machine';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { CounterClient } from '../../examples/counter/src/generated/counter.client.js';
import { Semantics } from '../../packages/decoraft/src/state-machine/replica/machines/semantics.js';
import { defineMigration } from '../support/releases.js';
import { VirtualCluster } from '../support/virtual-cluster.js';

const NODES = ['a', 'b', 'c'];

let cluster: VirtualCluster;

afterEach(() => cluster.close());

async function restart(id: string): Promise<void> {
  await cluster.stopNode(id);
  await cluster.startNode(id);
  await cluster.until(`${id} serves`, () => cluster.node(id).isServing);
}

it('the first machine of a group takes no command until all members have it', async () => {
  cluster = new VirtualCluster();
  for (const id of NODES) await cluster.startNode(id, { machines: {} });
  await cluster.leadBy('a');
  await cluster.during(cluster.node('a').holdUpgrades());
  await restart('a');
  await cluster.leadBy('a');
  const counter = new CounterClient(await cluster.connect(), 'counter');
  await expect(cluster.during(counter.add(1))).rejects.toThrow('upgrades are held');
  await cluster.during(cluster.node('a').releaseUpgrades());
  await expect(cluster.during(counter.add(1))).rejects.toThrow('b, c cannot run it');

  await restart('b');
  await restart('c');
  expect(await cluster.during(counter.add(5))).toBe(5);
  await cluster.until('all have the write', () => NODES.every((id) => cluster.machine(id).current() === 5));
});

describe("the version of Decoraft's semantics", () => {
  const NEXT = SEMANTICS_VERSION + 1;
  const switches: string[] = [];
  const REFUSAL = `the group runs version ${NEXT} of Decoraft's semantics, but this release has version ${SEMANTICS_VERSION}`;

  /** Restarts a node as the next release of Decoraft. */
  async function update(id: string, keepsCurrent = true): Promise<void> {
    class Current extends StateMachine {}
    class Next extends Current {}
    defineOperations(Current, getDefinition(Semantics).table);
    if (keepsCurrent) defineMigration(Next, Current);
    else defineOperations(Next, { ...getDefinition(Semantics).table, version: NEXT });
    // Makes `new Semantics()` return the next class.
    Object.setPrototypeOf(Semantics, new Proxy(StateMachine, { construct: () => new Next() }));
    await restart(id).finally(() => Object.setPrototypeOf(Semantics, StateMachine));
  }

  beforeEach(async () => {
    switches.length = 0;
    const log = (_level: string, message: string): void => {
      if (message.includes(`${SEMANTICS_NAME} switched`)) switches.push(message);
    };
    cluster = await VirtualCluster.start({}, { logger: { log } });
    await cluster.during(new CounterClient(await cluster.connect(), 'counter').add(1));
  });

  it('changes at one entry, when all members have it and upgrades are not held', async () => {
    const waitsFor = (what: string): Promise<unknown> =>
      cluster.until(what, () => cluster.node('a').waiting.some((wait) => wait.what.startsWith(what)));
    await update('a');
    await update('b');
    await cluster.leadBy('a');
    await waitsFor(`all members to run version ${NEXT}`);
    await cluster.during(cluster.node('a').holdUpgrades());
    await update('c');
    await waitsFor(`an operator to allow version ${NEXT}`);
    expect(switches).toEqual([]);

    await cluster.during(cluster.node('a').releaseUpgrades());
    await cluster.until('all have switched', () => switches.length === 3);
    expect(new Set(switches).size).toBe(1);
  });

  it('keeps the previous release from starting once it is active', async () => {
    for (const id of NODES) await update(id);
    await cluster.until('all have switched', () => switches.length === 3);
    await cluster.during(cluster.node('c').takeSnapshot());
    await expect(restart('c')).rejects.toThrow(REFUSAL);
  });

  it('keeps a release from starting that no longer has it', async () => {
    await expect(update('c', false)).rejects.toThrow(`this release has version ${NEXT}`);
  });
});
