/**
 * The folder `releases/` of an application. It has a manifest for each release, such as `0002-ID.release.ts`. Its
 * folder `parts/` has each module and each description of a class once. No file imports another, or ever changes.
 */
import { compareText } from 'decoraft/internal/base';
import type { ClassDescription, ReleaseManifest } from 'decoraft/internal/protocol';
import { existsSync, readdirSync, statSync } from 'node:fs';
import { basename } from 'pathe';
import { kebabCase } from '../emit/imports.js';
import { readLock } from '../lock/lock-text.js';
import type { LockedMachine } from '../lock/lock.js';
import { readRetired, type ReleaseName, RETIRED_FILE_NAME } from './retired.js';
import { createStored, readConflicted, readStored, type Stored, toSourceFile } from './stored-text.js';

/** The code of a whole application, before it is written as a release or draft. */
export interface KeptCode {
  readonly manifest: ReleaseManifest;
  /** By hash. */
  readonly parts: ReadonlyMap<string, Stored>;
}

export interface Release extends ReleaseManifest {
  /** Absolute. */
  readonly path: string;
  /** Whether it remains only for the sake of entities or runs that it has stored. */
  readonly isPruned: boolean;
}

/** A class as a release has it. Releases with the same description share the objects in it. */
export interface ReleasedClass extends LockedMachine {
  readonly release: Release;
}

interface NewFile {
  readonly path: string;
  readonly text: string;
}

const MANIFEST_NAME = /^(\d+)-([\da-f]+)(\.pruned)?\.release\.[cm]?ts$/;
const PART_PATH = /\/parts\/[\w-]*\.([\da-f]+)\.release\.[cm]?ts$/;
/** Paths on Windows are short. */
const MAX_LABEL_LENGTH = 40;

const GIT_ATTRIBUTES = `# Written by \`decoraft release\`. GitHub and GitLab collapse these files in reviews.
*.release.* linguist-generated gitlab-generated
${RETIRED_FILE_NAME} merge=union
`;

const lockedByDescription = new WeakMap<Stored, LockedMachine>();

/** The contents of the folder when this object was created, and the releases that were added to it. Writes nothing. */
export class ReleaseFolder {
  /** Absolute. It need not exist. */
  readonly path: string;
  /** The oldest first. Two branches may have given the same number. */
  readonly releases: Release[] = [];
  readonly retired: readonly ReleaseName[];
  /** A message for each file that was edited or is missing. */
  readonly faults: string[] = [];
  /** Replace manifests with conflicts: two branches have released the same code, on different lines. */
  readonly resolved: NewFile[] = [];
  /** The extension of new files: `.ts`, `.mts` or `.cts`. */
  readonly extension: string;
  readonly #parts = new Map<string, { readonly path: string; readonly stored: Stored | undefined }>();

  constructor(path: string, extension: string) {
    this.path = path;
    this.extension = extension;
    this.retired = readRetired(path);
    for (const file of listFiles(`${path}/parts`)) {
      const hash = parsePartPath(file);
      if (hash !== undefined) this.#parts.set(hash, { path: file, stored: this.#read(file) });
    }
    for (const file of listFiles(path)) {
      const name = parseReleasePath(file);
      const manifest = name && (this.#read(file)?.head as ReleaseManifest | undefined);
      if (manifest) this.releases.push({ ...manifest, path: file, isPruned: name.isPruned });
    }
    this.releases.sort(byAge);
    for (const hash of this.listMissingParts())
      this.faults.push(`${path}/parts/*.${hash}.release${extension} is missing, but a release needs it`);
  }

  get nextNumber(): number {
    return Math.max(0, ...[...this.releases, ...this.retired].map(({ number }) => number)) + 1;
  }

  /** Returns the releases that have a class: by its version, and then the oldest first. */
  listHistory(key: string): readonly ReleasedClass[] {
    const history = this.releases.flatMap((release) => {
      const description = this.#parts.get(release.descriptions[key] ?? '')?.stored;
      return description ? { ...toLocked(description), release } : [];
    });
    return history.toSorted((one, other) => one.version - other.version);
  }

  /** Whether 1.0.0-rc.4 has released a workflow with it. Such a release does not load, because its base class has moved. */
  hasOutdatedWorkflow({ modules }: Release): boolean {
    return modules.some((hash) =>
      this.#parts.get(hash)?.stored?.body.includes('require("decoraft")["Workflow"]'),
    );
  }

  /** Returns the path of each part that a release needs, by hash. */
  listUsedParts(): ReadonlyMap<string, string> {
    const used = new Set(this.releases.flatMap(listHashes));
    return new Map([...used].map((hash) => [hash, this.#parts.get(hash)!.path]));
  }

  /** Returns paths. */
  listUnusedParts(): readonly string[] {
    const used = new Set(this.releases.flatMap(listHashes));
    return [...this.#parts].filter(([hash]) => !used.has(hash)).map(([, { path }]) => path);
  }

  /** Returns hashes. */
  listMissingParts(): readonly string[] {
    return [...new Set(this.releases.flatMap(listHashes))].filter((hash) => !this.#parts.has(hash));
  }

  /** Adds a release, and returns the files that the caller must write. The last is its manifest. */
  add({ manifest, parts }: KeptCode): readonly NewFile[] {
    const attributes = { path: `${this.path}/.gitattributes`, text: GIT_ATTRIBUTES };
    const files = existsSync(attributes.path) ? [] : [attributes];
    for (const [hash, stored] of parts) {
      if (this.#parts.has(hash)) continue;
      const path = `${this.path}/parts/${getLabel(stored)}.${hash}.release${this.extension}`;
      this.#parts.set(hash, { path, stored });
      files.push({ path, text: toSourceFile(stored) });
    }
    const number = String(manifest.number).padStart(4, '0');
    const path = `${this.path}/${number}-${manifest.id}.release${this.extension}`;
    this.releases.push({ ...manifest, path, isPruned: false });
    this.releases.sort(byAge);
    return [...files, { path, text: toSourceFile(createStored(manifest)) }];
  }

  /** Returns the folder as it is on disk now. */
  reopen(): ReleaseFolder {
    return new ReleaseFolder(this.path, this.extension);
  }

  #read(path: string): Stored | undefined {
    const stored = readStored(path);
    if (stored) return stored;
    const ours = readConflicted(path);
    if (ours) this.resolved.push({ path, text: toSourceFile(ours) });
    else this.faults.push(`${path} was edited after its release`);
    return ours;
  }
}

export function listHashes({ descriptions, modules }: ReleaseManifest): readonly string[] {
  return [...Object.values(descriptions), ...modules];
}

/** Parses the path of a release's manifest; `undefined` for any other file. */
export function parseReleasePath(path: string): (ReleaseName & Pick<Release, 'isPruned'>) | undefined {
  const [, number, id, pruned] = MANIFEST_NAME.exec(basename(path)) ?? [];
  return id === undefined ? undefined : { number: Number(number), id, isPruned: pruned !== undefined };
}

/** Returns the hash of a part; `undefined` for any other file. */
export const parsePartPath = (path: string): string | undefined => PART_PATH.exec(path)?.[1];

/** Returns the paths in a directory, and none for anything that is not a directory. */
export function listFiles(directory: string): readonly string[] {
  const isDirectory = statSync(directory, { throwIfNoEntry: false })?.isDirectory();
  return isDirectory ? readdirSync(directory).map((name) => `${directory}/${name}`) : [];
}

/** Returns the last release of each description, except for pruned ones. Checks need not repeat for the others. */
export function listDistinct(history: readonly ReleasedClass[]): readonly ReleasedClass[] {
  const kept = history.filter(({ release }) => !release.isPruned);
  const lastByCode = new Map(kept.map((released) => [released.code, released]));
  return kept.filter((released) => lastByCode.get(released.code) === released);
}

function byAge(one: Release, other: Release): number {
  return one.number - other.number || compareText(one.id, other.id);
}

function toLocked(description: Stored): LockedMachine {
  if (!lockedByDescription.has(description))
    lockedByDescription.set(description, readLock(description.body).classes[0] as LockedMachine);
  return lockedByDescription.get(description)!;
}

/** Names a part for people: `note-class`, `note-machine-ts`, `zod`. */
function getLabel(part: Stored): string {
  const head = part.head as ClassDescription | { readonly name: string };
  const name = 'table' in head ? `${toLocked(part).name}-class` : head.name;
  const words = kebabCase(basename(name)).slice(0, MAX_LABEL_LENGTH).match(/\w+/g);
  return words?.join('-') ?? 'module';
}
