/**
 * Converts named arguments to positional ones. The node checks their types, after the caller's permission.
 */
import { countInput, DecoraftError, getErrorMessage, VALUE_HEAP_BYTES } from '../../toolkit/base/index.js';
import {
  type ApiOperation,
  fromJson,
  fromText,
  getScalarKind,
  isPlainObject,
  matchesSchema,
  type NamedTypes,
  parseValue,
  type Schema,
} from '../../toolkit/protocol/index.js';
import { HttpError } from './problems.js';

const UTF8 = new TextDecoder('utf-8', { fatal: true });

/** @throws DecoraftError `InvalidArgument` */
export function readQuery(query: string, operation: ApiOperation, types: NamedTypes): readonly unknown[] {
  countInput(query.length, 0);
  checkEncoding(query);
  const texts = new Map<string, string>();
  for (const [name, text] of new URLSearchParams(query)) {
    if (texts.has(name)) throw createError(`the URL repeats ${quote(name)}; pass a list as a JSON array`);
    texts.set(name, text);
  }
  return toPositional(texts, operation, (text, schema) => readParameter(text, schema, types));
}

/** `URLSearchParams` would replace bytes that are not UTF-8. */
function checkEncoding(query: string): void {
  for (const [escapes] of query.matchAll(/(?:%[\da-f]{2})+/gi)) {
    try {
      decodeURIComponent(escapes);
    } catch {
      throw createError(
        `${quote(escapes)} in the URL is not valid UTF-8; encode text as UTF-8, and bytes as Base64`,
      );
    }
  }
}

/** Python writes `inf`, Go `+Inf`, and Java `Infinity`. */
const INFINITY_TEXT = /^[+-]?inf(?:inity)?$/i;

function readParameter(text: string, schema: Schema, types: NamedTypes): unknown {
  const kind = getScalarKind(schema, types);
  if (kind === 'number' && INFINITY_TEXT.test(text)) return text.startsWith('-') ? -Infinity : Infinity;
  if (kind === 'string' || kind === 'bytes') {
    // Clients send these as plain text, which may look like JSON: `null` is also the Base64 of three bytes.
    const value = fromText(text, kind);
    if (matchesSchema(schema, types, value)) return value;
  }
  return parseValue(text, schema, types);
}

/** An empty body means no arguments. @throws DecoraftError `InvalidArgument` */
export function readJson(
  { bytes, contentType }: { readonly bytes: Uint8Array; readonly contentType: string },
  operation: ApiOperation,
  types: NamedTypes,
): readonly unknown[] {
  if (bytes.length === 0) return [];
  // A page can send the other types to any origin without a preflight.
  if (!/^application\/json\s*(?:;|$)/i.test(contentType)) {
    const message = `the body must be JSON, got ${quote(contentType)}; send Content-Type: application/json`;
    throw new HttpError(415, 'InvalidArgument', message);
  }
  const json = parseJson(bytes);
  if (!isPlainObject(json)) throw createError('the body must be an object with the arguments by name');
  return toPositional(new Map(Object.entries(json)), operation, (value, schema) =>
    fromJson(value, schema, types),
  );
}

function parseJson(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(UTF8.decode(bytes));
  } catch (cause) {
    throw createError(`the body is not valid JSON: ${getErrorMessage(cause)}`);
  }
}

/** Estimates the heap for the values in JSON or a query: each follows one of three characters. */
export function estimateHeapBytes(input: string | Uint8Array): number {
  const text = typeof input === 'string' ? input : Buffer.from(input).toString('latin1');
  const separator = /[[,:]|%5b|%2c|%3a/gi;
  let values = 0;
  while (separator.test(text)) values++;
  return values * VALUE_HEAP_BYTES;
}

function toPositional<Given>(
  named: ReadonlyMap<string, Given>,
  { name: operation, parameters, rest }: ApiOperation,
  read: (given: Given, schema: Schema) => unknown,
): readonly unknown[] {
  for (const name of named.keys()) {
    if (name !== rest?.name && !parameters.some((parameter) => parameter.name === name))
      throw createError(`${operation} has no parameter ${quote(name)}; see /api/openapi.json`);
  }
  const args = parameters.map(({ name, schema }) =>
    named.has(name) ? read(named.get(name)!, schema) : undefined,
  );
  if (rest && named.has(rest.name)) {
    const others = read(named.get(rest.name)!, { kind: 'array', element: rest.schema });
    if (!Array.isArray(others)) throw createError(`${operation}: ${rest.name} must be an array`);
    return args.concat(others);
  }
  // The leader may run a build that lacks the last optional parameters.
  while (args.length > 0 && args.at(-1) === undefined) args.pop();
  return args;
}

export const quote = (text: string): string => JSON.stringify(text.slice(0, 80));

const createError = (message: string): DecoraftError => new DecoraftError('InvalidArgument', message);
