/**
 * The errors that methods declare with `@throws`. The compiler accepts a `User` as the `data` of an error that declares
 * a `Profile`, so that data is trimmed like a result. The types are not in the table, which clients and logs contain.
 */
import { dropUndeclared } from './drop-undeclared.js';
import { getUnionOptions, type NamedTypes, type Schema } from './schema.js';
import { parseSchema } from './table-text.js';

/** The declared errors of a class, as text in the notation of lock files. */
export interface ErrorTypes {
  /** By the name of a method: `{ code: 'taken'; data: Profile } | { code: 'full' }`. */
  readonly methods: Readonly<Record<string, string>>;
  readonly types?: Readonly<Record<string, string>>;
}

/** The `data` of a `CommandRejected`: the parts of the error that the user's code has thrown. */
interface ThrownParts {
  readonly code?: unknown;
  readonly data?: unknown;
}

/** The errors that one method declares. */
export class DeclaredErrors {
  /** The type of `data` by code. It has several options if errors share a code, and none if they have no data. */
  readonly #dataByCode = new Map<unknown, { readonly kind: 'union'; readonly options: Schema[] }>();
  readonly #types: NamedTypes;

  constructor(errors: Schema, types: NamedTypes) {
    this.#types = types;
    for (const error of getUnionOptions(errors, types)) {
      const [code, data] = error.kind === 'object' ? error.properties : [];
      if (code?.schema.kind !== 'literal') continue;
      const { options } = this.#dataByCode.getOrInsert(code.schema.value, { kind: 'union', options: [] });
      if (data) options.push(data.schema);
    }
  }

  has(code: unknown): boolean {
    return this.#dataByCode.has(code);
  }

  /** Returns a copy whose `data` has the declared type; `parts` itself for any other code. Runs the getters of the data. */
  trim(parts: unknown): unknown {
    const schema = this.#dataByCode.get((parts as ThrownParts | undefined)?.code);
    if (!schema) return parts;
    const { data, ...others } = parts as ThrownParts;
    if (data === undefined || schema.options.length === 0) return others;
    return { ...(parts as ThrownParts), data: dropUndeclared(schema, this.#types, data, { takesNaN: true }) };
  }
}

const parsed = /* @__PURE__ */ new WeakMap<ErrorTypes, ReadonlyMap<string, DeclaredErrors>>();

/** Returns `undefined` if the method declares no error. The result is cached. */
export function findDeclaredErrors(all: ErrorTypes | undefined, method: string): DeclaredErrors | undefined {
  return all && parsed.getOrInsertComputed(all, parseErrorTypes).get(method);
}

function parseErrorTypes({ methods, types = {} }: ErrorTypes): ReadonlyMap<string, DeclaredErrors> {
  const named = Object.fromEntries(Object.entries(types).map(([name, text]) => [name, parseSchema(text)]));
  return new Map(
    Object.entries(methods).map(([method, text]) => [method, new DeclaredErrors(parseSchema(text), named)]),
  );
}
