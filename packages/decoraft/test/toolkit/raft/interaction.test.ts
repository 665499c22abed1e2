import { readdirSync, readFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { describe, expect, test } from 'vitest';
import { Interaction } from './support/interaction.js';
import { comparable, getFinalState, type Said } from './support/interaction-comparison.js';
import { KNOWN_DIFFERENCES, type KnownDifference } from './support/interaction-differences.js';
import { readBlocks } from './support/interaction-script.js';

/**
 * # Comparison with etcd's core
 *
 * An adapter (`support/interaction.ts`) drives our core with the commands of etcd's interaction scripts. The
 * test compares messages with their kinds, terms and indexes, hard states, roles, commit indexes,
 * configurations, logs, and the leader's view of every peer. `support/interaction-comparison.ts` lists what
 * is not compared, `support/interaction-differences.ts` where a published script differs and why, and the
 * comment on the `Raft` class the intended differences.
 *
 * The scripts in `interaction/` are ours, in that notation. To run etcd's own, with a checkout of
 * github.com/etcd-io/raft:
 *
 *     DECORAFT_TEST_INTERACTION=../raft/testdata npx vitest run packages/decoraft/test/toolkit/raft/interaction.test.ts
 */
const published = process.env['DECORAFT_TEST_INTERACTION'];

const own = new URL('./interaction/', import.meta.url);

describe("our core behaves like etcd's in interaction scripts", () => {
  for (const file of scriptsIn(own)) {
    test(file.replace(/\.txt$/, '').replaceAll('_', ' '), () => compare(new URL(file, own)));
  }
});

// etcd's scripts are not part of this repository: without the folder, these tests do not exist.
if (published !== undefined) {
  const folder = getFolder(published);
  describe('in the scripts published by etcd', () => {
    test('which exist', () => expect(scriptsIn(folder)).not.toEqual([]));

    for (const file of scriptsIn(folder)) {
      const known = KNOWN_DIFFERENCES[file];
      // Scripts that cannot run at all are listed with the differences.
      if (known && !known.commands) continue;
      const name = known ? `${file}, but ${known.because}` : file;
      test(name, () => compare(new URL(file, folder), known));
    }
  });
}

function getFolder(path: string): URL {
  return new URL(`${pathToFileURL(path).href.replace(/\/$/, '')}/`);
}

function scriptsIn(folder: URL): readonly string[] {
  return readdirSync(folder)
    .filter((file) => file.endsWith('.txt'))
    .toSorted();
}

/** Compares the output block by block. If a difference is known, compares only the final state. */
function compare(script: URL, known?: KnownDifference): void {
  const interaction = new Interaction();
  const actual: Said[] = [];
  const expected: Said[] = [];
  for (const { commands, expected: output } of readBlocks(readFileSync(script, 'utf8'))) {
    actual.push({ commands, lines: comparable(interaction.run(commands)) });
    expected.push({ commands, lines: comparable(output) });
  }
  const isCompared = ({ commands }: Said): boolean => !known?.commands?.includes(commands.at(-1) ?? '');
  expect(actual.filter((said) => isCompared(said))).toEqual(expected.filter((said) => isCompared(said)));
  expect(getFinalState(actual)).toEqual(getFinalState(expected));
}
