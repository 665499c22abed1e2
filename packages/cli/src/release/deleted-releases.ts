/**
 * `git revert` deletes the release that a commit has added, and resets the lock. No file shows that anything
 * is missing, but logs and backups still need that code. So the history of git is compared with the releases.
 */
import {
  type Application,
  type Build,
  type GeneratedFile,
  LOCK_FILE_NAME,
  parsePartPath,
  parseReleasePath,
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
  readonly number: number;
  /** Absolute. */
  readonly path: string;
}

export class DeletedReleases {
  readonly #application: Application;
  readonly #root: string;
  readonly #terminal: Terminal;
  /**
   * The last contents of each file that `releases/` has had up to `HEAD`, by absolute path; the newest first.
   */
  readonly #blobs: ReadonlyMap<string, string>;

  constructor(application: Application, terminal: Terminal) {
    this.#application = application;
    this.#root = application.root;
    this.#terminal = terminal;
    this.#blobs = readHistory(application.root, application.folder.path);
  }

  /** Prints an error for each deleted release, and returns whether there is any. */
  report(): boolean {
    const deleted = this.#list();
    for (const { number, path } of deleted)
      this.#terminal.printError(
        `Release ${number} was deleted, as by \`git revert\`, but logs and backups may need it: ` +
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

  /** Writes the deleted releases again, and the parts that any release lacks. */
  restore(): void {
    const deleted = this.#list();
    writeFiles({ files: deleted.map(({ path }) => this.#read(path)), orphans: [] });
    // One branch may also have pruned the last user of a part, while another has added a new user.
    const missing = new Set(this.#application.folder.reopen().listMissingParts());
    const parts = [...this.#blobs.keys()].filter((path) => missing.has(parsePartPath(path) ?? ''));
    writeFiles({ files: parts.map((path) => this.#read(path)), orphans: [] });
    for (const { number, path } of deleted)
      this.#terminal.print(
        `Release ${number} was deleted, and is back from git. ${this.#adviseDiscard(path)}`,
      );
  }

  /**
   * Deletes releases for good, whether their files still exist or not.
   *
   * @param names Files, or their folder for all releases.
   * @throws UsageError If a name matches no release, or a release that stays needs one. Deletes nothing then.
   */
  discard(names: readonly string[]): void {
    const { cwd, print } = this.#terminal;
    const known = [...this.#application.folder.releases, ...this.#list()].map(({ path }) => path);
    const selected = names.flatMap((name) => {
      const found = known.filter((path) => [path, dirname(path)].includes(resolve(cwd, name)));
      if (found.length > 0) return found;
      throw new UsageError(
        `--discard ${name}: must be the file of a release, or the directory of such files`,
      );
    });
    const paths = new Set(selected);
    for (const build of this.#application.builds) assertUnneeded(build, paths);
    for (const path of paths) {
      retire(path, 'discarded');
      print(`discarded ${relative(cwd, path)}`);
    }
  }

  #list(): readonly DeletedRelease[] {
    const folder = this.#application.folder.reopen();
    const known = [...folder.releases, ...folder.retired];
    const deleted: DeletedRelease[] = [];
    for (const path of this.#blobs.keys()) {
      // A file that exists, but was edited, has a problem of its own.
      const name = dirname(path) === folder.path && !existsSync(path) ? parseReleasePath(path) : undefined;
      if (!name || known.some(({ id, number }) => id === name.id && number === name.number)) continue;
      // Pruning renames a file, so the history may have two paths for one release.
      known.push(name);
      deleted.unshift({ number: name.number, path });
    }
    return deleted;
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
function readHistory(root: string, directory: string): ReadonlyMap<string, string> {
  const blobs = new Map<string, string>();
  const toTop = git(root, ['rev-parse', '--show-cdup']);
  if (toTop === undefined) return blobs;
  const top = resolve(root, toTop.trim());
  // A merge may add a release itself. By default, git skips a merged branch that has reverted its own commit.
  const commits = ['--full-history', '--topo-order', '--root', '-m'];
  const format = ['--format=', '--raw', '-z', '--no-abbrev', '--no-renames', '--no-follow'];
  const log = git(top, ['--literal-pathspecs', 'log', ...commits, ...format, '--', relative(top, directory)]);
  for (const [, blob, file] of (log ?? '').matchAll(CHANGE)) {
    const path = resolve(top, file!);
    if (!blobs.has(path)) blobs.set(path, blob!);
  }
  return blobs;
}

function assertUnneeded({ name, releases }: Build, discarded: ReadonlySet<string>): void {
  const staying = releases.filter(({ release }) => !discarded.has(release.path));
  const keptIds = new Set(staying.map(({ release }) => release.id));
  const lost = releases.map(({ release }) => release).filter(({ id }) => !keptIds.has(id));
  for (const { code, release } of staying) {
    const ids = code.migrations?.flatMap(({ by, from }) => [by, from]) ?? [];
    const needed = lost.find(({ id }) => ids.includes(id));
    if (needed)
      throw new UsageError(
        `--discard: release ${release.number} needs release ${needed.number} for a migration of ${name}; keep both, or discard both`,
      );
  }
}
