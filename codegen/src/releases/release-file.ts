/**
 * A release is one TypeScript file, which imports no file of the project except its shared modules. It starts
 * with the entry that the lock had for its class. A draft is the same text with all its modules, outside of
 * git.
 */
import { compareText, getErrorMessage } from 'decoraft/internal/base';
import { DRAFTS_DIRECTORY } from 'decoraft/internal/protocol';
import { existsSync, readdirSync } from 'node:fs';
import { basename } from 'pathe';
import { getExtension } from '../emit/imports.js';
import { lockText, readLock } from '../lock/lock-text.js';
import type { LockedMachine } from '../lock/lock.js';
import { readRetired, type ReleaseName } from './retired.js';
import { readSealed, seal } from './sealed-file.js';

/** The code of a release or draft. */
export interface KeptCode extends LockedMachine {
  readonly text: string;
}

export interface ReleaseFile extends KeptCode {
  /** Absolute. */
  readonly path: string;
  /** From the name of the file. Two branches may have given the same. */
  readonly number: number;
  /** Whether it remains only for the sake of entities that it has stored. */
  readonly isPruned: boolean;
}

const FILE_NAME = /^(\d+)-([\da-f]+)(\.pruned)?\.release\.[cm]?ts$/;
const ENTRY = '//| ';

export function createKeptCode(locked: LockedMachine, module: string): KeptCode {
  const entry = lockText({ classes: [locked] })
    .trimEnd()
    .replaceAll(/^/gm, ENTRY);
  return { ...locked, text: seal(`${entry}\n\n${module}`) };
}

/** @throws Error If the file was edited. */
function readKeptCode(path: string): KeptCode {
  const text = readSealed(path);
  try {
    const entry = text.slice(text.indexOf(ENTRY), text.indexOf('\n\n')).replaceAll(/^\/\/\| /gm, '');
    return { ...(readLock(entry).classes[0] as LockedMachine), text };
  } catch (cause) {
    throw new Error(`${path} ${getErrorMessage(cause)}`, { cause });
  }
}

/** Whether a release needs something that Decoraft no longer has: `@derived`, `snapshot()` or the globals of the process. */
export function isOutdated({ fields, text }: KeptCode): boolean {
  const importsDerived = /^import \{[^}]*\bderived\b[^}]*\} from ['"]decoraft['"]/m.test(text);
  const hasRealm = /\brealm:\s*\{\s*version:/.test(text);
  return importsDerived || !hasRealm || fields.some(({ name }) => name === 'snapshot()');
}

/** Returns `undefined` for a file that is not a release. */
export function parseReleasePath(path: string): (ReleaseName & Pick<ReleaseFile, 'isPruned'>) | undefined {
  const [, number, id, pruned] = FILE_NAME.exec(basename(path)) ?? [];
  return id === undefined ? undefined : { number: Number(number), id, isPruned: pruned !== undefined };
}

/** Returns the releases in a directory, the oldest first. Throws like {@link readKeptCode}. */
export function readReleases(directory: string): readonly ReleaseFile[] {
  const releases = (existsSync(directory) ? readdirSync(directory) : []).flatMap((name) => {
    const path = `${directory}/${name}`;
    const parsed = parseReleasePath(path);
    return parsed ? [{ ...readKeptCode(path), path, number: parsed.number, isPruned: parsed.isPruned }] : [];
  });
  return sortReleases(releases);
}

export function sortReleases(releases: readonly ReleaseFile[]): readonly ReleaseFile[] {
  return releases.toSorted(
    (one, other) =>
      one.version - other.version || one.number - other.number || compareText(one.path, other.path),
  );
}

export function getNextNumber(releases: readonly ReleaseFile[], directory: string): number {
  const taken = [...releases, ...readRetired(directory)];
  return Math.max(0, ...taken.map(({ number }) => number)) + 1;
}

export function toReleaseFile(kept: KeptCode, directory: string, number: number): ReleaseFile {
  const name = `${String(number).padStart(4, '0')}-${kept.code.id}.release${getExtension(kept.source)}`;
  return { ...kept, number, isPruned: false, path: `${directory}/${name}` };
}

/** Returns the path of a draft without its extension. @param root The directory of the lock. */
export const getDraftPath = (root: string, id: string): string => `${root}/${DRAFTS_DIRECTORY}/${id}`;

/** @param root The directory of the lock. */
export function readDraft(root: string, id: string): KeptCode | undefined {
  const path = `${getDraftPath(root, id)}.txt`;
  return existsSync(path) ? readKeptCode(path) : undefined;
}
