import { cmd } from 'decoraft';
import { entities } from 'decoraft/server';
import { afterEach, expect, it } from 'vitest';
import { MOVES, SplitCluster, STAYS } from '../../../features/split/support.js';
import { defineRelease } from '../../../support/releases.js';
import { BoxClient } from './generated/box.client.js';
import { Box } from './generated/operations.js';
import { NewBox } from './new-box.js';

let cluster: SplitCluster;

afterEach(() => cluster.close());

const OLD_BUILD = { groups: { chat: () => ({ machines: { boxes: entities(Box) } }) } };

async function deploy(ids: Iterable<string>, type: typeof Box): Promise<void> {
  const groups = { chat: () => ({ machines: { boxes: entities(type), late: new Box() } }) };
  for (const id of ids) {
    await cluster.stopNode(id);
    await cluster.startAll(id, { groups });
  }
  await cluster.pass(6_000);
}

async function connect() {
  const chat = (await cluster.connect()).group('chat');
  return { boxes: BoxClient.entities(chat, 'boxes'), late: new BoxClient(chat, 'late') };
}

it('moves waiting messages and timers in order, and a retried dead letter follows', async () => {
  cluster = await SplitCluster.create('abc', OLD_BUILD);
  const { boxes } = await connect();
  const [stays, moves] = [boxes.get(STAYS), boxes.get(MOVES)];
  await cluster.during(Promise.all([moves.setClosed(true), stays.tell(MOVES, 'dead')]));
  await cluster.during(Promise.all([moves.setClosed(false), stays.tell(MOVES, '!1', '2')]));
  const timer = await cluster.during(moves.noteLater(0, '!timer'));
  await cluster.split();
  await cluster.during(stays.tell(MOVES, '3'));
  expect(await cluster.during(moves.drop(timer))).toBe(true);
  const { proposer } = cluster.getLeader('chat');
  await cluster.during(
    proposer.proposeOwn({ kind: 'resolve-messages', action: 'retry', selection: { state: 'failed' } }),
  );
  await deploy('abc', Box);
  expect(await cluster.during(moves.read())).toEqual(['!1', '2', '3', 'dead']);
});

it('upgrades no part before its root has the machines that the new version sends to', async () => {
  cluster = await SplitCluster.create('abcdef', OLD_BUILD);
  await cluster.split();
  await cluster.pass(10_000);
  const first = cluster.replicas('chat--2').map(({ id }) => id);
  await deploy(first, NewBox);
  const { boxes, late } = await connect();
  await cluster.during(boxes.get(MOVES).note('old'));
  await deploy(
    [...cluster.nodes.keys()].filter((id) => !first.includes(id)),
    NewBox,
  );
  await cluster.until('the part has switched', () => cluster.replicas('chat--2')[0]!.versions['boxes'] === 2);
  await cluster.during(boxes.get(STAYS).tell(MOVES, 'new'));
  await cluster.pass(500);
  expect(await cluster.during(Promise.all([boxes.get(MOVES).read(), late.read()]))).toEqual([
    ['old', 'new'],
    ['new'],
  ]);
});

it('runs each message through the code of its receiver, while the parts switch one by one', async () => {
  class LoudBox extends Box {
    @cmd override note(text: string): void {
      super.note(text.toUpperCase());
    }
  }
  defineRelease(LoudBox, Box);
  cluster = await SplitCluster.create('abcdef', OLD_BUILD);
  await cluster.split();
  await cluster.pass(10_000);
  const { boxes } = await connect();
  const [stays, moves] = [boxes.get(STAYS), boxes.get(MOVES)];
  const exchange = async (text: string): Promise<void> => {
    await cluster.during(Promise.all([stays.tell(MOVES, text), moves.tell(STAYS, text)]));
    await cluster.pass(500);
  };
  const root = cluster.replicas('chat').map(({ id }) => id);
  const others = [...cluster.nodes.keys()].filter((id) => !root.includes(id));
  await exchange('a');
  await deploy(root, LoudBox);
  await exchange('b');
  await deploy(others, LoudBox);
  await exchange('c');
  expect((await cluster.during(stays.read())).join('')).toBe('aBC');
  expect((await cluster.during(moves.read())).join('')).toBe('abC');
});
