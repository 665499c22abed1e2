import { createLoginToken } from '@decoraft/better-auth/server';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createAuth, createAuthMachines, signUp } from '../../../login/support.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';
import { createMachines, findKeys, getDesk } from './support.js';

async function start(parts: number) {
  const cluster = await VirtualCluster.start(
    {},
    { machines: () => ({ ...createMachines(), ...createAuthMachines() }), placement: {} },
  );
  onTestFinished(() => cluster.close());
  for (let count = 1; count < parts; count++) await cluster.during(cluster.assembled('a').splitGroup('main'));
  const auth = createAuth(await cluster.connect({}, [cluster.address('b')]));
  const { headers } = await cluster.during(signUp(auth, 'ada'));
  // The sessions of the sign-up expire, and the leaders settle.
  await cluster.pass(45_000, 50);
  const reads = [...cluster.nodes.keys()].map((id) =>
    vi.spyOn(cluster.node(id).groupStatus.node!.reads, 'linearize'),
  );
  /** Only counts the reads of clients, and not the polls of the nodes. */
  async function countInMain(work: () => Promise<unknown>) {
    const { appliedIndex } = cluster.node('a');
    for (const spy of reads) spy.mockClear();
    await cluster.during(work());
    await cluster.pass(200);
    const rounds = reads.flatMap((spy) => spy.mock.calls).filter(([, caller]) => caller).length;
    return { entries: cluster.node('a').appliedIndex - appliedIndex, rounds };
  }
  return { cluster, countInMain, logIn: () => createLoginToken(auth, { headers, secret: 'x'.repeat(32) }) };
}

it.each([2, 4])(
  'with %i parts, a visit costs main nothing, and a login one round of reads',
  async (parts) => {
    const { cluster, countInMain, logIn } = await start(parts);
    expect(await countInMain(logIn)).toEqual({ entries: 0, rounds: 1 });
    for (const key of findKeys(parts)) {
      for (const isViewer of [true, false]) {
        const page = await cluster.connect({ token: 'ada' }, [cluster.address('c')]);
        const visit = async (): Promise<void> => {
          const desk = getDesk(page, key);
          if (isViewer)
            await new Promise<void>((resolve) =>
              desk.live.read().subscribe(({ value }) => value && resolve()),
            );
          await desk.note('edit');
          await page.close();
        };
        expect(await countInMain(visit)).toEqual({ entries: 0, rounds: 0 });
      }
    }
  },
);

it('the first command of a page reaches a deeper part while the ancestors of that part are down', async () => {
  const { cluster } = await start(3);
  const page = await cluster.connect({ token: 'ada' }, [cluster.address('c')]);
  const isAncestor = ({ group }: { group: string }): boolean => group === 'main' || group === 'main--2';
  for (const raft of cluster.listReplicas().filter(isAncestor))
    vi.spyOn(raft.groupStatus.node!.proposer, 'proposeStamped').mockReturnValue(new Promise(() => undefined));
  expect(await cluster.during(getDesk(page, findKeys(4)[3]).note('edit'))).toBe(1);
  vi.restoreAllMocks();
});
