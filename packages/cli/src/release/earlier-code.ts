/** Finds code that may have been deployed without a release: among the drafts, in git, or in another checkout. */
import {
  freeze,
  generate,
  type GenerateOptions,
  isLockedMachine,
  type KeptCode,
  LOCK_FILE_NAME,
  type LockedMachine,
  readDraft,
  readLock,
} from '@decoraft/codegen';
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, realpathSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative, resolve } from 'pathe';
import { UsageError } from '../command.js';
import { findCommit, git } from '../git.js';
import { describeProblem } from '../report.js';

const ID = /^[\da-f]{12}$/;

export class EarlierCode {
  readonly #options: GenerateOptions;
  readonly #root: string;

  constructor(options: GenerateOptions & { readonly lockPath: string }) {
    this.#options = options;
    this.#root = dirname(options.lockPath);
  }

  /**
   * @param source The ID in the error of a node, a revision of git, or the directory of a project.
   * @throws UsageError If it is none of these.
   */
  find(source: string): readonly KeptCode[] {
    const found = ID.test(source) ? this.#findById(source) : undefined;
    if (found) return found;
    const directory = resolve(this.#options.cwd, source);
    if (existsSync(join(directory, LOCK_FILE_NAME))) return this.#readProject(realpathSync(directory));
    const commit = findCommit(this.#root, source);
    if (commit) return this.#readCommit(commit);
    throw new UsageError(
      `--from ${source}: no draft, revision of git or directory has that code; fetch the commit that was deployed, or pass the directory of its project`,
    );
  }

  #findById(id: string): readonly KeptCode[] | undefined {
    const draft = readDraft(this.#root, id);
    if (draft) return [draft];
    const hasId = ({ code }: LockedMachine): boolean => code.id === id;
    const commit = this.#log('--all', '--reflog', `-S${id}`).find((each) => this.#readLock(each).some(hasId));
    return commit === undefined ? undefined : this.#readCommit(commit).filter(hasId);
  }

  #log(...filters: readonly string[]): readonly string[] {
    return git(this.#root, ['log', '--format=%H', ...filters, '--', LOCK_FILE_NAME])?.match(/\w+/g) ?? [];
  }

  #readLock(commit: string): readonly LockedMachine[] {
    return parseMachines(git(this.#root, ['show', `${commit}:./${LOCK_FILE_NAME}`]));
  }

  #readCommit(commit: string): readonly KeptCode[] {
    const drafts = this.#readLock(commit).map(({ code }) => {
      const draft = readDraft(this.#root, code.id);
      return draft?.code.queries === code.queries ? draft : undefined;
    });
    if (drafts.length > 0 && drafts.every((draft) => draft !== undefined)) return drafts;
    const top = git(this.#root, ['rev-parse', '--show-toplevel'])!.trim();
    const scratch = realpathSync(mkdtempSync(join(tmpdir(), 'decoraft-release-')));
    try {
      const copy = join(scratch, 'project');
      const index = { GIT_INDEX_FILE: join(scratch, 'index') };
      git(top, ['read-tree', commit], index);
      git(top, ['checkout-index', '--all', `--prefix=${copy}/`], index);
      const root = join(copy, relative(top, this.#root));
      providePackages(this.#root, root, scratch);
      return this.#readProject(root, commit);
    } finally {
      rmSync(scratch, { recursive: true, force: true });
    }
  }

  #readProject(root: string, name = root): readonly KeptCode[] {
    const lockPath = join(root, LOCK_FILE_NAME);
    const locked = parseMachines(readIfExists(lockPath));
    const { builds, problems } = generate({
      ...this.#options,
      cwd: join(root, relative(this.#root, this.#options.cwd)),
      lockPath,
    });
    const other = builds.find(
      (build) => locked.length > 0 && !locked.some(({ code }) => code.id === build.code.id),
    );
    if (problems.length === 0 && !other) return builds.map(freeze);
    const problem = problems[0]
      ? describeProblem(problems[0])
      : `${other!.name} differs from its entry in the lock`;
    throw new Error(
      `cannot rebuild the code of ${name}: ${problem}. Check it out in another directory, install and build its packages, and pass that directory to --from`,
    );
  }
}

/** Installs the packages of a checkout if its lock file differs, and else links the installed ones. */
function providePackages(original: string, copy: string, scratch: string): void {
  const [ours, theirs] = [original, copy].map((directory) =>
    readIfExists(join(directory, 'package-lock.json')),
  );
  // Links of a workspace would lead to the current sources.
  if (theirs !== undefined && (theirs !== ours || theirs.includes('"workspaces"')))
    spawnSync('npm ci --ignore-scripts --include=dev --no-audit', {
      cwd: copy,
      shell: true,
      stdio: 'ignore',
    });
  const installed = join(original, 'node_modules');
  const link = join(copy, 'node_modules');
  if (existsSync(installed) && existsSync(copy) && !existsSync(link))
    symlinkSync(installed, link, 'junction');
  if (dirname(original) !== original)
    providePackages(dirname(original), copy === scratch ? copy : dirname(copy), scratch);
}

const readIfExists = (path: string): string | undefined =>
  existsSync(path) ? readFileSync(path, 'utf8') : undefined;

/** A commit may have no lock, or one with conflicts. */
function parseMachines(lock = ''): readonly LockedMachine[] {
  try {
    return readLock(lock).classes.filter(isLockedMachine);
  } catch {
    return [];
  }
}
