/** The methods that the group `main` serves to other nodes and to `takeBackup`. */
import type { FileId } from '../../toolkit/storage/index.js';
import type { FileRecord } from './catalog.js';

/** Never rename them. Each is unary, and may be repeated. */
export const FILES_METHOD = {
  /**
   * Returns the {@link FileServices} of the node, after it has compared its records with the other nodes. Fails with
   * `Unavailable` and the detail `lacksService` if a further service has files, or else with `Unimplemented` if it has none.
   */
  services: 'files-services',
  /** Takes a {@link ChangesRequest}, and returns {@link Changes}. Fails with the detail `lacksService` if that is so. */
  changes: 'files-changes',
  /** Takes a {@link PartRequest}, and returns up to 256 KiB. Fails with `NotFound` if the node has no copy. */
  part: 'files-part',
} as const;

export interface FileServices {
  readonly clusterId: string;
  /** As `toFolderName` returns them. */
  readonly services: readonly string[];
}

/** A node of another cluster may have taken the address of a member, and refuses the request. */
export interface ServiceRequest {
  readonly clusterId: string;
  readonly service: string;
}

/** A place in the changes of one process. Any other process starts at its own first change. */
export interface Cursor {
  readonly process: number;
  readonly position: number;
}

export interface ChangesRequest extends ServiceRequest {
  readonly after: Cursor | undefined;
  /** The receiver merges these first. */
  readonly records: readonly FileRecord[];
  /** Whether the sender's service has any file. Absent from `takeBackup`. */
  readonly hasFiles?: boolean;
}

export interface Changes {
  readonly records: readonly FileRecord[];
  readonly end: Cursor;
  readonly hasMore: boolean;
}

export interface PartRequest extends ServiceRequest {
  readonly file: FileId;
  readonly offset: number;
}

/** Calls one node. */
export type CallNode = (method: string, request: object) => Promise<Uint8Array>;

/** Yields the bytes of a file on another node, from `offset` on. */
export async function* fetchParts(call: CallNode, request: PartRequest): AsyncGenerator<Uint8Array> {
  for (let { offset } = request; offset < request.file.bytes;) {
    const part = await call(FILES_METHOD.part, { ...request, offset });
    offset += part.length;
    yield part;
  }
}

/** Returns the name of a service as it appears in paths, in the keys of objects and in requests. */
export const toFolderName = (service: string): string => encodeURIComponent(service).replaceAll('.', '%2E');
