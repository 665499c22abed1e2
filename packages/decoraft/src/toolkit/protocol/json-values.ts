/** Values as JSON and as plain text: over HTTP, on the command line and in the console. */
import {
  countKey,
  DecoraftError,
  getBytes,
  isDeeperThan,
  isSecret,
  maskEncodedSecrets,
  MAX_ARGUMENT_DEPTH,
  readSecret,
  Secret,
  SECRET_MASK,
} from '../base/index.js';
import { dropUndeclared } from './drop-undeclared.js';
import { Memo, SchemaMatcher } from './match-schema.js';
import {
  type ConcreteSchema,
  getBaseKind,
  getUnionOptions,
  type NamedTypes,
  resolveSchema,
  type Schema,
} from './schema.js';
import { declaresSecret, getElementSchema, getPropertySchemas, toObjectSchema } from './schema-parts.js';

/** Formats any value of a machine as JSON, in the form that {@link parseValue} reads. Masks secrets. */
export function toJson(value: unknown, indent?: number): string {
  return JSON.stringify(value ?? null, replaceAndMask, indent);
}

/**
 * Like {@link toJson}, but with the texts of secrets. Only for the application's callers, never for
 * operators.
 */
export function toRevealedJson(value: unknown): string {
  return JSON.stringify(value ?? null, replaceAndReveal);
}

/**
 * Like {@link toRevealedJson} or {@link toJson}, for HTTP. The parsers of other languages read each number as the value
 * that it has here. Commands also call `toJson`, so its own text must stay as it is for old logs.
 */
export function toApiJson(value: unknown, secrets: 'reveal' | 'mask'): string {
  const replaceOthers = secrets === 'reveal' ? replaceAndReveal : replaceAndMask;
  return JSON.stringify(value ?? null, function (this: Record<string, unknown>, key, part: unknown) {
    if (typeof part === 'number') return toExactNumber(part);
    // `toJSON` returns `null` for an invalid date, which Go would read as the year 1.
    if (part === null && this[key] instanceof Date) return 'Invalid Date';
    return replaceOthers.call(this, key, part);
  });
}

/** The declarations of TypeScript 6, which reads this source for the reference, lack `JSON.rawJSON`. */
const toRawJson = (text: string): unknown =>
  (JSON as unknown as { rawJSON(text: string): unknown }).rawJSON(text);

function toExactNumber(value: number): unknown {
  // Python reads `-0` as the integer 0.
  if (Object.is(value, -0)) return toRawJson('-0.0');
  if (Math.abs(value) <= Number.MAX_SAFE_INTEGER) return value;
  // No JSON number stands for `NaN`.
  if (Number.isNaN(value)) return 'NaN';
  if (!Number.isFinite(value)) return toRawJson(value > 0 ? '1e999' : '-1e999');
  // JavaScript pads 2 ** 60 with zeros, to 1152921504606847000. Python would read that as another, exact integer.
  return toRawJson(value.toExponential());
}

function replaceAndMask(this: Record<string, unknown>, key: string, value: unknown): unknown {
  const masked = maskEncodedSecrets(this[key]);
  return typeof masked === 'string' ? masked : replace(masked, value);
}

function replaceAndReveal(this: Record<string, unknown>, key: string, value: unknown): unknown {
  const original = this[key];
  return isSecret(original) ? readSecret(original) : replace(original, value);
}

/** @param value The result of the original's own `toJSON`, which a Buffer has. */
function replace(original: unknown, value: unknown): unknown {
  if (original instanceof Uint8Array || original instanceof ArrayBuffer) return getBytes(original).toBase64();
  if (value instanceof Map || value instanceof Set || ArrayBuffer.isView(value))
    return Array.from(value as Iterable<unknown>);
  const isBeyondJson = typeof value === 'bigint' || (typeof value === 'number' && !Number.isFinite(value));
  return isBeyondJson ? String(value) : value;
}

/** Longer numbers cannot be encoded, and take quadratic time to read. */
export const BIGINT_TEXT = /^-?[0-9]{1,2400}$/;

/**
 * Reads an argument: as JSON if the result has the parameter's type, and otherwise as plain text. Returns an
 * invalid argument too, so that the check of all arguments can describe it. Throws like {@link fromJson}.
 */
export function parseValue(text: string, schema: Schema, types: NamedTypes): unknown {
  const options = getUnionOptions(schema, types);
  if (options.every(({ kind }) => kind === 'string' || kind === 'void')) return text;
  if (options.every(({ kind }) => kind === 'secret' || kind === 'string' || kind === 'void'))
    return toSecret(text);
  const readings = [...tryParseJson(text), text].map((json) => fromJson(json, schema, types));
  return new JsonReader(types).preferMatch(readings, schema);
}

/**
 * Like {@link parseValue}, for a text that an operator has entered. Some values have no declared type, such as
 * the result of a step. In such a value, the operator writes a secret as `{"$secret": "…"}`.
 */
export function parseEnteredValue(text: string, schema: Schema, types: NamedTypes): unknown {
  const value = parseValue(text, schema, types);
  const isUntyped = getUnionOptions(schema, types).some(({ kind }) => kind === 'unknown');
  if (!isUntyped) return value;
  return JSON.parse(toJson(value), (_key, part: unknown) => {
    const secret: unknown = part === SECRET_MASK ? part : Object(part).$secret;
    return typeof secret === 'string' ? toSecret(secret) : part;
  });
}

function tryParseJson(text: string): readonly unknown[] {
  try {
    return [JSON.parse(text)];
  } catch {
    return [];
  }
}

/**
 * Restores the types that JSON lacks, in a time that is proportional to the size of the value. Returns an
 * invalid value too.
 *
 * @param createsSecrets If false, a string stays a string, even if its type allows a secret.
 * @throws DecoraftError `InvalidArgument` if the value is nested too deeply or has a mask for a secret, and
 *   like `countKey`.
 */
export function fromJson(
  json: unknown,
  schema: Schema,
  types: NamedTypes,
  { createsSecrets = true } = {},
): unknown {
  if (typeof json === schema.kind && typeof json !== 'object') return json;
  if (isDeeperThan(MAX_ARGUMENT_DEPTH, json))
    throw new DecoraftError(
      'InvalidArgument',
      `a value is more than ${MAX_ARGUMENT_DEPTH} levels deep; flatten it`,
    );
  return new JsonReader(types, { createsSecrets }).readWhole(json, schema);
}

const FROM_ARRAY: ReadonlySet<Schema['kind']> = /* @__PURE__ */ new Set(['array', 'set', 'tuple', 'map']);

interface Reading {
  readonly value: unknown;
  /** `Infinity` if the value does not match. */
  readonly undeclared: number;
}

class JsonReader {
  readonly #types: NamedTypes;
  readonly #createsSecrets: boolean;
  readonly #matcher: SchemaMatcher;
  readonly #options = new Memo<readonly ConcreteSchema[]>();
  /** A value of such a type may match although its strings have yet to become secrets. */
  readonly #hasSecrets = new Memo<boolean>();
  /** The values that were read as a union. Without them, each level would double the time. */
  readonly #readings = new Memo<Reading>();
  /** Whether a part was read as one of several kinds of objects or arrays. */
  #hasChosen = false;
  /** Counts the parts that fit no option. A collection is only read up to the first. */
  #failures = 0;

  constructor(types: NamedTypes, { createsSecrets = true } = {}) {
    this.#types = types;
    this.#createsSecrets = createsSecrets;
    this.#matcher = new SchemaMatcher(types);
  }

  /** Also reads the properties that a value has from other options of a union than the one that it matches. */
  readWhole(json: unknown, schema: Schema): unknown {
    const value = this.read(json, schema);
    const undeclared = this.#hasChosen ? this.#countUndeclared(schema, value) : 0;
    if (undeclared === 0 || undeclared === Infinity) return value;
    return dropUndeclared(schema, this.#types, value, {
      convert: (part, partSchema) => this.read(part, partSchema),
    });
  }

  read(json: unknown, given: Schema | undefined): unknown {
    if (!given) return json;
    const schema = resolveSchema(given, this.#types);
    const all = this.#options.get(schema, undefined, () => getUnionOptions(schema, this.#types));
    // Also for `string | Secret`: a caller who sends JSON has no other way to mark the text.
    if (this.#createsSecrets && typeof json === 'string' && all.some(({ kind }) => kind === 'secret')) {
      const isLiteral = all.some((option) => option.kind === 'literal' && option.value === json);
      return isLiteral ? json : toSecret(json);
    }
    if (typeof json !== 'object' || json === null) {
      if (this.#countUndeclared(schema, json) === 0) return json;
      const readings = new Set(all.map((option) => fromPrimitive(json, option)));
      return this.preferMatch([...readings.add(json)], schema);
    }
    const options = Array.isArray(json)
      ? all.filter(({ kind }) => FROM_ARRAY.has(kind))
      : (this.#matcher.getContainers(schema, json) ?? []);
    if (options.length < 2) return options[0] ? this.#readContainer(json, options[0]) : json;
    const hasSecrets = this.#hasSecrets.get(schema, undefined, () => declaresSecret([schema], this.#types));
    if (!hasSecrets && this.#countUndeclared(schema, json) === 0) return json;
    this.#hasChosen = true;
    const reading = this.#readings.get(schema, json, () => this.#readBest(json, options));
    if (reading.undeclared === Infinity) this.#failures++;
    return reading.value;
  }

  #readBest(json: object, options: readonly Schema[]): Reading {
    const failures = this.#failures;
    let best: Reading | undefined;
    for (const option of options) {
      const value = this.#readContainer(json, option);
      const undeclared = this.#countUndeclared(option, value);
      if (!best || undeclared < best.undeclared) best = { value, undeclared };
      if (undeclared === 0) break;
    }
    this.#failures = failures;
    return best!;
  }

  /** Returns a function that reads the parts of one collection. */
  #readUntilFailure(): (json: unknown, schema: Schema | undefined) => unknown {
    const failures = this.#failures;
    return (json, schema) => (this.#failures > failures ? json : this.read(json, schema));
  }

  /** Returns the first of the values with the fewest undeclared properties. */
  preferMatch(values: readonly unknown[], schema: Schema): unknown {
    const counts = values.map((value) => this.#countUndeclared(schema, value));
    return values[counts.indexOf(Math.min(...counts))];
  }

  /** Returns `Infinity` for a value that does not match. */
  #countUndeclared(schema: Schema, value: unknown): number {
    const match = this.#matcher.match(schema, value);
    return typeof match === 'number' ? match : Infinity;
  }

  #readContainer(json: object, schema: Schema): unknown {
    if (Array.isArray(json)) return this.#readArray(json, schema);
    const object = toObjectSchema(schema)!;
    const readIndexed = this.#readUntilFailure();
    const readProperty = (key: string, value: unknown): unknown => {
      const named = object.properties.find(({ name }) => name === key);
      return named ? this.read(value, named.schema) : readIndexed(value, getPropertySchemas(object, key)[0]);
    };
    return Object.fromEntries(Object.entries(json).map(([key, value]) => [key, readProperty(key, value)]));
  }

  #readArray(json: readonly unknown[], schema: Schema): unknown {
    const read = this.#readUntilFailure();
    if (schema.kind === 'array') return json.map((element) => read(element, schema.element));
    if (schema.kind === 'tuple')
      return json.map((element, at) => read(element, getElementSchema(schema, at, json.length)));
    if (schema.kind === 'set') {
      const set = new Set<unknown>();
      for (const element of json) set.add(countKey(set, read(element, schema.element)));
      return set;
    }
    if (schema.kind !== 'map' || !json.every(isPair)) return json;
    const map = new Map<unknown, unknown>();
    for (const [key, value] of json) map.set(countKey(map, read(key, schema.key)), read(value, schema.value));
    return map;
  }
}

/** A mask was copied from some output by mistake, and must not replace the real text. */
function toSecret(text: string): Secret {
  if (text !== SECRET_MASK) return new Secret(text);
  throw new DecoraftError(
    'InvalidArgument',
    `${SECRET_MASK} is only the mask of a secret; pass its real text`,
  );
}

function isPair(json: unknown): json is readonly [unknown, unknown] {
  return Array.isArray(json) && json.length === 2;
}

function fromPrimitive(json: unknown, schema: ConcreteSchema): unknown {
  const kind = getBaseKind(schema);
  if (kind === 'void' && json === null) return undefined;
  // A larger number has already lost digits.
  if (kind === 'bigint' && Number.isSafeInteger(json)) return BigInt(json as number);
  return typeof json === 'string' ? fromText(json, kind) : json;
}

export const DATE_TEXT =
  /^((?:\d{4}|[+-]\d{6})-(?:0[1-9]|1[0-2])-(\d\d))(?:[Tt][\d:.]+(?:[Zz]|[+-]\d\d:\d\d))?$/;

/** Returns the text itself if it is not a value of that kind. */
export function fromText(text: string, kind: string): unknown {
  if (kind === 'bigint' && BIGINT_TEXT.test(text)) return BigInt(text);
  if (kind === 'number' && /^-?Infinity$/.test(text)) return Number(text);
  if (kind === 'date') return parseDate(text) ?? text;
  if (kind !== 'bytes') return text;
  const isBase64 = text.length % 4 === 0 && /^[a-z\d+/]*={0,2}$/i.test(text) && btoa(atob(text)) === text;
  return isBase64 ? Uint8Array.fromBase64(text) : text;
}

/** Reads a day, or a time with its offset (RFC 3339). `Date` would accept 30 February, and use the zone of the node. */
function parseDate(text: string): Date | undefined {
  const [, day, dayOfMonth] = DATE_TEXT.exec(text) ?? [];
  const isRealDay = day !== undefined && new Date(day).getUTCDate() === Number(dayOfMonth);
  const timeMs = isRealDay ? Date.parse(text) : NaN;
  return Number.isNaN(timeMs) ? undefined : new Date(timeMs);
}
