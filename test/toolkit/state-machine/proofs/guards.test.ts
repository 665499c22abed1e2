/** The guards that a released class omits, and those that it keeps. */
import { afterEach, expect, it, vi } from 'vitest';
import { getRawInstance, hasDifferingStates, queryReplica } from '../../../support/damage.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';
import { BoardClient } from './generated/board.client.js';
import { Board } from './generated/operations.js';

const CARD_COUNT = 100;

let cluster: VirtualCluster;
let board: BoardClient;

afterEach(async () => {
  vi.unstubAllGlobals();
  await cluster.close();
});

async function start(): Promise<void> {
  cluster = await VirtualCluster.start({}, { machines: () => ({ board: new Board() }) });
  await cluster.leadBy('a');
  board = new BoardClient(await cluster.connect(), 'board').with({ timeoutMs: 20_000 });
  await cluster.during(board.fill(CARD_COUNT));
  await cluster.pass(500);
}

const getFields = (id: string) => getRawInstance(cluster.node(id).replica, 'board', undefined) as Board;
const show = (id: string) => queryReplica(cluster.node(id).replica, 'board', undefined, 'show');

/** Returns the number of cards that have received a proxy, on all nodes. */
async function countProxiedCards(work: () => Promise<unknown>): Promise<number> {
  const cards = new Set<object>([...cluster.nodes.keys()].flatMap((id) => getFields(id).cards));
  let count = 0;
  const construct = (type: ProxyConstructor, [target, handler]: [object, object]) => {
    count += Number(cards.has(target));
    return new type(target, handler);
  };
  vi.stubGlobal('Proxy', new Proxy(Proxy, { construct }));
  await cluster.during(work());
  return count;
}

it('a proved query and a scan need no proxies', async () => {
  await start();
  expect(await countProxiedCards(() => board.show())).toBe(0);
  expect(await countProxiedCards(() => board.pinByScan('card 90'))).toBe(0);
  expect(await countProxiedCards(() => board.countWithoutProof())).toBe(CARD_COUNT);
});

it.each([
  [
    'a scan',
    () => (getFields('a').cards[7]!.title = 'card X'),
    () => board.pinByScan('card 7'),
    'position 7',
  ],
  [
    'a Map',
    () => getFields('a').titles.set(7, 'card X'),
    () => board.pinByKey(7, new Uint8Array(99)),
    'card 7',
  ],
])('a damaged leader loses to the majority if a proved command reads %s', async (_, damage, pin, pinned) => {
  await start();
  damage();
  await cluster.during(pin());
  const ids = [...cluster.nodes.keys()];
  await cluster.until(
    'all nodes have the intact state',
    () =>
      ids.every((id) => show(id) === `${pinned},card 7,card 7`) &&
      !ids.some((id) => hasDifferingStates(cluster.node(id).groupStatus)),
  );
  expect(cluster.node('c').groupStatus.findProblems()).toMatchObject([
    { code: 'diverged-earlier', message: expect.stringContaining('node a had diverged') },
  ]);
});
