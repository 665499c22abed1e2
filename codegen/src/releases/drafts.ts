/**
 * A draft is code that was generated, but perhaps never released. Nodes and tests run it until it is released, and
 * need it for their logs after the next edit. Drafts have the manifests and parts of releases, outside of git.
 */
import { DRAFTS_DIRECTORY, type ReleaseManifest } from 'decoraft/internal/protocol';
import { existsSync, mkdirSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { basename } from 'pathe';
import { type KeptCode, listFiles, listHashes } from './folder.js';
import { createStored, readStored, type Stored, toText } from './stored-text.js';

/** A node needs only the drafts since its last snapshot, and takes one at each switch. */
const KEPT_DRAFTS = 1_000;
/** Deleting reads all manifests, so it waits for this number of drafts. */
const MAX_DRAFTS = 1_100;

/**
 * Reads a draft: generated code that was perhaps never released.
 *
 * @param root The directory of the lock.
 */
export function readDraft(root: string, id: string): KeptCode | undefined {
  const directory = `${root}/${DRAFTS_DIRECTORY}`;
  const manifest = readManifest(`${directory}/${id}.txt`);
  if (!manifest) return undefined;
  const parts = listHashes(manifest).map((hash) => readStored(`${directory}/parts/${hash}.txt`));
  if (!parts.every((part) => part !== undefined)) return undefined;
  return { manifest, parts: new Map(parts.map((part) => [part.hash, part])) };
}

export function writeDraft(root: string, { manifest, parts }: KeptCode): void {
  const directory = `${root}/${DRAFTS_DIRECTORY}`;
  mkdirSync(`${directory}/parts`, { recursive: true });
  if (!existsSync(`${directory}/.gitignore`)) writeFileSync(`${directory}/.gitignore`, '*\n');
  for (const [hash, part] of parts) {
    const path = `${directory}/parts/${hash}.txt`;
    if (!readStored(path)) writeAtomically(path, part);
  }
  // Also if it is unchanged, because its time tells when it was last used.
  writeAtomically(`${directory}/${manifest.id}.txt`, createStored(manifest));
  removeOldDrafts(directory);
}

const readManifest = (path: string) => readStored(path)?.head as ReleaseManifest | undefined;

/** A node may read the file at any time. */
function writeAtomically(path: string, stored: Stored): void {
  const temporary = `${path}.${process.pid}`;
  writeFileSync(temporary, toText(stored));
  renameSync(temporary, path);
}

function removeOldDrafts(directory: string): void {
  const paths = listFiles(directory).filter((path) => path.endsWith('.txt'));
  if (paths.length <= MAX_DRAFTS) return;
  const drafts = paths
    .map((path) => ({ path, usedMs: statSync(path).mtimeMs }))
    .toSorted((one, other) => other.usedMs - one.usedMs)
    .map(({ path }) => path);
  const kept = drafts.slice(0, KEPT_DRAFTS).flatMap((path) => readManifest(path) ?? []);
  const used = new Set(kept.flatMap(listHashes));
  const unused = listFiles(`${directory}/parts`).filter((path) => !used.has(basename(path, '.txt')));
  for (const path of [...drafts.slice(KEPT_DRAFTS), ...unused]) rmSync(path, { force: true });
}
