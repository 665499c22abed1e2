import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { DecoraftError, unknownFormat } from '../base/index.js';
import { type Disk, readAll, withDiskFullError, writeAll } from './disk.js';
import { corrupted } from './errors.js';
import { FORMAT_VERSION } from './log/segment.js';
import type { LogOwner, OpenOptions } from './storage.js';

/**
 * Checks `options` against the owner of a log. The first node to open a log becomes its owner; others are
 * rejected.
 */
export function resolveLogOwner(owner: LogOwner | undefined, options: OpenOptions, place: string): LogOwner {
  const { nodeId, clusterId } = options;
  if (nodeId === '') throw new DecoraftError('InvalidArgument', 'nodeId must not be empty');
  if (owner && owner.nodeId !== nodeId) {
    throw new DecoraftError(
      'InvalidArgument',
      `${place} belongs to node '${owner.nodeId}' and cannot be opened as node '${nodeId}'`,
    );
  }
  if (owner?.clusterId !== undefined && clusterId !== undefined && owner.clusterId !== clusterId) {
    throw new DecoraftError(
      'ClusterMismatch',
      `${place} belongs to cluster '${owner.clusterId}' and cannot be opened in cluster '${clusterId}'`,
    );
  }
  const known = owner?.clusterId ?? clusterId;
  return { ...owner, nodeId, ...(known !== undefined && { clusterId: known }) };
}

/**
 * The content of the metadata file: a line of JSON, followed by a line with its checksum. Always replaced as
 * a whole.
 */
export interface Metadata {
  readonly owner: LogOwner;
  /** From 0 to 2^32 - 1. Every checksum in the directory starts from this value. */
  readonly salt: number;
  readonly lastPurge: PurgeRecord;
}

/** No file of a directory holds data that was deleted up to this entry. */
export interface PurgeRecord {
  /** 0 before the first purge. */
  readonly index: number;
  /** The log time of that entry, or else the creation of the directory, in milliseconds since 1970. */
  readonly timeMs: number;
}

export const METADATA_FILE = 'metadata';
const TEMPORARY_FILE = 'metadata.tmp';

/** Reads the directory's metadata; `undefined` if the file does not exist. */
export async function readMetadata(disk: Disk, directory: string): Promise<Metadata | undefined> {
  if (!(await disk.list(directory)).includes(METADATA_FILE)) return undefined;
  const path = join(directory, METADATA_FILE);
  const file = await disk.open(path, 'existing');
  try {
    const text = Buffer.from(await readAll(file, 0, await file.size())).toString('utf8');
    return decode(text, path);
  } finally {
    await file.close();
  }
}

/** Replaces the file atomically: writes a temporary file, flushes it and renames it. */
export async function writeMetadata(disk: Disk, directory: string, metadata: Metadata): Promise<void> {
  const temporaryPath = join(directory, TEMPORARY_FILE);
  const file = await withDiskFullError(temporaryPath, 'the metadata', () =>
    disk.open(temporaryPath, 'create'),
  );
  try {
    const bytes = new TextEncoder().encode(encode(metadata));
    await withDiskFullError(temporaryPath, 'the metadata', () => writeAll(file, bytes, 0));
    await file.fdatasync();
  } finally {
    await file.close();
  }
  await disk.rename(temporaryPath, join(directory, METADATA_FILE));
  await disk.fsyncDirectory(directory);
}

function encode({ lastPurge, owner, salt }: Metadata): string {
  const line = JSON.stringify({ format: FORMAT_VERSION, ...owner, salt, lastPurge });
  return `${line}\n${computeChecksum(line)}\n`;
}

function decode(text: string, path: string): Metadata {
  const [line = '', checksum] = text.split('\n');
  if (checksum !== computeChecksum(line)) throw corrupted(path, 0, 'the checksum does not match');
  const value: unknown = JSON.parse(line);
  const format = getField(value, 'format');
  if (format !== FORMAT_VERSION) throw unknownFormat(path, 'directory', Number(format));
  const nodeId = getField(value, 'nodeId');
  const clusterId = getField(value, 'clusterId');
  const salt = getField(value, 'salt');
  if (typeof nodeId !== 'string' || typeof salt !== 'number') {
    throw corrupted(path, 0, 'nodeId or salt is missing');
  }
  const generation = getField(value, 'generation');
  const backup = getField(value, 'backup') as LogOwner['backup'];
  const owner = {
    nodeId,
    ...(typeof clusterId === 'string' && { clusterId }),
    ...(typeof generation === 'number' && { generation }),
    ...(backup && { backup }),
  };
  const purge = getField(value, 'lastPurge');
  const index = Number(getField(purge, 'index'));
  const timeMs = Number(getField(purge, 'timeMs'));
  return { owner, salt, lastPurge: { index, timeMs } };
}

function getField(value: unknown, name: string): unknown {
  return typeof value === 'object' && value !== null ? Reflect.get(value, name) : undefined;
}

function computeChecksum(line: string): string {
  return crc32(line).toString(16).padStart(8, '0');
}
