import { execFile } from 'node:child_process';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { getProgramPath, TYPESCRIPT_FLAGS } from '../support/processes.js';
import type { PathName } from './budgets.js';

const ENGINE_FLAGS = [
  // Optimised code allocates less, and a background thread decides when it is ready.
  '--no-opt',
  '--no-maglev',
  '--no-sparkplug',
  // A function whose bytecode was discarded allocates when it is compiled again.
  '--no-flush-bytecode',
  // The growth of the heap equals the allocated bytes, as long as no garbage is collected in a measurement.
  '--expose-gc',
  '--no-memory-reducer',
  '--no-incremental-marking',
  '--single-threaded-gc',
  '--min-semi-space-size=128',
  '--max-semi-space-size=128',
  '--initial-old-space-size=512',
  '--max-old-space-size=1024',
  // Hashes decide when a table grows.
  '--random-seed=1',
  '--hash-seed=1',
];

/** The share of one function in one call. */
export interface FunctionWork {
  readonly file: string;
  /** For an anonymous function, the start of its source. */
  readonly name: string;
  readonly calls: number;
  /** A sampled estimate, which includes the built-in functions that it calls. 0 without `samplesBytes`. */
  readonly bytes: number;
}

/** The work of the client and all nodes for one call. */
export interface Work {
  /** Calls of the functions of Decoraft, of its libraries, and of generated and released code. */
  readonly calls: number;
  /** Allocated on the JavaScript heap. */
  readonly bytes: number;
  /** Immediates, timers, received messages and finished writes to the log. */
  readonly turns: number;
  readonly functions: readonly FunctionWork[];
}

/** Counts the work of each path in a new process. */
export async function countWork({ samplesBytes = false } = {}): Promise<Record<PathName, Work>> {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'decoraft-bench-'));
  const program = [getProgramPath('code-path/measure'), directory.path, String(samplesBytes)];
  const { stdout } = await promisify(execFile)(
    process.execPath,
    [...ENGINE_FLAGS, ...TYPESCRIPT_FLAGS, ...program],
    {
      env: {
        NODE_ENV: 'production',
        // Not every host has the native addon of msgpackr, which replaces some of its functions.
        MSGPACKR_NATIVE_ACCELERATION_DISABLED: 'true',
        // The state of the cache of tsx changes the allocations by up to 0.4 %.
        TSX_DISABLE_CACHE: '1',
      },
      maxBuffer: Infinity,
    },
  );
  return JSON.parse(stdout) as Record<PathName, Work>;
}
