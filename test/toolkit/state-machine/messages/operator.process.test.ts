import { connect } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import { entities, startNode } from 'decoraft/server';
import { afterEach, expect, it } from 'vitest';
import { run } from '../../../../packages/cli/src/run.js';
import { MOVES, STAYS } from '../../../features/split/support.js';
import { closeAll, later } from '../../../support/later.js';
import { freePeers } from '../../../support/node-process.js';
import { BellClient } from './generated/bell.client.js';
import { BoxClient } from './generated/box.client.js';
import { Bell, Box } from './generated/operations.js';

afterEach(closeAll);

/** Starts split boxes with the dead letters `1` and `2`, and the waiting message `!3`. */
async function startWithLetters() {
  const [peers, machines] = [await freePeers(['a']), { boxes: entities(Box), bells: entities(Bell) }];
  const node = later(
    await startNode({ id: 'a', dataDir: ':memory:', peers, machines, placement: {}, logger: noopLogger }),
  );
  await node.splitGroup('boxes');
  const cluster = later(await connect([node.address]));
  const boxes = BoxClient.entities(cluster, 'boxes');
  const box = boxes.get(MOVES);
  await box.setClosed(true);
  await box.tell(MOVES, '1', '2');
  await box.setClosed(false);
  await boxes.get(STAYS).tell(STAYS, '!3');
  return { address: node.address, box, cluster };
}

it('the command line shows, retries and discards the messages of all parts', async () => {
  const { address, box, cluster } = await startWithLetters();
  async function messages(...args: string[]): Promise<string> {
    const output: string[] = [];
    const print = (text: string): void => void output.push(text);
    const terminal = {
      cwd: '/',
      print,
      printError: print,
      printOver: undefined,
      untilInterrupted: async () => {},
    };
    await run(['work', 'messages', '--addresses', address, ...args], terminal);
    return output.join('\n');
  }
  const listed = await messages();
  expect(listed).toContain(
    `message from boxes/${MOVES}\n    boxes.note("1") for the key ${MOVES}\n    CommandRejected: boxes.note: closed`,
  );
  expect(listed).toMatch(/1 waiting message.*"!3".*runs no machine late/s);
  expect(await messages('--retry', 'main/999')).toContain('main/999 is not a dead letter');
  expect(await messages('--discard')).toContain('--discard needs an ID');
  expect(await messages('--discard', /(main--\d\/\d+).*\n.*"1"/.exec(listed)![1]!)).toBe(
    'Discarded 1 dead letter.',
  );
  expect(await messages('--retry', '--all')).toBe('Retried 1 dead letter.');
  expect(await messages('--discard', '--waiting', '--key', STAYS)).toBe('Discarded 1 waiting message.');
  expect([await box.read(), await messages('--json')]).toEqual([['2'], '[]']);
  await BellClient.entities(cluster, 'bells').get(STAYS).pull(MOVES);
  await cluster.waitForMessages();
  expect(await messages()).toMatch(/main--\d: bells.ring has dropped 1 for missing entities/);
});
