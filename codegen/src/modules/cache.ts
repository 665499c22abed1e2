/** Keeps the last result for each module, in memory and on disk. Adding the guards to a large package takes seconds. */
import { mkdirSync, readdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { deserialize, serialize } from 'node:v8';
import { getBundlerVersion } from '../bundler.js';
import { digest } from '../digest.js';

interface Entry {
  /** A hash of all that the value was made from. */
  readonly key: string;
  readonly value: unknown;
}

/** By their names. Projects share it, because a key covers all inputs. */
const entries = new Map<string, Entry>();
let compilerHash: string | undefined;

export class ModuleCache {
  readonly #directory: string;

  /** @param root The directory of the project. */
  constructor(root: string) {
    this.#directory = `${root}/.decoraft/cache`;
  }

  /**
   * Returns the result of `create`, or an earlier one with the same name and inputs.
   *
   * @param listInputs Returns JSON values. Receives the result, which may name the files that it was made from.
   */
  get<Value>(name: string, listInputs: (value: Value) => unknown, create: () => Value): Value {
    compilerHash ??= hashCompiler();
    const path = `${this.#directory}/${digest(name)}`;
    const isCurrent = (entry: Entry | undefined): entry is Entry =>
      entry !== undefined && entry.key.startsWith(compilerHash!) && entry.key === toKey(entry.value as Value);
    const toKey = (value: Value): string => compilerHash! + digest(listInputs(value));
    const known = entries.get(name);
    if (isCurrent(known)) return known.value as Value;
    let entry = readEntry(path);
    if (!isCurrent(entry)) {
      const value = create();
      entry = { key: toKey(value), value };
      this.#write(path, entry);
    }
    entries.set(name, entry);
    return entry.value as Value;
  }

  #write(path: string, entry: Entry): void {
    try {
      if (mkdirSync(this.#directory, { recursive: true }))
        writeFileSync(`${this.#directory}/.gitignore`, '*\n');
      writeFileSync(`${path}.${process.pid}`, serialize(entry));
      renameSync(`${path}.${process.pid}`, path);
    } catch {
      // A project that is read-only works without the cache.
    }
  }
}

/** Returns a value that changes when one of these files does. */
export function readStamps(paths: readonly string[]): unknown {
  return paths.map((path) => {
    const { ctimeMs, size } = statSync(path, { throwIfNoEntry: false }) ?? {};
    return [path, ctimeMs, size];
  });
}

function readEntry(path: string): Entry | undefined {
  try {
    return deserialize(readFileSync(path)) as Entry;
  } catch {
    return undefined;
  }
}

function hashCompiler(): string {
  const names = ['../../package.json', ...readdirSync(new URL('.', import.meta.url))];
  return digest(
    getBundlerVersion(),
    ...names.map((name) => readFileSync(new URL(name, import.meta.url), 'utf8')),
  );
}
