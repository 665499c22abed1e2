import {
  bytesToKey,
  DecoraftError,
  getErrorMessageWithoutCode,
  rethrowFault,
  runUserCode,
} from '../../../base/index.js';
import { getPartition } from '../../../protocol/index.js';
import { encodeKey, encodeKeys, encodePrefix } from '../../../rows/index.js';
import type { ReplicaContext } from '../../registry/replica-context.js';
import { type InstanceReader, readInstance } from '../../instances/read-instance.js';
import { getMachineMember } from '../../instances/operation.js';
import type { RegisteredMachine } from '../../machines/registration.js';
import { WriteRefused } from '../../fields/read-only/read-only-run.js';
import { type Entries, NO_ENTRIES, type StoredEntry } from '../stored-entries.js';
import { reportBug } from '../../fields/bugs.js';
import { findRealm, runInContext } from '../../realm/realm.js';
import { runProbed } from '../../realm/probes.js';
import { createFieldsContext } from '../../fields/structured-clone.js';
import { FAILED, type Index } from './index-rows.js';

export interface EntityIndex extends Index {
  /** See `isLocalIndex`. */
  readonly isLocal: boolean;
}

type IndexMethod = () =>
  | { readonly key?: unknown; readonly keys?: unknown; readonly value: unknown }
  | undefined;

/**
 * Runs index methods in one read-only run, and returns at least one entry for each.
 *
 * @param onFailure Receives the error of each index that fails. Unless it throws, that index gets a `FAILED` entry.
 */
export function runIndexMethods(
  entity: RegisteredMachine,
  indexes: readonly EntityIndex[],
  core: ReplicaContext,
  onFailure: (error: DecoraftError) => void,
): Entries {
  const [first] = indexes;
  if (!first) return NO_ENTRIES;
  const where = `the index ${first.place}`;
  const read: InstanceReader<Entries> = (self, run) => {
    const entries: StoredEntry[] = [];
    for (const { id, isLocal, name } of indexes) {
      const method = getMachineMember(entity, name) as IndexMethod;
      const own = runUserCode(() => encodeEntries(id, run.unwrapResult(method.call(self)), core));
      if (isLocal && own.length > 0) assertInPartition(own, getPartition(entity.key!, true));
      entries.push(...own);
      // The index must still count an entity that it leaves out.
      if (own.length === 0) entries.push({ index: id, key: '', value: '' });
    }
    return entries;
  };
  try {
    const realm = findRealm(entity.instance);
    return runProbed({
      where: 'an index',
      run: (sources) =>
        runInContext(createFieldsContext(realm, sources, where), () =>
          readInstance(entity, where, undefined, read),
        ),
    });
  } catch (cause) {
    rethrowFault();
    // Some writes only show at the end of a run. So each index runs again alone, which finds those that fail.
    if (indexes.length > 1)
      return indexes.flatMap((index) => runIndexMethods(entity, [index], core, onFailure));
    reportBug(entity, first.name, cause);
    const problem = getErrorMessageWithoutCode(cause instanceof WriteRefused ? cause.cause : cause);
    const message = `${where} has failed: ${problem}`;
    onFailure(new DecoraftError('CommandRejected', message, { cause, data: { message } }));
    return [{ index: first.id, key: FAILED, value: '' }];
  }
}

function assertInPartition(entries: Entries, partition: string): void {
  const { bytes } = encodePrefix(partition, 'its partition is invalid');
  if (entries.every(({ key }) => key.startsWith(bytes))) return;
  throw new RangeError(
    `in a partitioned class, its key must begin with the partition ${JSON.stringify(partition)}; add that, or write @index({ global: true })`,
  );
}

function encodeEntries(
  index: string,
  entry: ReturnType<IndexMethod>,
  { codec, semantics }: ReplicaContext,
): Entries {
  const { maxKeys, maxValueBytes } = semantics.indexes;
  if (entry === undefined) return NO_ENTRIES;
  const place = 'its key is invalid';
  const hasSeveral = entry.key === undefined && entry.keys !== undefined;
  const keys = hasSeveral ? encodeKeys(entry.keys, place, maxKeys) : [encodeKey(entry.key, place, 'index')];
  const encoded = codec.encode(entry.value);
  if (encoded.length > maxValueBytes)
    throw new RangeError(
      `its value takes ${encoded.length} bytes, but the limit is ${maxValueBytes}; return only what a list shows`,
    );
  const value = bytesToKey(encoded);
  return keys.map((key) => ({ index, key, value }));
}
