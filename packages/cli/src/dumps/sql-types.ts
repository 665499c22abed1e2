/**
 * # The types of SQL for the values of a dump
 *
 * The declared type gives a column its structure, also in an empty table. The values decide the rest, because
 * TypeScript does not say whether a number is whole, or how large a bigint gets. So a table is read twice: a
 * {@link Shape} first notes all values of a column, and then chooses a type that holds each of them exactly.
 *
 * JSON is the last resort, because DuckDB sorts it as text. VARIANT is not used: `sum` rounds its fractions.
 */
import type * as DuckDb from '@duckdb/node-api';
import { unreachable } from 'decoraft/internal/base';
import {
  type Cells,
  COLUMN,
  DeclaredType,
  findTag,
  isMissing,
  Layout,
  type TableDescription,
} from 'decoraft/internal/features/dump';
import { type ConcreteSchema, parseStateTypes } from 'decoraft/internal/protocol';

type Library = typeof DuckDb;

export interface SqlType {
  /** As in `CREATE TABLE`. */
  readonly name: string;
  /** The type of the results of {@link convert}, which DuckDB casts to {@link name}. */
  readonly input: DuckDb.DuckDBType;
  /** Takes a value in the form of a dump. */
  readonly convert: (json: unknown) => DuckDb.DuckDBValue;
}

/** A union sorts its members in this order. PostgreSQL has the same one for the first three, in `jsonb`. */
const SCALAR_KINDS = ['string', 'number', 'bigint', 'boolean', 'date', 'bytes'];
/** The kinds that JSON shows without a tag. */
const PLAIN_KINDS = new Set(['string', 'number', 'boolean']);
/** Deeper containers stay JSON. Types that refer to each other would multiply the fields with each level. */
const MAX_DEPTH = 6;
const HUGEINT_LIMIT = 2n ** 127n;

/** Returns a shape for each column of a table. */
export function createShapes({ columns, field, state }: TableDescription): ReadonlyMap<string, Shape> {
  const schemas = state && parseStateTypes(state);
  const layout = schemas && (field === undefined ? Layout.ofFields(schemas) : Layout.ofRows(schemas, field));
  const shapes = Object.entries(columns).map(([name, kind]) => {
    const declared = name === COLUMN.row ? layout?.rowKey : layout?.columns.get(name);
    return [name, new Shape(kind === 'json' ? declared : new DeclaredType([{ kind }]))] as const;
  });
  return new Map(shapes);
}

/** The values of a column, or of one place within its values. */
export class Shape {
  readonly #declared: DeclaredType;
  /** The types around this one, by which a recursive type is detected. */
  readonly #outer: readonly DeclaredType[];
  /** The declared kinds and those of the noted values, without null and undefined. */
  readonly #kinds: Set<string>;
  /** `undefined` unless the declared type is one kind of container. */
  readonly #container: Container | undefined;
  readonly #parts = new Map<string, Shape>();
  #needsJson: boolean;
  /** Whether a number is a fraction, is not finite, or is beyond the safe integers. */
  #needsDouble = false;
  #largestBigint = 0n;

  /** Without a declared type, the values stay JSON: a text might stand for a Date or a bigint. */
  constructor(declared = new DeclaredType([]), outer: readonly DeclaredType[] = []) {
    const { kinds, options } = declared;
    const isRecursive = outer.some((type) =>
      type.options.some((option) => isContainer(option) && options.includes(option)),
    );
    this.#declared = declared;
    this.#outer = outer;
    this.#kinds = new Set(
      [...kinds].filter((kind) => !['null', 'undefined', 'unknown'].includes(kind)).map(toSqlKind),
    );
    this.#container = isRecursive || outer.length >= MAX_DEPTH ? undefined : findContainer(declared);
    this.#needsJson = options.length === 0;
  }

  note(given: unknown): void {
    if (this.#needsJson || isMissing(given)) return;
    const { json, kind } = this.#read(given);
    this.#kinds.add(kind);
    if (kind === 'number') this.#needsDouble ||= !Number.isSafeInteger(Number(json));
    else if (kind === 'bigint') this.#noteBigint(BigInt(json as string));
    else if (SCALAR_KINDS.includes(kind)) return;
    else if (this.#container && this.#declared.kinds.has(kind)) this.#noteParts(this.#container, json);
    else this.#needsJson = true;
  }

  /** Must follow the last call of {@link note}. */
  toSqlType(library: Library): SqlType {
    const { convert, input, name } = this.#findType(library) ?? createJsonType(library);
    return { name, input, convert: (json) => (isMissing(json) ? null : convert(json)) };
  }

  #noteBigint(value: bigint): void {
    const size = value < 0n ? -value : value;
    if (size > this.#largestBigint) this.#largestBigint = size;
  }

  #noteParts(container: Container, json: unknown): void {
    if (container.kind === 'list') {
      for (const item of json as unknown[]) this.#getPart('element').note(item);
    } else if (container.kind === 'map') {
      this.#noteEntries(toEntries(json));
    } else {
      // A cast can store a property that the type lacks.
      for (const [name, value] of Object.entries(json as Cells))
        if (container.parts.has(name)) this.#getPart(name).note(value);
        else this.#needsJson = true;
    }
  }

  #noteEntries(entries: readonly Entry[]): void {
    const keys = new Set<string>();
    for (const [key, value] of entries) {
      if (!isMissing(key)) keys.add(formatJson(key));
      this.#getPart('key').note(key);
      this.#getPart('value').note(value);
    }
    // A Map may have null or two equal objects as keys, but a MAP may not.
    if (keys.size < entries.length) this.#needsJson = true;
  }

  #findType(library: Library): SqlType | undefined {
    const kinds = [...this.#kinds];
    if (this.#needsJson || kinds.length === 0) return undefined;
    if (kinds.every((kind) => SCALAR_KINDS.includes(kind))) return this.#findScalarType(library);
    if (kinds.length > 1 || !this.#container) return undefined;
    return this.#withoutTag(this.#createContainerType(library, this.#container));
  }

  #createContainerType(library: Library, { kind, parts }: Container): SqlType {
    const getType = (name: string): SqlType => this.#getPart(name).toSqlType(library);
    const names = [...parts.keys()];
    switch (kind) {
      case 'list':
        return createListType(library, getType('element'));
      case 'map':
        return createMapType(library, getType('key'), getType('value'));
      case 'tuple':
        return createTupleType(library, names.map(getType));
      case 'struct':
        return createStructType(
          library,
          names.map((name) => [name, getType(name)]),
        );
      default:
        return unreachable(kind);
    }
  }

  #findScalarType(library: Library): SqlType | undefined {
    // Numbers and bigints share one type, so that they compare by their size.
    const toMember = (kind: string): string =>
      kind === 'bigint' && this.#kinds.has('number') ? 'number' : kind;
    if (this.#needsDouble && this.#largestBigint > Number.MAX_SAFE_INTEGER) return undefined;
    const kinds = SCALAR_KINDS.filter((kind) => this.#kinds.has(kind)).map(toMember);
    const members = new Map(kinds.map((kind) => [kind, this.#createScalarType(library, kind)]));
    const [first] = kinds as [string];
    // Only a union prints the tag that an import needs for a Date in a field of the type `unknown`.
    if (members.size === 1 && (PLAIN_KINDS.has(first) || this.#declared.kinds.has(first)))
      return this.#withoutTag(members.get(first)!);
    return {
      name: `UNION(${formatFields([...members])})`,
      // DuckDB stores a union as this struct. The library's own UNION writes a null for which `is null` is false.
      input: library.STRUCT({ tag: library.UTINYINT, ...toInputs([...members]) }),
      convert: (given) => {
        const { json, kind } = this.#read(given);
        const member = toMember(kind);
        const entries = [...members].map(
          ([name, type]) => [name, name === member ? type.convert(json) : null] as const,
        );
        return library.structValue({
          tag: [...members.keys()].indexOf(member),
          ...Object.fromEntries(entries),
        });
      },
    };
  }

  #createScalarType(library: Library, kind: string): SqlType {
    if (kind === 'string') return createLeafType(library.VARCHAR, (text) => text.toWellFormed());
    if (kind === 'boolean') return createLeafType(library.BOOLEAN, Boolean);
    if (kind === 'bytes')
      return createLeafType(library.BLOB, (text) => library.blobValue(Buffer.from(text, 'base64')));
    if (kind === 'date')
      return createLeafType(library.TIMESTAMPTZ, (text) =>
        library.timestampTZValue(1_000n * BigInt(Date.parse(text))),
      );
    if (this.#needsDouble) return createLeafType(library.DOUBLE, Number);
    if (!this.#kinds.has('bigint')) return createLeafType(library.BIGINT, BigInt);
    if (this.#largestBigint < HUGEINT_LIMIT) return createLeafType(library.HUGEINT, BigInt);
    // As a text, because the BIGNUM values of the library compare wrongly with those of a query.
    return { ...createLeafType(library.VARCHAR, (text) => String(BigInt(text))), name: 'BIGNUM' };
  }

  #withoutTag(type: SqlType): SqlType {
    return { ...type, convert: (given) => type.convert(this.#read(given).json) };
  }

  /** Removes the tag of a value. A tagged secret keeps its kind, so that its mask never passes for a text. */
  #read(given: unknown): { readonly kind: string; readonly json: unknown } {
    const tag = findTag(given);
    if (tag !== undefined) return { kind: tag, json: Object.values(given as object)[0] };
    return { kind: toSqlKind(this.#declared.readKind(given)), json: given };
  }

  #getPart(name: string): Shape {
    if (!this.#parts.has(name))
      this.#parts.set(name, new Shape(this.#container!.parts.get(name), [...this.#outer, this.#declared]));
    return this.#parts.get(name)!;
  }
}

interface Container {
  readonly kind: 'list' | 'map' | 'struct' | 'tuple';
  /** `element` for a list, `key` and `value` for a map, and otherwise the properties or positions. */
  readonly parts: ReadonlyMap<string, DeclaredType>;
}

function findContainer(type: DeclaredType): Container | undefined {
  const options = type.options.filter(isContainer);
  const create = (kind: Container['kind'], parts: Record<string, DeclaredType>): Container => ({
    kind,
    parts: new Map(Object.entries(parts)),
  });
  if (options.length === 0) return undefined;
  if (options.every(({ kind }) => kind === 'array' || kind === 'set'))
    return create('list', { element: type.ofElement(0, 1) });
  if (options.every(({ kind }) => kind === 'map'))
    return create('map', { key: type.ofEntries('key'), value: type.ofEntries('value') });
  if (options.every(isRecord))
    return create('map', { key: new DeclaredType([{ kind: 'string' }]), value: type.ofProperty('0') });
  const length = getFixedLength(options[0]!);
  if (length > 0 && options.every((option) => getFixedLength(option) === length)) {
    const elements = Array.from({ length }, (_, at) => [at, type.ofElement(at, length)] as const);
    return create('tuple', Object.fromEntries(elements));
  }
  const objects = options.filter((option) => option.kind === 'object').filter(({ indexes }) => !indexes);
  const names = [...new Set(objects.flatMap(({ properties }) => properties.map(({ name }) => name)))];
  if (objects.length < options.length || !fitsStruct(names)) return undefined;
  return create('struct', Object.fromEntries(names.map((name) => [name, type.ofProperty(name)])));
}

/** Whether all properties have the type that the property `0` has. */
function isRecord(schema: ConcreteSchema): boolean {
  if (schema.kind !== 'object') return schema.kind === 'record';
  return schema.properties.length === 0 && schema.indexes?.every(({ key }) => key.kind === 'number') === true;
}

/** Returns 0 unless all values are tuples of one length. */
function getFixedLength(schema: ConcreteSchema): number {
  const isFixed =
    schema.kind === 'tuple' && !schema.rest && !schema.elements.some(({ optional }) => optional);
  return isFixed ? schema.elements.length : 0;
}

type Entry = readonly [key: unknown, value: unknown];
type Fields = readonly (readonly [name: string, type: SqlType])[];

function createLeafType(input: DuckDb.DuckDBType, convert: (text: string) => DuckDb.DuckDBValue): SqlType {
  return { name: input.toString(), input, convert: (json) => convert(json as string) };
}

function createJsonType(library: Library): SqlType {
  return { name: 'JSON', input: library.VARCHAR, convert: formatJson };
}

function createListType(library: Library, element: SqlType): SqlType {
  return {
    name: `${element.name}[]`,
    input: library.LIST(element.input),
    convert: (json) => library.listValue((json as unknown[]).map(element.convert)),
  };
}

function createMapType(library: Library, key: SqlType, value: SqlType): SqlType {
  const convertEntry = (entry: Entry) => ({ key: key.convert(entry[0]), value: value.convert(entry[1]) });
  return {
    name: `MAP(${key.name}, ${value.name})`,
    input: library.MAP(key.input, value.input),
    convert: (json) => library.mapValue(toEntries(json).map(convertEntry)),
  };
}

function createTupleType(library: Library, elements: readonly SqlType[]): SqlType {
  return {
    name: `TUPLE(${elements.map(({ name }) => name).join(', ')})`,
    input: library.TUPLE(elements.map(({ input }) => input)),
    convert: (json) =>
      library.tupleValue(elements.map(({ convert }, at) => convert((json as unknown[])[at]))),
  };
}

function createStructType(library: Library, fields: Fields): SqlType {
  return {
    name: `STRUCT(${formatFields(fields)})`,
    input: library.STRUCT(toInputs(fields)),
    convert: (json) => {
      const entries = fields.map(
        ([name, type]) => [name, type.convert(getCell(json as Cells, name))] as const,
      );
      return library.structValue(Object.fromEntries(entries));
    },
  };
}

export const quote = (name: string): string => `"${name.replaceAll('"', '""')}"`;

export const quoteText = (text: string): string => `'${text.replaceAll("'", "''")}'`;

/** Also escapes the characters that DuckDB would take for a pattern. */
export const quotePath = (path: string): string => quoteText(path.replaceAll(/[*?[]/g, '[$&]'));

export const formatFields = (fields: Fields): string =>
  fields.map(([name, type]) => `${quote(name)} ${type.name}`).join(', ');

export const getCell = (cells: Cells, name: string): unknown =>
  Object.hasOwn(cells, name) ? cells[name] : null;

const toInputs = (fields: Fields) => Object.fromEntries(fields.map(([name, { input }]) => [name, input]));

const toEntries = (json: unknown): readonly Entry[] =>
  Array.isArray(json) ? json : Object.entries(json as Cells);

const toSqlKind = (kind: string): string => (kind === 'secret' ? 'string' : kind);

const isContainer = ({ kind }: ConcreteSchema): boolean =>
  ['array', 'map', 'object', 'record', 'set', 'tuple'].includes(kind);

/** SQL ignores the case of names, and has no struct without fields. */
function fitsStruct(names: readonly string[]): boolean {
  const usable = names
    .filter((name) => name !== '' && name !== '__proto__')
    .map((name) => name.toLowerCase());
  return names.length > 0 && new Set(usable).size === names.length;
}

/** DuckDB only takes valid Unicode. `JSON.stringify` escapes exactly those surrogates that have no partner. */
function formatJson(json: unknown): string {
  return JSON.stringify(json).replaceAll(/\\(?:\\|(ud[89a-f]..))/g, (escape, surrogate) =>
    surrogate ? '\uFFFD' : escape,
  );
}
