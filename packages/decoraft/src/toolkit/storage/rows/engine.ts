import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, rm } from 'node:fs/promises';
import { relative, resolve } from 'node:path';
import { Worker } from 'node:worker_threads';
import type { RocksDatabase, RocksDatabaseOptions } from '@harperfast/rocksdb-js';
import {
  DecoraftError,
  findCallerFile,
  getErrorMessage,
  type RowKey,
  type RowRange,
  sleep,
  systemClock,
} from '../../base/index.js';
import { canOpen, getDescriptorLimit } from '../../descriptors/index.js';
import { toPrefixRange } from '../../rows/index.js';

/** Not a literal in the import, so that bundlers leave the native module alone. */
const PACKAGE = '@harperfast/rocksdb-js';
const VERSION = '2.18.0';

/** For all groups of the process together. */
const WRITE_BUFFER_BYTES = 64 * 2 ** 20;

/** Small values that were read share this much memory, because an allocation for each would cost as much as its read. */
const SLAB_BYTES = 8 * 2 ** 10;

/** Enough to load the engine, to open a database, or to flush one. */
export const ENGINE_DESCRIPTORS = 16;
const LOAD_RETRY_MS = 100;
/** By default, a database keeps an eighth of the limit open, but at least this many table files. */
const DEFAULT_OPEN_FILES = 1_024;
/** The binding writes both bounds of a scan into one buffer of 4,096 bytes, and silently cuts off the rest. */
const MAX_BOUNDS_BYTES = 4_000;
/** More than any stored key, so that a scan does not have to skip rows. */
const MAX_START_BYTES = 3_800;
/** RocksDB opens paths of at most 259 characters on Windows. The names of its files need the rest. */
const MAX_WINDOWS_PATH = 230;

const OPTIONS = {
  // The log of Raft takes its place.
  disableWAL: true,
  // It would nearly double the cost of waking an entity.
  compression: 'none',
  // The operating system caches the files. A second cache makes each miss allocate, insert and evict a block.
  noBlockCache: true,
  // Larger values go to blob files, which most compactions do not copy. That halves the bytes written for them.
  minBlobSize: 2_048,
  encoding: 'binary',
  keyEncoder: {
    writeKey: (key: string, target: Buffer, start: number) => start + target.write(key, start, 'latin1'),
    readKey: (source: Buffer, start: number, end: number) => source.toString('latin1', start, end),
  },
  // Without a decoder, a scan allocates a native buffer for each row, and takes three times as long.
  decoder: { decode: copyValue },
  infoLogLevel: 3,
  maxLogFileSize: 2 ** 20,
  maxWriteBufferNumber: 4,
  // Further compactions only start when one falls behind.
  parallelismThreads: 4,
} as RocksDatabaseOptions;

/** Opens the database in a folder, or creates it. */
export type OpenEngine = (path: string, options?: { readonly readOnly: boolean }) => RocksDatabase;

let loading: Promise<OpenEngine> | undefined;

/** @throws DecoraftError `Unimplemented` with the command that installs RocksDB. */
export function loadEngine(): Promise<OpenEngine> {
  return (loading ??= load());
}

async function load(): Promise<OpenEngine> {
  // Node.js never repeats an import that has failed.
  while (!canOpen(ENGINE_DESCRIPTORS)) await sleep(systemClock, LOAD_RETRY_MS);
  try {
    const { RocksDatabase: engine } = (await import(
      /* webpackIgnore: true */ /* @vite-ignore */ PACKAGE
    )) as { RocksDatabase: typeof RocksDatabase };
    // Parallel validation would allocate 2.5 MiB of locks for each group.
    engine.config({ occValidation: 'serial', writeBufferManagerSize: WRITE_BUFFER_BYTES });
    return (path, options) => engine.open(toEnginePath(path), { ...getOptions(), ...options });
  } catch (cause) {
    // The binary is an optional dependency for one platform. Saved as a dependency, it would break the others.
    const command = `npm install --no-save ${PACKAGE}-${getPlatform()}@${VERSION}`;
    const message = `entities and tables need RocksDB, which did not load: ${getErrorMessage(cause)}; run \`${command}\``;
    throw new DecoraftError('Unimplemented', message, { cause });
  }
}

/**
 * Returns a path under which RocksDB finds a folder. On Windows, it misreads all characters outside of ASCII. Those
 * are usually in the name of the user's home, which the path from the working directory leaves out.
 *
 * @throws DecoraftError `InvalidArgument` if there is no such path.
 */
export function toEnginePath(folder: string): string {
  if (process.platform !== 'win32') return folder;
  const absolute = resolve(folder);
  const path = [absolute, relative('.', folder)].find((each) => /^\p{ASCII}+$/u.test(each));
  if (path !== undefined && absolute.length <= MAX_WINDOWS_PATH) return path;
  const problem =
    path === undefined ? 'characters outside of ASCII' : `more than ${MAX_WINDOWS_PATH} characters`;
  throw createPathError(absolute, problem);
}

const PROBING_PROCESS = `
const [, importer, path] = process.argv;
require('node:module').createRequire(importer)('${PACKAGE}').RocksDatabase.open(path).close();`;

/** The characters outside of ASCII in each path that has passed its probe. */
const probedLetters = new Set(['']);

/**
 * Checks that RocksDB can use an unused folder. On Windows, it crashes if the absolute path has a character that the
 * code page of the system lacks. Node.js does not report that code page, so another process makes the attempt.
 *
 * @throws DecoraftError `InvalidArgument`
 */
export async function probeEnginePath(folder: string): Promise<void> {
  if (process.platform !== 'win32') return;
  const args = ['--eval', PROBING_PROCESS, String(findCallerFile()), toEnginePath(folder)];
  const letters = resolve(folder).replaceAll(/\p{ASCII}/gu, '');
  if (probedLetters.has(letters)) return;
  await mkdir(folder, { recursive: true });
  const env = { ...process.env, NODE_OPTIONS: '' };
  const [code] = await once(
    spawn(process.execPath, args, { env, stdio: 'ignore', windowsHide: true }),
    'exit',
  );
  await rm(folder, { recursive: true, force: true, maxRetries: 5 });
  if (code !== 0) throw createPathError(resolve(folder), `the characters ${letters}`);
  probedLetters.add(letters);
}

function createPathError(path: string, problem: string): DecoraftError {
  const message = `RocksDB cannot use ${path} on Windows, because the path has ${problem}; choose a directory such as C:\\data`;
  return new DecoraftError('InvalidArgument', message);
}

/** Returns bounds that the binding can take. They may include rows outside of the range. */
export function fitBounds({ from, isReversed, to }: RowRange): {
  readonly start: RowKey;
  readonly end: RowKey;
} {
  const fitTo = (bytes: number): RowKey => (to.length > bytes ? toPrefixRange(to.slice(0, bytes)).to : to);
  const start = isReversed ? fitTo(MAX_START_BYTES) : from.slice(0, MAX_START_BYTES);
  const endBytes = MAX_BOUNDS_BYTES - start.length;
  return { start, end: isReversed ? from.slice(0, endBytes) : fitTo(endBytes) };
}

/** Not a slab of `ByteWriter`: each buffered write would keep the reads around it in memory. */
let slab = new Uint8Array(0);
let slabOffset = 0;

/**
 * Returns no Buffer, which behaves differently: no replica may notice where a row was.
 *
 * @param shared The engine overwrites it at its next read. `end` is absent if the value fills it.
 */
function copyValue(shared: Buffer & { readonly end?: number }): Uint8Array {
  const length = shared.end ?? shared.length;
  if (slabOffset + length > slab.length) {
    slab = new Uint8Array(Math.max(length, SLAB_BYTES));
    slabOffset = 0;
  }
  const copy = slab.subarray(slabOffset, (slabOffset += length));
  shared.copy(copy);
  return copy;
}

function getOptions(): RocksDatabaseOptions {
  const share = Math.floor(getDescriptorLimit() / 8);
  return share < DEFAULT_OPEN_FILES ? { ...OPTIONS, maxOpenFiles: share } : OPTIONS;
}

const CREATING_THREAD = `
const { parentPort, workerData: { importer, options, path } } = require('node:worker_threads');
const { RocksDatabase } = require('node:module').createRequire(importer)('${PACKAGE}');
const database = RocksDatabase.open(path, options);
parentPort.once('message', () => database.close());
parentPort.postMessage('open');`;

/**
 * Creates a database on another thread, because that blocks for about ten flushes. The threads of a process share
 * their open databases, so `open` can then open it without the disk.
 */
export async function createOnThread(path: string, open: () => void): Promise<void> {
  const workerData = {
    options: { ...getOptions(), decoder: undefined, keyEncoder: undefined },
    path: toEnginePath(path),
    importer: findCallerFile(),
  };
  const thread = new Worker(CREATING_THREAD, { eval: true, execArgv: [], workerData });
  await once(thread, 'message');
  try {
    open();
  } finally {
    thread.postMessage('close', []);
    await once(thread, 'exit');
  }
}

function getPlatform(): string {
  const { arch, platform, report } = process;
  if (platform !== 'linux') return `${platform}-${arch}`;
  const { header } = report.getReport() as { readonly header: { readonly glibcVersionRuntime?: string } };
  return `linux-${arch}-${header.glibcVersionRuntime ? 'glibc' : 'musl'}`;
}
