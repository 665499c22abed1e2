/** The members of 1.0.0-rc.5 have no copies in their partitions. */
import { Logouts } from '@decoraft/better-auth/server';
import { connect } from 'decoraft/client';
import { machineId } from 'decoraft/internal/protocol';
import { entities, startNode } from 'decoraft/server';
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { Workspace } from '../../packages/cli/test/command.js';
import { BoardClient } from '../login/generated/board.client.js';
import { Board } from '../login/generated/operations.js';
import { createAuthMachines } from '../login/support.js';
import { freePeers } from '../support/node-process.js';
import { getBuild } from './build.js';
import { LIMIT_MS } from './project.js';
import { RELEASED } from './released.js';

/** More than two steps of the filling. */
const MEMBERS = 40;

const OLD_PROGRAM = `
import { authMachines } from '@decoraft/better-auth/server';
import { connect } from 'decoraft/client';
import { startNode } from 'decoraft/server';
import { createAppClient } from './packages/better-auth/dist/generated/client.js';

const node = await startNode({ ...JSON.parse(process.argv[1]), machines: authMachines });
const cluster = await connect([node.address]);
const { authStore } = createAppClient(cluster);
const create = (name, set) =>
  authStore.write([{ model: { name, unique: [], references: [] }, id: set.id, change: { kind: 'create', set } }]);
await Promise.all(Array.from({ length: ${MEMBERS} }, (_, at) => [
  create('user', { id: 'u' + at, name: 'User ' + at, email: at + '@example.org' }),
  create('member', { id: 'm' + at, organizationId: 'acme', userId: 'u' + at, role: 'member', createdAt: new Date(at) }),
]).flat());
await cluster.close();
await node.close();
`;

it(
  'a release that reads the copies waits until all old members have theirs',
  { timeout: 2 * LIMIT_MS },
  async () => {
    const options = { id: 'a', peers: await freePeers(['a']), dataDir: new Workspace({}).path('data') };
    const args = ['--input-type=module', '--eval', OLD_PROGRAM, JSON.stringify(options)];
    await promisify(execFile)(process.execPath, args, { cwd: await getBuild(RELEASED[0]!.commit) });

    const machines = { ...createAuthMachines(), boards: entities(Board) };
    await using node = await startNode({ ...options, machines, handleSignals: false, logger: { log() {} } });
    await using client = await connect([node.address], { sessionTimeoutMs: 60_000 });
    const board = BoardClient.entities(client, 'boards').get('acme');
    const posted = board.with({ timeoutMs: 60_000 }).post();
    const { machines: registry } = node.raft.groupStatus.node!.replica;
    const isActive = (name: string) => registry.activations.of(machineId(name)) !== undefined;
    await expect.poll(() => isActive('authMembers'), { timeout: 60_000 }).toBe(true);
    expect(isActive('boards')).toBe(false);
    expect(JSON.stringify(await client.info())).toContain('all copies in authMembers');

    // The commands of one connection keep their order.
    await using backend = await connect([node.address]);
    await new Logouts().follow(backend);
    await posted;
    const members = Array.from({ length: MEMBERS }, (_, at) => `User ${at} <${at}@example.org> member`);
    expect(await board.members()).toEqual(members);
  },
);
