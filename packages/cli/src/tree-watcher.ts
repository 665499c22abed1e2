/** The only file that uses chokidar. */
import { type FSWatcher, watch } from 'chokidar';
import { dirname, normalize, relative } from 'pathe';

const SKIPPED_DIRECTORIES: ReadonlySet<string> = new Set(['node_modules', 'dist', 'coverage']);
const SOURCE_FILE = /\.([cm]?tsx?|json)$/;

export interface TreeListener {
  /** A TypeScript or JSON file was added, changed or removed. */
  changed(path: string): void;
  /** A directory cannot be watched, for instance because the system's limit is reached. */
  failed(error: unknown): void;
}

/** Watches the sources of a project, and the files outside of it that the generator reads. */
export class TreeWatcher {
  /** Resolves once the watcher notices every change in the project. */
  readonly ready: Promise<void>;
  readonly #root: string;
  readonly #listener: TreeListener;
  readonly #tree: FSWatcher;
  readonly #others: FSWatcher;
  readonly #otherDirectories = new Set<string>();
  #ignored: ReadonlySet<string> = new Set();

  constructor(root: string, listener: TreeListener) {
    this.#root = root;
    this.#listener = listener;
    this.#tree = watch(root, {
      ignoreInitial: true,
      followSymlinks: false,
      ignored: (path, stats) => stats?.isDirectory() === true && !this.#isInTree(path),
    });
    this.#others = watch([], { ignoreInitial: true, depth: 0 });
    for (const watcher of [this.#tree, this.#others]) {
      watcher.on('all', (_event, path) => this.#report(normalize(path)));
      watcher.on('error', (error) => listener.failed(error));
    }
    this.ready = new Promise((resolve) => this.#tree.once('ready', resolve));
  }

  /** Also watches the directories of these files, wherever they are. */
  watchFiles(paths: readonly string[]): void {
    for (const directory of paths.map((path) => dirname(path))) {
      if (this.#otherDirectories.has(directory) || this.#isInTree(directory)) continue;
      this.#otherDirectories.add(directory);
      this.#others.add(directory);
    }
  }

  /** Ignores changes to these files from now on: the generator writes them. */
  ignore(paths: readonly string[]): void {
    this.#ignored = new Set(paths);
  }

  async close(): Promise<void> {
    await Promise.all([this.#tree.close(), this.#others.close()]);
  }

  #report(path: string): void {
    if (SOURCE_FILE.test(path) && !this.#ignored.has(path)) this.#listener.changed(path);
  }

  /** The dot excludes hidden directories, and those above the root. */
  #isInTree(directory: string): boolean {
    const names = relative(this.#root, directory).split('/');
    return !names.some((name) => name.startsWith('.') || SKIPPED_DIRECTORIES.has(name));
  }
}
