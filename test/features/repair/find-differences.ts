import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { StateMachine } from 'decoraft';
import type { CandidateOptions, KeyDifference } from 'decoraft/internal/features/repair';
import type { Entry } from 'decoraft/internal/raft';
import type { Chain } from 'decoraft/internal/features/replay';
import { toProgram } from 'decoraft/internal/node';
import type { LogEntry } from 'decoraft/internal/state-machine';
import { onTestFinished } from 'vitest';

interface Search extends CandidateOptions {
  readonly machines: Readonly<Record<string, StateMachine>>;
  /** The candidate begins after the entry with this index. */
  readonly after: number;
}

/** Runs a corrected replay of the whole log of `main`. */
export async function findDifferences(
  log: readonly LogEntry[],
  { after, machines, ...options }: Search,
): Promise<KeyDifference[]> {
  const all = log.map((entry) => ({ ...entry, kind: 'normal' }) as Entry);
  const chain: Chain = {
    group: 'main',
    starts: [{ index: 0, timeMs: 0 }],
    end: { index: all.length, timeMs: 0 },
    async *entries(first, last) {
      yield all.slice(first - 1, last);
    },
  };
  const directory = await mkdtemp(join(tmpdir(), 'decoraft-repairs-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const replay = await toProgram({ machines }).openCorrectedReplay({
    ...options,
    root: chain,
    createDirectory: () => mkdtemp(join(directory, 'rows-')),
  });
  try {
    await replay.advance([{ chain, after, last: all.length }]);
    return await Array.fromAsync(replay.compare());
  } finally {
    await replay.close();
  }
}
