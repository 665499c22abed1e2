/** The rules that the indexes of entities and of tables share: several keys, unique keys, and counted prefixes. */
import { ByteReader, ByteWriter, DecoraftError, type RowKey } from '../../base/index.js';
import { encodeKey, encodePrefix } from '../../rows/index.js';

/** Reaches the caller as it is, unless the user's code catches it. It names neither the key nor its holder. */
export class UniqueViolation extends DecoraftError {
  /** @param place The index with its machine or table, as in `users.byEmail`. */
  constructor(place: string, index: string) {
    super('AlreadyExists', `${place}: this value is already taken; choose another one`, {
      data: { indexName: index },
    });
  }
}

/** Encodes the `keys` of an entity or row. Equal keys count once. @throws DecoraftError `InvalidArgument` */
export function encodeKeys(keys: unknown, place: string, maxKeys: number): readonly RowKey[] {
  if (!Array.isArray(keys))
    throw new DecoraftError('InvalidArgument', `${place}: keys must be an array, got ${typeof keys}`);
  const encoded = new Set<RowKey>();
  for (const key of keys) {
    encoded.add(encodeKey(key, place, 'index'));
    if (encoded.size > maxKeys)
      throw new DecoraftError('InvalidArgument', `${place}: the limit is ${maxKeys} keys; return fewer`);
  }
  return [...encoded];
}

/**
 * Returns the bytes of a prefix whose entries an index counts.
 *
 * @param countPrefix The option of the index.
 * @throws DecoraftError `InvalidArgument` for any other prefix.
 */
export function encodeCountedPrefix(prefix: unknown, countPrefix: number | undefined, place: string): RowKey {
  const { bytes, length } = encodePrefix(prefix, place);
  if (countPrefix !== undefined && length <= countPrefix) return bytes;
  const problem = `the index does not count the entries of a prefix of length ${length}`;
  throw new DecoraftError(
    'InvalidArgument',
    `${place}: ${problem}; give it the option countPrefix: ${length}`,
  );
}

/** A count of 0 has no row. */
export const encodeCount = (count: number): Uint8Array | undefined =>
  count === 0 ? undefined : new ByteWriter(8).u53(count).finish();

export const decodeCount = (value: Uint8Array | undefined): number =>
  value ? new ByteReader(value).u53() : 0;
