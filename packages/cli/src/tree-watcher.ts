/** The only file that uses chokidar. */
import { type ChokidarOptions, type FSWatcher, watch } from 'chokidar';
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
  readonly #root: string;
  readonly #listener: TreeListener;
  /** A watcher of chokidar only reports once that it is ready, so further directories need a new one. */
  readonly #watchers: FSWatcher[] = [];
  readonly #starts: Promise<void>[] = [];
  readonly #otherDirectories = new Set<string>();
  #ignored: ReadonlySet<string> = new Set();

  constructor(root: string, listener: TreeListener) {
    this.#root = root;
    this.#listener = listener;
    this.#watch(root, {
      followSymlinks: false,
      ignored: (path, stats) => stats?.isDirectory() === true && !this.#isInTree(path),
    });
  }

  /** Resolves once the watcher notices every change in the project, and in the files that it has received so far. */
  async whenReady(): Promise<void> {
    await Promise.all(this.#starts);
  }

  /** Also watches the directories of these files, wherever they are. */
  watchFiles(paths: readonly string[]): void {
    for (const directory of paths.map((path) => dirname(path))) {
      if (this.#otherDirectories.has(directory) || this.#isInTree(directory)) continue;
      this.#otherDirectories.add(directory);
      this.#watch(directory, { depth: 0 });
    }
  }

  /** Ignores changes to these files from now on: the generator writes them. */
  ignore(paths: readonly string[]): void {
    this.#ignored = new Set(paths);
  }

  async close(): Promise<void> {
    await Promise.all(this.#watchers.map((watcher) => watcher.close()));
  }

  #watch(directory: string, options: ChokidarOptions): void {
    const watcher = watch(directory, { ...options, ignoreInitial: true });
    watcher.on('all', (_event, path) => this.#report(normalize(path)));
    watcher.on('error', (error) => this.#listener.failed(error));
    this.#watchers.push(watcher);
    this.#starts.push(new Promise((resolve) => watcher.once('ready', resolve)));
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
