import type { Cluster, DecoraftError } from 'decoraft/client';
import { Split } from 'decoraft/internal/features/split';
import type { RaftService } from 'decoraft/parts';
import { entities } from 'decoraft/server';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { ClusterView } from '../../../../packages/decoraft/src/features/placement/node/cluster-view.js';
import { findKeys, SplitCluster } from '../../../features/split/support.js';
import { FolderClient } from './generated/folder.client.js';
import type { Folder } from './generated/operations.js';
import { FirstFolder, PartitionedFolder } from './releases.js';

/** One key for each quarter of the slots. */
const QUARTERS = [0, 1, 2, 3].map((part) => findKeys(1, part, 4)[0]!);
const [FIRST, SECOND, THIRD, FOURTH] = QUARTERS as [string, string, string, string];

let cluster: SplitCluster;

afterEach(() => cluster.close().finally(() => vi.restoreAllMocks()));

/** Starts a group with four parts. The last is a grandchild of the root. */
async function start(type: typeof Folder) {
  const groups = { chat: () => ({ machines: { folders: entities(type) } }) };
  cluster = await SplitCluster.create('a', { groups, peers: { a: 'host-a:1' } });
  for (let splits = 0; splits < 3; splits++) await cluster.split();
}

const connect = async (): Promise<Cluster> => (await cluster.connect({}, ['host-a:1'])).group('chat');
const getFolders = (client: Cluster) => FolderClient.entities(client, 'folders', { timeoutMs: 2_000 });

/** Lets all deliveries to the part with a key fail. Returns a function that ends this. */
function cutOff(key: string): () => void {
  const holds = ({ group, replica }: RaftService) =>
    group.startsWith('chat') && replica.get(Split).holdsPartition(key);
  const { group: target } = cluster.listReplicas().find(holds)!;
  const { callLeader } = ClusterView.prototype;
  const spy = vi.spyOn(ClusterView.prototype, 'callLeader');
  spy.mockImplementation(function (this: ClusterView, group, ...rest) {
    return group === target ? Promise.reject(new Error('cut off')) : callLeader.call(this, group, ...rest);
  });
  return () => spy.mockRestore();
}

describe('a command with sendEach in a split group', () => {
  it('leaves out the entities that another client creates after it has returned', async () => {
    await start(FirstFolder);
    const [sender, writer] = [getFolders(await connect()), getFolders(await connect())];
    const place = (keys: readonly string[]) =>
      Promise.all(keys.map((key) => writer.get(key).place('top', [])));
    await cluster.during(place(QUARTERS));
    for (const [at, from] of QUARTERS.entries()) {
      const created = [0, 1, 2, 3].map((part) => findKeys(at + 2, part, 4).at(-1)!);
      await cluster.during(
        sender
          .get(from)
          .stampRange({})
          .then(() => place(created)),
      );
      await cluster.pass(500);
      const read = (key: string) => writer.get(key).read();
      expect(await cluster.during(Promise.all(created.map(read)))).toEqual([[], [], [], []]);
      for (const key of QUARTERS) expect(await cluster.during(read(key))).toHaveLength(at + 1);
    }
  });

  it.each([
    [FIRST, FOURTH],
    [FOURTH, SECOND],
  ])('fails in %s while the part of %s is cut off, and delays no other command', async (from, lost) => {
    await start(FirstFolder);
    const folders = getFolders(await connect());
    await cluster.during(folders.get(lost).place('top', []));
    const heal = cutOff(lost);
    const sending = folders.get(from).stampRange({}).catch(String);
    const sameBatch = folders.get(from).place('top', []);
    expect(await cluster.during(Promise.race([sending, sameBatch]))).toBeUndefined();
    expect(await cluster.during(Promise.race([sending, folders.get(from).place('top', [])]))).toBeUndefined();
    expect(await cluster.during(sending)).toMatch(/Indeterminate: .*the command was applied/);
    heal();
    await cluster.pass(2_000);
    expect(await cluster.during(folders.get(lost).read())).toEqual(['x']);
  });

  it('only waits for the parts on the way to its partition', async () => {
    await start(PartitionedFolder);
    const folders = getFolders(await connect());
    await cluster.during(folders.get(FOURTH).place('top', []));
    cutOff(FOURTH);
    const send = (from: string, to: string) =>
      cluster.during(
        folders
          .get(from)
          .stampRange({ startsWith: `${to}/` })
          .catch(({ code }: DecoraftError) => code),
      );
    expect(await send(SECOND, FOURTH)).toBe('Indeterminate');
    expect([await send(SECOND, THIRD), await send(THIRD, SECOND), await send(THIRD, THIRD)]).toEqual([
      undefined,
      undefined,
      undefined,
    ]);
  });

  it('waits again if it is repeated with its idempotency key', async () => {
    await start(FirstFolder);
    const send = async (): Promise<number> => {
      const headers = { 'content-type': 'application/json', 'idempotency-key': 'once' };
      const url = `http://localhost/api/folders/${FIRST}/stampChildren`;
      const request = new Request(url, { method: 'POST', headers, body: '{"text":"x"}' });
      return (await cluster.during(cluster.assembled('a').http.fetch(request))).status;
    };
    const heal = cutOff(FOURTH);
    expect([await send(), await send()]).toEqual([504, 504]);
    heal();
    expect(await send()).toBeLessThan(300);
  });
});
