import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from 'decoraft/client';
import { simulateWith } from 'decoraft/internal/testing';
import { counterModel, linearizable } from 'decoraft/testing';
import { afterEach, beforeAll, describe, expect, it } from 'vitest';
import { RULES } from '../../../../codegen/src/lock/rules.js';
import { freePeers, until } from '../../../support/node-process.js';
import {
  ADDITIONS,
  callEcho,
  type Changes,
  createClient,
  getAddName,
  getFactories,
  SWITCHES,
} from './rolling-upgrade/builds.js';
import { bundleProgram, getBundlePath, UpgradedNode } from './rolling-upgrade/upgraded-node.js';
import { closeAll, later } from '../../../support/later.js';
import { scaled, seeds } from '../../../support/seeds.js';

const ALL = [...ADDITIONS, ...SWITCHES];
/** Changes together, then each alone. `DECORAFT_TEST_SCALE=18` runs all rows. */
const MATRIX: readonly (readonly [string, Changes])[] = [
  ['all changes', ALL],
  ['all additions', ADDITIONS],
  ...ALL.map((change) => [change, [change]] as const),
];
const needsHold = (changes: Changes): boolean => SWITCHES.some((change) => changes.includes(change));

afterEach(closeAll);

it('the matrix has every change that decoraft check calls safe', () => {
  const safe = Object.entries(RULES).filter(([, { verdict }]) => verdict === 'safe');
  // A renamed parameter only breaks HTTP clients. A field without an initial value counts as added.
  expect(new Set([...safe.map(([rule]) => rule), 'parameter-renamed', 'field-declared'])).toEqual(
    new Set(ALL),
  );
});

describe('the simulator upgrades, rolls back and upgrades three nodes under load without a failed call', () => {
  it.each(MATRIX.slice(0, scaled(1)))(
    '%s',
    async (_name, changes) => {
      const holdUpgrades = needsHold(changes);
      for (const seed of seeds(1 / 18, ALL.indexOf(changes.at(-1) as never) + 1)) {
        let ends: unknown;
        const { operations } = await simulateWith({
          seed,
          machines: getFactories([]),
          deployments: [
            { machines: getFactories(changes), holdUpgrades },
            { machines: getFactories([]), holdUpgrades },
            { machines: getFactories(changes) },
          ],
          faults: 'none',
          durationMs: 1_000,
          thinkMs: 500,
          settings: { tickMs: 200 },
          workload: async ({ client, name, record }) => {
            const build = name === 'client-1' ? [] : changes;
            const sum = createClient(build, client);
            await record({ kind: 'increment', by: 1 }, () => sum.run(getAddName(build), 1));
            await record({ kind: 'read' }, () => sum.read('read', 0));
            await expect(sum.run('fail')).rejects.toMatchObject({ code: 'CommandRejected' });
          },
          checks: [
            linearizable(counterModel()),
            () => ({
              healed: (nodes) =>
                void (ends = nodes.map(({ life, machines, raft }) => [
                  life,
                  'other' in machines,
                  raft.versions['sum'],
                ])),
            }),
          ],
        });
        expect(operations).toMatchObject({ failed: 0, unknown: 0 });
        expect(operations.returned).toBeGreaterThan(50);
        const end = [4, changes.includes('machine-added'), changes.includes('version-raised') ? 2 : 1];
        expect(ends).toEqual([end, end, end]);
      }
    },
    300_000,
  );
});

// A row takes about 15 s of CPU, so a normal run has none. `rolling-upgrade.process.test.ts` upgrades
// processes in every run.
const PROCESS_ROWS = MATRIX.slice(0, scaled(1) - 1);

describe.each(PROCESS_ROWS.length > 0 ? [PROCESS_ROWS.length] : [])(
  'three processes are upgraded and rolled back under load without a failed call (%i builds)',
  () => {
    const bundle = getBundlePath('changed-node.ts');

    beforeAll(() => bundleProgram('changed-node.ts'));

    it.each(PROCESS_ROWS)(
      '%s',
      async (_name, changes) => {
        const ids = ['a', 'b', 'c'];
        const peers = await freePeers(ids);
        const directory = await mkdtemp(join(tmpdir(), 'decoraft-roll-back-'));
        later({ close: () => rm(directory, { recursive: true, force: true }) });
        const nodes = new Map<string, UpgradedNode>();
        const started: UpgradedNode[] = [];
        const start = async (id: string, build: Changes): Promise<void> => {
          const node = new UpgradedNode(
            { bundle, changes: build },
            { id, dataDir: join(directory, id), peers },
          );
          later({ close: () => node.end('SIGKILL') });
          nodes.set(id, node);
          started.push(node);
          await node.line('STARTED');
        };
        await Promise.all(ids.map((id) => start(id, [])));
        const cluster = later(await connect(Object.values(peers)));
        let count = 0;
        /** Calls with clients of both builds, for at least three rounds and until `work` has ended. */
        const load = async (work?: Promise<void>): Promise<void> => {
          const ended = new AbortController();
          const loops = [[], changes].map(async (build) => {
            const sum = createClient(build, cluster);
            for (let round = 0; round < 3 || !ended.signal.aborted; round++) {
              const total = await sum.run(getAddName(build), 1);
              count += 1;
              expect(await sum.read('read', 0)).toBeGreaterThanOrEqual(total);
              await expect(sum.run('fail')).rejects.toMatchObject({ code: 'CommandRejected' });
            }
          });
          await Promise.all([Promise.resolve(work).finally(() => ended.abort()), ...loops]);
        };

        const getStates = () => Promise.all([...nodes.values()].map((node) => node.ask('state')));
        const untilEqual = () =>
          until('all states are equal', async () => new Set(await getStates()).size === 1, 60_000);

        await load();
        await untilEqual();
        if (needsHold(changes)) await nodes.get('a')?.ask('hold');
        for (const build of [changes, []]) {
          for (const id of ids) {
            await load(nodes.get(id)?.end('SIGTERM'));
            await Promise.all([start(id, build), load()]);
            await load();
            await untilEqual();
            for (const own of [[], changes]) expect(await callEcho(own, cluster, 'echo', id)).toBe(id);
          }
        }
        expect(await createClient([], cluster).read('read', 0)).toBe(count);
        expect(started.map(({ errors }) => errors).join()).not.toMatch(/differs between servers|fatal error/);
      },
      300_000,
    );
  },
);
