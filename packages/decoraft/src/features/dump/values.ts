/**
 * # Values in a dump
 *
 * A value is plain JSON wherever its declared type says how to read it back: a Date is a text, a Set is an array, and
 * a Map is an array of pairs. If the type leaves a doubt, as `string | Date` and `unknown` do, the value has a
 * *tag*: `{ "$date": "2026-03-01T00:00:00.000Z" }`. So SQL finds ordinary JSON, and an import loses nothing.
 */
import {
  DecoraftError,
  findSecrets,
  getBytes,
  getDataKind,
  getMemoryClass,
  maskEncodedSecrets,
  MEMORY_CLASSES,
  readSecret,
  Secret,
  SECRET_MASK,
} from '../../toolkit/base/index.js';
import {
  type ConcreteSchema,
  fromText,
  getBaseKind,
  getElementSchema,
  getPropertySchemas,
  getUnionOptions,
  type NamedTypes,
  type Schema,
  toObjectSchema,
} from '../../toolkit/protocol/index.js';
import { decodeState, encodeState } from '../../toolkit/state-machine/index.js';

/** A deeper value may have a cycle. */
const MAX_DEPTH = 100;
/** JSON repeats each shared object, which can multiply the size of a value with each level. */
const MAX_REPEATED_OBJECTS = 100_000;

/** The kinds that a text, an array or null may stand for. It stands for the first that the type declares. */
const TEXT_KINDS = ['string', 'secret', 'date', 'bigint', 'bytes', 'number'];
const ARRAY_KINDS = ['array', 'set', 'map'];
const NULL_KINDS = ['null', 'undefined'];

const KIND_NAMES: Readonly<Record<string, string>> = { void: 'undefined', tuple: 'array', record: 'object' };

/** The declared type of a value, which may be a union. */
export class DeclaredType {
  readonly options: readonly ConcreteSchema[];
  /** Named like the results of {@link getKind}. */
  readonly kinds: ReadonlySet<string>;
  readonly #types: NamedTypes;
  readonly #parts = new WeakMap<Schema, DeclaredType>();
  readonly #untagged: { readonly array: string; readonly null: string; readonly text: string };

  constructor(schemas: readonly Schema[], types: NamedTypes = {}) {
    this.options = getUnionOptions({ kind: 'union', options: schemas }, types);
    this.kinds = new Set(this.options.map(getBaseKind).map((kind) => KIND_NAMES[kind] ?? kind));
    this.#types = types;
    const choose = (kinds: readonly string[]): string =>
      kinds.find((kind) => this.kinds.has(kind)) ?? kinds[0]!;
    this.#untagged = { array: choose(ARRAY_KINDS), null: choose(NULL_KINDS), text: choose(TEXT_KINDS) };
  }

  /** Returns the kind of value that JSON without a tag stands for. */
  readKind(json: unknown): string {
    if (typeof json === 'string') return this.#untagged.text;
    if (json === null) return this.#untagged.null;
    return Array.isArray(json) ? this.#untagged.array : typeof json;
  }

  ofProperty(name: string): DeclaredType {
    return this.#select((option) => {
      const object = toObjectSchema(option);
      return object && getPropertySchemas(object, name)[0];
    });
  }

  ofElement(at: number, length: number): DeclaredType {
    return this.#select((option) => {
      if (option.kind === 'tuple') return getElementSchema(option, at, length);
      return 'element' in option ? option.element : undefined;
    });
  }

  ofEntries(side: 'key' | 'value'): DeclaredType {
    return this.#select((option) => (option.kind === 'map' ? option[side] : undefined));
  }

  #select(findPart: (option: ConcreteSchema) => Schema | undefined): DeclaredType {
    const schemas = this.options.map(findPart).filter((schema) => schema !== undefined);
    const [first] = schemas;
    if (!first) return UNDECLARED;
    if (schemas.length > 1) return new DeclaredType(schemas, this.#types);
    if (!this.#parts.has(first)) this.#parts.set(first, new DeclaredType(schemas, this.#types));
    return this.#parts.get(first)!;
  }
}

export const UNDECLARED = new DeclaredType([{ kind: 'unknown' }]);

type Convert = (part: unknown, type: DeclaredType) => unknown;

class TooComplex extends Error {}

/** Converts the values of one instance, or of one row. */
export class JsonWriter {
  /** Whether JSON has turned one object into several. Dates and frozen values do not count. */
  hasCopiedObjects = false;
  hasMaskedSecrets = false;
  readonly #revealsSecrets: boolean;
  readonly #seen = new Set<unknown>();
  #repeatedCount = 0;

  constructor(revealsSecrets: boolean) {
    this.#revealsSecrets = revealsSecrets;
  }

  /** Returns the input of `JSON.stringify`. */
  write(value: unknown, type: DeclaredType): unknown {
    const hadCopiedObjects = this.hasCopiedObjects;
    try {
      this.#repeatedCount = 0;
      return this.#write(value, type, 0);
    } catch (thrown) {
      if (!(thrown instanceof TooComplex)) throw thrown;
      // The encoding of the state keeps the sharing within one value.
      this.hasCopiedObjects = hadCopiedObjects;
      if (!this.#revealsSecrets && findSecrets(value).length > 0) return { $secret: this.#mask() };
      return { $encoded: toBase64(encodeState(value, 'the value')) };
    }
  }

  /** Must be called for an object whose properties are written one by one. */
  noteObject(object: object): void {
    if (this.#seen.has(object)) {
      this.#repeatedCount += 1;
      // Freezing does not protect the entries of a Map or Set.
      this.hasCopiedObjects ||= !Object.isFrozen(object) || object instanceof Map || object instanceof Set;
    }
    this.#seen.add(object);
  }

  #write(value: unknown, type: DeclaredType, depth: number): unknown {
    // Texts and bytes may contain encoded values.
    if (!this.#revealsSecrets && !Object.is(maskEncodedSecrets(value), value))
      return { $secret: this.#mask() };
    const kind = getKind(value);
    const isContainer = kind === 'object' || ARRAY_KINDS.includes(kind);
    const json = isContainer
      ? this.#writeContainer(value as object, kind, type, depth)
      : this.#writeLeaf(value, kind);
    return type.readKind(json) === kind && findTag(json) === undefined ? json : { [`$${kind}`]: json };
  }

  #writeContainer(value: object, kind: string, type: DeclaredType, depth: number): unknown {
    this.noteObject(value);
    if (depth > MAX_DEPTH || this.#repeatedCount > MAX_REPEATED_OBJECTS) throw new TooComplex();
    return convertParts(value, kind, type, (part, partType) => this.#write(part, partType, depth + 1));
  }

  #writeLeaf(value: unknown, kind: string): unknown {
    if (Object.is(value, -0)) return '-0';
    if (typeof value === 'bigint' || (typeof value === 'number' && !Number.isFinite(value)))
      return String(value);
    if (typeof value !== 'object' || value === null) return value ?? null;
    if (kind === 'secret') return this.#revealsSecrets ? readSecret(value as Secret) : this.#mask();
    if (kind === 'date') return (value as Date).toJSON();
    this.noteObject(value);
    return toBase64(getBytes(value));
  }

  #mask(): string {
    this.hasMaskedSecrets = true;
    return SECRET_MASK;
  }
}

/**
 * Reverses {@link JsonWriter.write}. Also returns a value that lacks the type, so that the check of types describes it.
 *
 * @throws DecoraftError `InvalidArgument` for a masked secret, or for too many levels.
 */
export function readJson(given: unknown, type: DeclaredType, depth = 0): unknown {
  if (depth > 2 * MAX_DEPTH)
    throw new DecoraftError('InvalidArgument', `has more than ${2 * MAX_DEPTH} levels; flatten it`);
  const tag = findTag(given);
  const json: unknown = tag === undefined ? given : Object.values(given as object)[0];
  const kind = tag ?? type.readKind(json);
  if (typeof json === 'string') return readText(json, kind);
  if (json === null && kind === 'date') return new Date(NaN);
  if (json === null) return kind === 'undefined' ? undefined : null;
  if (typeof json !== 'object' || Array.isArray(json) !== ARRAY_KINDS.includes(kind)) return json;
  if (kind === 'map' && !(json as unknown[]).every((entry) => Array.isArray(entry) && entry.length === 2))
    return json;
  const parts = convertParts(json, kind, type, (part, partType) => readJson(part, partType, depth + 1));
  if (kind === 'map') return new Map(parts as [unknown, unknown][]);
  return kind === 'set' ? new Set(parts as unknown[]) : parts;
}

function readText(text: string, kind: string): unknown {
  if (kind === 'string') return text;
  if (kind === 'secret' && text === SECRET_MASK)
    throw new DecoraftError(
      'InvalidArgument',
      'has only the mask of a secret; dump again with --reveal-secrets',
    );
  if (kind === 'secret') return new Secret(text);
  if (kind === 'number' && (text === 'NaN' || text === '-0')) return Number(text);
  if (kind === 'encoded') return decodeState(Buffer.from(text, 'base64'));
  const Memory = MEMORY_CLASSES.find(({ name }) => name === kind);
  if (!Memory) return fromText(text, kind);
  const { buffer } = new Uint8Array(Buffer.from(text, 'base64'));
  return Memory === ArrayBuffer ? buffer : Reflect.construct(Memory, [buffer]);
}

/** Converts the parts of a container. Returns an array for a Set, and pairs for a Map, and also takes those. */
function convertParts(container: object, kind: string, type: DeclaredType, convert: Convert): object {
  if (kind === 'object') {
    // Assigning to a copy is also safe for a property with the name `__proto__`.
    const copy: Record<string, unknown> = { ...container };
    for (const name of Object.keys(copy)) copy[name] = convert(copy[name], type.ofProperty(name));
    return copy;
  }
  const parts = [...(container as Iterable<[unknown, unknown]>)];
  if (kind !== 'map') return parts.map((part, at) => convert(part, type.ofElement(at, parts.length)));
  return parts.map(([key, value]) => [
    convert(key, type.ofEntries('key')),
    convert(value, type.ofEntries('value')),
  ]);
}

/** Returns the tag that a value would have, without its dollar sign. */
function getKind(value: unknown): string {
  if (value === null) return 'null';
  if (typeof value !== 'object') return typeof value;
  if (value instanceof Uint8Array) return 'bytes';
  return getMemoryClass(value)?.name ?? getDataKind(value) ?? 'object';
}

const TAGS = new Set(
  [
    ...TEXT_KINDS,
    ...ARRAY_KINDS,
    ...NULL_KINDS,
    'object',
    'encoded',
    ...MEMORY_CLASSES.map(({ name }) => name),
  ].map((kind) => `$${kind}`),
);

export function findTag(json: unknown): string | undefined {
  if (typeof json !== 'object' || json === null || Array.isArray(json)) return undefined;
  const names = Object.keys(json);
  return names.length === 1 && TAGS.has(names[0]!) ? names[0]!.slice(1) : undefined;
}

const toBase64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64');
