import { getNewestSemantics } from 'decoraft/internal/state-machine';
import { restoreBackup } from 'decoraft/server';
import { cpSync, existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { Workspace } from '../../packages/cli/test/command.js';
import { freePeers } from '../support/node-process.js';
import {
  createCode,
  type Expected,
  getErrands,
  getJournal,
  getRecording,
  GROUPS,
  query,
  replayHashes,
  SECRET,
  signIn,
  start,
} from './recording.js';

const RULE =
  'A changed hash needs a new version: nodes of two builds would apply one log differently. Undo the ' +
  'change, or add a version as state-machine/semantics/versions.ts describes. Never edit a recording.';

/** Every build must run the data of this version and of all later ones. Never raise it after a publication. */
const FROZEN_VERSION = 6;

const recordings = Array.from({ length: getNewestSemantics().version - FROZEN_VERSION + 1 }, (_, at) =>
  ['data', 'archive'].map((folder) => [folder, FROZEN_VERSION + at] as const),
).flat();

describe.each(recordings)('the recorded %s of version %i', (folder, version) => {
  const from = join(getRecording(version), folder);
  let expected: Expected;

  beforeAll(() => {
    if (!existsSync(from)) throw new Error(`${from} is missing; run \`npm run record:semantics\``);
    expected = JSON.parse(readFileSync(join(from, '../expected.json'), 'utf8')) as Expected;
  });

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
    const errand = getErrands(cluster).get('0');
    await errand.finish('at last');
    expect(await errand.result()).toBe('at last');
  });
});
