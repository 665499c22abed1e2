/** All suites that Better Auth publishes for adapters. No test is disabled. */
import * as official from '@better-auth/test-utils/adapter';
import { authMachines, decoraftAdapter } from '@decoraft/better-auth/server';
import { connect } from 'decoraft/client';
import { startNode } from 'decoraft/server';
import { freePeers } from '../support/node-process.js';

const node = await startNode({
  id: 'a',
  peers: await freePeers(['a']),
  dataDir: ':memory:',
  machines: authMachines,
});
const cluster = await connect([node.address]);

const { execute } = await official.testAdapter({
  adapter: () => decoraftAdapter(cluster),
  runMigrations: () => undefined,
  tests: [
    official.normalTestSuite(),
    official.transactionsTestSuite(),
    official.authFlowTestSuite(),
    official.numberIdTestSuite(),
    official.joinsTestSuite(),
    official.uuidTestSuite(),
    official.caseInsensitiveTestSuite(),
  ],
  async onFinish() {
    await cluster.close();
    await node.close();
  },
});
execute();
