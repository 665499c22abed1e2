import { type CreateScratchTable, DecoraftError, type ScratchTable } from '../../../base/index.js';

/**
 * Remembers the first failure of a table. The failure is local to this node, so it must stop
 * the node, even if a command's outcome has swallowed the error.
 */
export class ScratchGuard {
  readonly #create: CreateScratchTable;
  #failure: DecoraftError | undefined;
  #isClosed = false;

  constructor(create: CreateScratchTable) {
    this.#create = create;
  }

  readonly createTable = (): ScratchTable => {
    const table = this.#guard(this.#create);
    return {
      get: (key) => this.#guard(() => table.get(key)),
      set: (key, value) => this.#guard(() => table.set(key, value)),
      delete: (key) => this.#guard(() => table.delete(key)),
      listKeys: (first, limit) => this.#guard(() => table.listKeys(first, limit)),
      close: () => table.close(),
    };
  };

  /** @throws DecoraftError The first failure. */
  assertHealthy(): void {
    if (this.#failure) throw this.#failure;
  }

  /** Refuses all further use, which would see closed or missing tables. */
  close(): void {
    this.#isClosed = true;
  }

  #guard<Result>(work: () => Result): Result {
    if (this.#isClosed) throw new DecoraftError('Unavailable', 'the node has stopped');
    this.assertHealthy();
    try {
      return work();
    } catch (thrown) {
      throw (this.#failure = DecoraftError.from(thrown));
    }
  }
}
