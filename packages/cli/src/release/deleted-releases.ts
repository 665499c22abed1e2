/**
 * `git revert` deletes the release that a commit has added, and resets the lock. No file shows that anything
 * is missing, but logs and backups still need that code. So the history of git is compared with the releases.
 */
import {
  type Build,
  type GeneratedFile,
  listSharedModules,
  LOCK_FILE_NAME,
  parseReleasePath,
  readRetired,
  retire,
  writeFiles,
} from '@decoraft/codegen';
import { existsSync } from 'node:fs';
import { dirname, relative, resolve } from 'pathe';
import { type Terminal, UsageError } from '../command.js';
import { git } from '../git.js';

/** An entry of `git log --raw -z`, with the hash of the new contents and the path. */
// oxlint-disable-next-line no-control-regex -- Git ends both fields with a zero byte.
const CHANGE = /:\d+ \d+ \w+ (\w+) [AM]\0([^\0]+)/g;

const FETCH = 'run `git fetch --unshallow` first, or set `fetch-depth: 0` in GitHub Actions';

interface DeletedRelease {
  readonly build: Build;
  readonly number: number;
  /** Absolute. */
  readonly path: string;
}

export class DeletedReleases {
  readonly #builds: readonly Build[];
  readonly #root: string;
  readonly #terminal: Terminal;
  /**
   * The last contents of each file that `releases/` has had up to `HEAD`, by absolute path; the newest first.
   */
  readonly #blobs: ReadonlyMap<string, string>;

  /** @param root The directory of the lock. */
  constructor(builds: readonly Build[], root: string, terminal: Terminal) {
    this.#builds = builds;
    this.#root = root;
    this.#terminal = terminal;
    this.#blobs = readHistory(root, [...new Set(builds.map(({ directory }) => dirname(directory)))]);
  }

  /** Prints an error for each deleted release, and returns whether there is any. */
  report(): boolean {
    const deleted = this.#list();
    for (const { build, number, path } of deleted)
      this.#terminal.printError(
        `${build.name}: release ${number} was deleted, as by \`git revert\`, but logs and backups may need it: ` +
          `run \`npx decoraft release\`, which brings it back from git. ${this.#adviseDiscard(path)}`,
      );
    return deleted.length > 0;
  }

  /** Warns if the history is incomplete. Prints an error and returns true if it also ends in a revert. */
  reportHiddenRevert(): boolean {
    const isShallow = git(this.#root, ['rev-parse', '--is-shallow-repository'])?.trim() === 'true';
    if (!isShallow || !git(this.#root, ['ls-files', LOCK_FILE_NAME])) return false;
    const hasParent = git(this.#root, ['rev-parse', '--verify', '--quiet', 'HEAD~']) !== undefined;
    const message = git(this.#root, ['log', '-1', '--format=%B']) ?? '';
    const isHidden = !hasParent && /^(?:Revert "|This reverts commit )/m.test(message);
    this.#terminal.printError(
      isHidden
        ? `The last commit is a revert, and this shallow clone cannot show whether it has deleted a release: ${FETCH}.`
        : `warning: this shallow clone may hide a commit that has deleted a release; ${FETCH}`,
    );
    return isHidden;
  }

  /** Writes the deleted releases again, and the shared modules that any release lacks. */
  restore(): void {
    const deleted = this.#list();
    const releases = deleted.map(({ path }) => this.#read(path));
    // One branch may have pruned the last user of a module, while another has added a new user.
    const users = [...releases, ...this.#builds.flatMap((build) => build.releases)];
    const modules = [...new Set(users.flatMap(listSharedModules))]
      .filter((path) => !existsSync(path) && this.#blobs.has(path))
      .map((path) => this.#read(path));
    writeFiles({ files: [...modules, ...releases], orphans: [] });
    for (const { build, number, path } of deleted)
      this.#terminal.print(
        `${build.name}: release ${number} was deleted, and is back from git. ${this.#adviseDiscard(path)}`,
      );
  }

  /**
   * Deletes releases for good, whether their files still exist or not.
   *
   * @param names Files, or the directory of a machine for all its releases.
   * @throws UsageError If a name matches no release, or a release that stays needs one. Deletes nothing then.
   */
  discard(names: readonly string[]): void {
    const { cwd, print } = this.#terminal;
    const known = [...this.#builds.flatMap(({ releases }) => releases), ...this.#list()].map(
      ({ path }) => path,
    );
    const selected = names.flatMap((name) => {
      const found = known.filter((path) => [path, dirname(path)].includes(resolve(cwd, name)));
      if (found.length > 0) return found;
      throw new UsageError(
        `--discard ${name}: must be the file of a release, or the directory of such files`,
      );
    });
    const paths = new Set(selected);
    for (const build of this.#builds) assertUnneeded(build, paths);
    for (const path of paths) {
      retire(path, 'discarded');
      print(`discarded ${relative(cwd, path)}`);
    }
  }

  /** The releases of a deleted class are not among them: no build imports those. */
  #list(): readonly DeletedRelease[] {
    return this.#builds.flatMap((build) => {
      const present = build.releases.map(({ code, number }) => ({ id: code.id, number }));
      const known = [...present, ...readRetired(build.directory)];
      const deleted: DeletedRelease[] = [];
      for (const path of this.#blobs.keys()) {
        const name = dirname(path) === build.directory ? parseReleasePath(path) : undefined;
        if (!name || known.some(({ id, number }) => id === name.id && number === name.number)) continue;
        // Pruning renames a file, so the history may have two paths for one release.
        known.push(name);
        deleted.unshift({ build, number: name.number, path });
      }
      return deleted;
    });
  }

  #read(path: string): GeneratedFile {
    const text = git(this.#root, ['cat-file', 'blob', this.#blobs.get(path)!]);
    if (text === undefined) throw new Error(`cannot read ${path} from git; run this command in a full clone`);
    return { path, text };
  }

  #adviseDiscard(path: string): string {
    return `If it was never deployed, run \`npx decoraft release --discard ${relative(this.#terminal.cwd, path)}\`.`;
  }
}

/** Returns an empty map outside of a repository. */
function readHistory(root: string, directories: readonly string[]): ReadonlyMap<string, string> {
  const blobs = new Map<string, string>();
  const toTop = git(root, ['rev-parse', '--show-cdup']);
  if (toTop === undefined) return blobs;
  const top = resolve(root, toTop.trim());
  // A merge may add a release itself. By default, git skips a merged branch that has reverted its own commit.
  const commits = ['--full-history', '--topo-order', '--root', '-m'];
  const format = ['--format=', '--raw', '-z', '--no-abbrev', '--no-renames', '--no-follow'];
  for (const directory of directories) {
    const log = git(top, [
      '--literal-pathspecs',
      'log',
      ...commits,
      ...format,
      '--',
      relative(top, directory),
    ]);
    for (const [, blob, file] of (log ?? '').matchAll(CHANGE)) {
      const path = resolve(top, file!);
      if (!blobs.has(path)) blobs.set(path, blob!);
    }
  }
  return blobs;
}

function assertUnneeded({ name, releases }: Build, discarded: ReadonlySet<string>): void {
  const staying = releases.filter(({ path }) => !discarded.has(path));
  const lost = releases.filter((release) => !staying.some(({ code }) => code.id === release.code.id));
  for (const { code, number } of staying) {
    const ids = code.migrations?.flatMap(({ by, from }) => [by, from]) ?? [];
    const needed = lost.find((release) => ids.includes(release.code.id));
    if (needed)
      throw new UsageError(
        `--discard: release ${number} of ${name} needs release ${needed.number} for a migration; keep both, or discard both`,
      );
  }
}
