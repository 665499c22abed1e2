import type { Logger } from '../../toolkit/base/index.js';
import { writeMarks } from '../../toolkit/storage/index.js';

const MARK_PREFIX = 'files.';

/** Whether a mark of a data directory belongs to {@link UsedServices}. */
export const isMarkOfFiles = (mark: string): boolean => mark.startsWith(MARK_PREFIX);

/** The data directory of a node, with the marks that it had at the start. */
export interface MarkedDirectory {
  readonly path: string;
  readonly marks: readonly string[];
}

/**
 * The `Files` services that have files anywhere in the cluster. No replicated state says that, so each node keeps it in
 * its data directory. Otherwise a backup would succeed without the files, if no running node has their service.
 */
export class UsedServices {
  readonly #names: Set<string>;
  readonly #path: string | undefined;
  readonly #logger: Logger;
  #saving: Promise<void> = Promise.resolve();

  /** @param directory `undefined` for a node without a disk. */
  constructor(directory: MarkedDirectory | undefined, logger: Logger) {
    const marks = directory?.marks.filter(isMarkOfFiles) ?? [];
    this.#names = new Set(marks.map((mark) => mark.slice(MARK_PREFIX.length)));
    this.#path = directory?.path;
    this.#logger = logger;
  }

  /** As `toFolderName` returns them. */
  get names(): ReadonlySet<string> {
    return this.#names;
  }

  /** Resolves when the directory has all changes so far. Never rejects. */
  get saved(): Promise<void> {
    return this.#saving;
  }

  set(service: string, hasFiles: boolean): void {
    if (this.#names.has(service) === hasFiles) return;
    if (hasFiles) this.#names.add(service);
    else this.#names.delete(service);
    const path = this.#path;
    if (path === undefined) return;
    const marks = Array.from(this.#names, (name) => MARK_PREFIX + name);
    this.#saving = this.#saving
      .then(() => writeMarks(path, marks, isMarkOfFiles))
      .catch((err: unknown) => this.#logger.log('warn', `could not record the files in ${path}`, { err }));
  }
}
