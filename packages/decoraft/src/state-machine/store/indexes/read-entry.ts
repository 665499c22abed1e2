import { DecoraftError, runUserCode, getErrorMessageWithoutCode, NO_BYTES } from '../../../base/index.js';
import { getPartition } from '../../../protocol/index.js';
import { encodeKey, encodePrefix } from '../../../rows/index.js';
import type { ReplicaContext } from '../../replica/registry/replica-context.js';
import { readInstance } from '../../replica/execution/read-instance.js';
import { getMachineMember } from '../../replica/registry/operation.js';
import type { RegisteredMachine } from '../../replica/machines/registration.js';
import { encodeKeys } from '../../fields/index-keys.js';
import { WriteRefused } from '../../fields/read-only/read-only-run.js';
import type { StoredEntry } from '../../replica/common/stored-entries.js';
import { reportBug } from '../../fields/bugs.js';
import { findRealm, runInContext } from '../../realm/realm.js';
import { createFixedSources } from '../../realm/sources.js';
import { createFieldsContext } from '../../fields/structured-clone.js';

type Entry = Omit<StoredEntry, 'index'>;
type IndexMethod = () =>
  | { readonly key?: unknown; readonly keys?: unknown; readonly value: unknown }
  | undefined;

/** Keeps an entity in the count of an index that leaves it out. */
const LEFT_OUT: readonly Entry[] = [{ key: '', value: NO_BYTES }];

/** Runs an index method, and returns at least one entry. @throws DecoraftError `CommandRejected` */
export function runIndexMethod(
  entity: RegisteredMachine,
  { isLocal, name }: { readonly isLocal: boolean; readonly name: string },
  core: ReplicaContext,
): readonly Entry[] {
  const where = `the index ${entity.name}.${name}`;
  const method = getMachineMember(entity, name) as IndexMethod;
  const read = (): readonly Entry[] =>
    readInstance(entity, where, undefined, (self, run) =>
      runUserCode(() => encodeEntries(run.unwrapResult(method.call(self)), core)),
    );
  try {
    const entries = runInContext(
      createFieldsContext(findRealm(entity.instance), createFixedSources(0), where),
      read,
    );
    if (isLocal && entries !== LEFT_OUT) assertInPartition(entries, getPartition(entity.key!, true));
    return entries;
  } catch (cause) {
    reportBug(entity, name, cause);
    const problem = getErrorMessageWithoutCode(cause instanceof WriteRefused ? cause.cause : cause);
    const message = `${where} has failed: ${problem}`;
    throw new DecoraftError('CommandRejected', message, { cause, data: { message } });
  }
}

function assertInPartition(entries: readonly Entry[], partition: string): void {
  const { bytes } = encodePrefix(partition, 'its partition is invalid');
  if (entries.every(({ key }) => key.startsWith(bytes))) return;
  throw new RangeError(
    `in a partitioned class, its key must begin with the partition ${JSON.stringify(partition)}; add that, or write @index({ global: true })`,
  );
}

function encodeEntries(
  entry: ReturnType<IndexMethod>,
  { codec, semantics }: ReplicaContext,
): readonly Entry[] {
  const { maxKeys, maxValueBytes } = semantics.indexes;
  if (entry === undefined) return LEFT_OUT;
  const place = 'its key is invalid';
  const hasSeveral = entry.key === undefined && entry.keys !== undefined;
  const keys = hasSeveral ? encodeKeys(entry.keys, place, maxKeys) : [encodeKey(entry.key, place, 'index')];
  const encoded = codec.encode(entry.value);
  if (encoded.length > maxValueBytes)
    throw new RangeError(
      `its value takes ${encoded.length} bytes, but the limit is ${maxValueBytes}; return only what a list shows`,
    );
  // A copy, because the codec's buffer is much larger.
  const value = new Uint8Array(encoded);
  return keys.length > 0 ? keys.map((key) => ({ key, value })) : LEFT_OUT;
}
