import { StateMachine } from 'decoraft';
import type { Logger } from 'decoraft/internal/base';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { type Bug, defineOperations, readStack } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { defineMigration, listVersions } from '../../../support/releases.js';
import { FullReplica } from '../../../support/replicas.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';
import { readLast } from './bugs/faulty.machine.js';
import { FaultyFlowClient } from './bugs/generated/faulty-flow.client.js';
import { FaultyClient } from './bugs/generated/faulty.client.js';
import { Faulty, FaultyFlow } from './bugs/generated/operations.js';

const LINE = /^.*\n.*faulty\.machine\.ts:7\b/;
const WITH_LINE = expect.objectContaining({ stack: expect.stringMatching(LINE) });

describe('the error of testMachine begins with the line of a bug', () => {
  it.each(['refund', 'read'] as const)('in %s', (method) => {
    expect(testMachine(entities(Faulty)).get('a')[method]).toThrow(WITH_LINE);
  });

  it.each(['timer', 'message', 'index', 'sessionEnded'])('in %s', (part) => {
    const faulty = testMachine(entities(Faulty), { name: 'faulty' });
    expect(() => {
      faulty.get('a').damage(part);
      faulty.$advance(10);
      faulty.$endSession(faulty.$session);
    }).toThrow(WITH_LINE);
  });

  it('in an access rule', () => {
    const faulty = testMachine(entities(Faulty), { principal: { id: 'eve', roles: [] } });
    expect(() => faulty.get('a').damage('')).toThrow(WITH_LINE);
  });
});

it('a replica reports the line of a bug in a migration', () => {
  class Old extends StateMachine {}
  class New extends StateMachine {
    override migrate(): object {
      return { credits: readLast() };
    }
  }
  defineOperations(Old, '\nmachine Old\n');
  defineOperations(New, '\nmachine New\n');
  defineMigration(New, Old);
  const bugs: Bug[] = [];
  const replica = new FullReplica(
    { encode: encodeValue, decode: decodeValue },
    { onBug: (bug) => bugs.push(bug) },
  );
  replica.register('account', new New());
  const machines = listVersions(replica).toSorted((one, other) => one.version - other.version);
  for (const machine of machines)
    Array.from(
      replica.upgrades.activate({ kind: 'agree-machines', onlyFirst: false, machines: [machine] }, 1, 0),
    );
  expect(bugs.map((bug) => [bug.method, LINE.test(readStack(bug))])).toEqual([['migrate', true]]);
});

describe.each(['development', 'production'])('in %s, a node', (mode) => {
  it('counts each bug, logs few, and keeps stacks out of its state', async () => {
    const { cluster, faulty, lines } = await startNode(mode);
    const getStack = (call: Promise<unknown>) =>
      cluster.during(call.then(String, (error: Error) => error.stack!));
    for (const call of [() => faulty.read(), () => faulty.refund(), () => faulty.refund()])
      expect(LINE.test(await getStack(call()))).toBe(mode === 'development');
    expect(Buffer.from(cluster.node('a').replica.snapshot()).includes('faulty.machine')).toBe(false);
    for (const hasCode of [true, false]) await getStack(faulty.refuse(hasCode));
    expect(lines).toEqual(['faulty.read has a bug', 'faulty.refund has a bug']);
    const metrics = await cluster.during(cluster.assembled('a').monitor.collectMetrics());
    expect(metrics.match(/^decoraft_bugs_total.*/gm)).toEqual([
      expect.stringMatching(/method="read"\} 1$/),
      expect.stringMatching(/method="refund"\} 2$/),
    ]);
  });

  it('logs the line of a bug in a workflow', async () => {
    const { cluster, flow, lines } = await startNode(mode);
    await cluster.during(flow.start());
    await cluster.pass(500);
    expect(await cluster.during(flow.status())).toMatchObject({ state: 'paused' });
    expect(lines).toEqual(['flows.run has a bug']);
  });
});

async function startNode(mode: string) {
  vi.stubEnv('NODE_ENV', mode);
  onTestFinished(() => void vi.unstubAllEnvs());
  const lines: string[] = [];
  const logger: Logger = {
    log(_level, message, fields) {
      if (String(fields?.['stack']).includes('faulty.machine.ts:7)')) lines.push(message);
    },
  };
  const machines = () => ({ faulty: entities(Faulty), flows: entities(FaultyFlow) });
  const cluster = new VirtualCluster({}, { logger, machines });
  onTestFinished(() => cluster.close());
  await cluster.startNode('a', { peers: { a: 'host-a:1' } });
  const client = await cluster.connect({}, ['host-a:1']);
  const faulty = FaultyClient.entities(client, 'faulty').get('a');
  return { cluster, lines, faulty, flow: FaultyFlowClient.entities(client, 'flows').get('a') };
}
