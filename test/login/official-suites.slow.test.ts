/** All suites that Better Auth publishes for adapters. No test is disabled. */
import * as official from '@better-auth/test-utils/adapter';
import { authMachines, decoraftAdapter } from '@decoraft/better-auth/server';
import { connect } from 'decoraft/client';
import { startNode } from 'decoraft/server';
import { afterAll, describe } from 'vitest';
import { freePeers } from '../support/node-process.js';

const node = await startNode({
  id: 'a',
  peers: await freePeers(['a']),
  dataDir: ':memory:',
  machines: authMachines,
});
const cluster = await connect([node.address]);

afterAll(() => cluster.close().then(() => node.close()));

async function addSuites(...tests: Parameters<typeof official.testAdapter>[0]['tests']): Promise<void> {
  const adapter = () => decoraftAdapter(cluster, { timeoutMs: 60_000 });
  const { execute } = await official.testAdapter({ adapter, runMigrations: () => undefined, tests });
  execute();
}

describe('with the default options', () =>
  addSuites(
    official.normalTestSuite(),
    official.transactionsTestSuite(),
    official.authFlowTestSuite(),
    official.caseInsensitiveTestSuite(),
  ));

// Each of these repeats the normal suite.
describe('with other options', { tags: 'long' }, () =>
  addSuites(official.numberIdTestSuite(), official.joinsTestSuite(), official.uuidTestSuite()),
);
