import { DecoraftError, forbidContext, getErrorMessageWithoutCode, NO_BYTES } from '../../../base/index.js';
import { encodeKey } from '../../../rows/index.js';
import type { ReplicaContext } from '../registry/replica-context.js';
import { getMachineMember } from '../registry/operation.js';
import type { RegisteredMachine } from '../machines/registration.js';
import { copyGraph, getKind, isReference } from '../../state/object-graph.js';
import { UndoLog } from '../../state/undo-log.js';
import type { StoredEntry } from './stored-entries.js';
import { reportBug } from '../../state/bugs.js';
import { findRealm, runPure } from '../../realm/realm.js';

type Entry = Omit<StoredEntry, 'index'>;
type IndexMethod = () => { readonly key: unknown; readonly value: unknown } | undefined;

/** Runs an index method. @throws DecoraftError `CommandRejected` */
export function readEntry(entity: RegisteredMachine, name: string, core: ReplicaContext): Entry {
  const where = `the index ${entity.name}.${name}`;
  const method = getMachineMember(entity, name) as IndexMethod;
  const read = (): Entry => forbidContext(where, () => encodeEntry(method.call(entity.instance), core));
  const log: UndoLog = new UndoLog(entity, { read() {}, expose() {}, write: () => log.abort() });
  try {
    // An entity with hooks is a copy, and may fill its derived fields.
    const isCopy = entity.instance.restored !== undefined || entity.instance.snapshot !== undefined;
    return runPure(findRealm(entity.instance), () => (isCopy ? read() : log.inspect(read)));
  } catch (cause) {
    reportBug(entity, name, cause);
    const problem = log.isAborted
      ? 'it changes the state, or passes it to native code; work on a copy, as toSorted() does'
      : getErrorMessageWithoutCode(cause);
    const message = `${where} has failed: ${problem}`;
    throw new DecoraftError('CommandRejected', message, { cause, data: { message } });
  }
}

function encodeEntry(entry: ReturnType<IndexMethod>, { codec, semantics }: ReplicaContext): Entry {
  const { maxValueBytes } = semantics.indexes;
  if (entry === undefined) return { key: '', value: NO_BYTES };
  const key = encodeKey(entry.key, 'its key is invalid', 'index');
  const value = codec.encode(withoutProxies(entry.value));
  // A copy, because the codec's buffer is much larger.
  if (value.length <= maxValueBytes) return { key, value: new Uint8Array(value) };
  throw new RangeError(
    `its value takes ${value.length} bytes, but the limit is ${maxValueBytes}; return only what a list shows`,
  );
}

/** The codec cannot read the proxy of a Map or Set. Most values are flat objects, which need no copy. */
function withoutProxies(value: unknown): unknown {
  const isFlat =
    !isReference(value) || (getKind(value) === 'plain' && !Object.values(value).some(isReference));
  return isFlat ? value : copyGraph(value);
}
