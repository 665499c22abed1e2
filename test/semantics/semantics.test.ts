import { restoreBackup } from 'decoraft/server';
import { cpSync, existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { Workspace } from '../../packages/cli/test/command.js';
import { freePeers } from '../support/node-process.js';
import {
  createCode,
  type Expected,
  getJournal,
  GROUPS,
  query,
  RECORDING,
  replayHashes,
  SECRET,
  signIn,
  start,
} from './recording.js';

const RULE =
  'A changed hash needs a new version: nodes of two builds would apply one log differently. Undo the ' +
  'change, or raise SEMANTICS_VERSION and run `npm run record:semantics`. Never edit a recording.';

let expected: Expected;

beforeAll(() => {
  if (!existsSync(RECORDING))
    throw new Error(
      `this SEMANTICS_VERSION has no recording in ${RECORDING}; run \`npm run record:semantics\``,
    );
  expected = JSON.parse(readFileSync(join(RECORDING, 'expected.json'), 'utf8')) as Expected;
});

describe.each(['data', 'archive'])('the recorded %s', (folder) => {
  const from = join(RECORDING, folder);

  it.each(GROUPS)('replays group %s to the known hash after each entry', async (group) => {
    const hashes = expected.hashes[group]!;
    let lastIndex = 0;
    try {
      for await (const [index, hash] of replayHashes(from, group)) {
        expect(hash, `the state after entry ${index}`).toBe(hashes[index]);
        lastIndex = index;
      }
    } catch (cause) {
      throw new Error(`${String(cause)}\n${RULE}`, { cause });
    }
    expect(lastIndex).toBe(Math.max(...Object.keys(hashes).map(Number)));
  });

  it('starts a node that has the recorded state, and takes commands', async () => {
    const [dataDir, peers] = [new Workspace().path('data'), await freePeers(['a'])];
    const target = { directory: dataDir, id: 'a', address: peers['a']! };
    if (folder === 'data') cpSync(from, dataDir, { recursive: true });
    else await restoreBackup({ ...createCode(), ...target, from, key: SECRET });
    await using node = await start({ dataDir, peers });
    await using cluster = await signIn(node);
    expect(await query(cluster), RULE).toEqual(expected.results);
    expect(await getJournal(cluster).write('new')).toBe(expected.results.lines.length + 1);
  });
});
