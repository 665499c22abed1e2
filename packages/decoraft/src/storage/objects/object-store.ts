/**
 * Named, immutable objects in a bucket or a directory, as a port. A key is a path below the store's URL,
 * with `/` between its parts.
 *
 * Calls may overlap. Each step of a call has a time limit, and rejects with the reason of `signal` when that
 * aborts. Failures are DecoraftErrors that name the object: `Unavailable` if a retry may succeed,
 * `PermissionDenied`, `InvalidArgument` for a wrong location, `DiskFull`, `DiskFailed`.
 */
export interface ObjectStore {
  /** The location for messages, without a slash at its end and without credentials. */
  readonly url: string;
  /**
   * Stores an object completely and durably, or not at all. Holds a few megabytes of `data` at a time. Also
   * rejects with any error of `data`.
   */
  put(key: string, data: AsyncIterable<Uint8Array>, options?: PutOptions): Promise<void>;
  /** Reads an object on demand. Rejects with `NotFound` if it does not exist. */
  get(key: string, signal?: AbortSignal): AsyncIterable<Uint8Array>;
  /**
   * Returns the sorted names in a folder, which is empty or ends with `/`. Names of folders end with `/` too.
   * A folder that does not exist is empty.
   */
  list(folder: string, signal?: AbortSignal): Promise<readonly string[]>;
  /** Deletes an object, if it exists. */
  delete(key: string, signal?: AbortSignal): Promise<void>;
}

export interface PutOptions {
  readonly signal?: AbortSignal | undefined;
  /** Rejects with `InvalidArgument` if the object exists. By default, it is replaced. */
  readonly onlyNew?: boolean;
}

/** Time limit of one request, or of the wait for the next bytes of an object. */
export const REQUEST_TIMEOUT_MS = 30_000;
