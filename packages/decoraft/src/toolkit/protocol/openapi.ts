/**
 * Maps operations to URLs, and schemas to JSON Schema, in an OpenAPI 3.1 document. Nodes and the generator
 * share it. `json-values.ts` converts the values that it describes.
 */
import { NEXT_STEP, unreachable } from '../base/index.js';
import { LIST_KEYS, MAX_LISTED_KEYS } from './entities.js';
import { isIndex } from './indexes.js';
import { BIGINT_TEXT, DATE_TEXT } from './json-values.js';
import { MAX_IDEMPOTENCY_KEY_LENGTH } from './keyed-calls.js';
import {
  type ConcreteSchema,
  getBaseKind,
  getNamedType,
  getUnionOptions,
  type NamedTypes,
  type ObjectSchema,
  type Operation,
  type ParameterSchema,
  type Schema,
  type ServiceMethod,
  type TupleSchema,
} from './schema.js';
import { declaresSecret, getElementSchema } from './schema-parts.js';
import { BIGINT_PLACEHOLDER } from './templates.js';
import { isWorkflow } from './workflows.js';

export const API_PATH = '/api';

/** Printable ASCII. HTTP drops the spaces around the value of a header. */
export const IDEMPOTENCY_KEY = /* @__PURE__ */ new RegExp(`^[ -~]{1,${MAX_IDEMPOTENCY_KEY_LENGTH}}$`);

export type ApiOperation = (Operation | ServiceMethod) & {
  /** In Markdown. */
  readonly description?: string | undefined;
};

/** A machine, a class of entities or a service, under its registered name. */
export interface ApiTarget {
  readonly name: string;
  readonly kind: 'machine' | 'entities' | 'service';
  /** Without the key of an entity. */
  readonly operations: readonly ApiOperation[];
  readonly types: NamedTypes;
  readonly description?: string | undefined;
}

/** Served at the path of a class of entities. */
export const LIST_ENTITIES: ApiOperation = {
  ...LIST_KEYS,
  parameters: /* @__PURE__ */ LIST_KEYS.parameters.map((parameter) => ({ ...parameter, optional: true })),
  description: `Lists the first ${MAX_LISTED_KEYS} keys that start with \`prefix\` and follow \`after\`.`,
};

/** Leaves out internal operations, and methods that receive a stream. */
export function listApiOperations({ operations }: ApiTarget): readonly ApiOperation[] {
  return operations.filter((operation) => !('internal' in operation) && !('source' in operation));
}

/** Returns the query of an index with the options of its range as parameters, so that a URL can name each. */
export function spreadRange(index: ApiOperation): ApiOperation {
  const range = index.parameters[0]!.schema as ObjectSchema;
  return { ...index, parameters: range.properties };
}

/** Describes `run` and `result` of a workflow: `start` and `status` that respond when the run has ended. */
function listRunOperations(target: ApiTarget): readonly ApiOperation[] {
  if (!isWorkflow(target)) return [];
  const find = (name: string): ApiOperation => target.operations.find((each) => each.name === name)!;
  const start = find('start');
  const status = find('status');
  const { schema: result } = getUnionOptions(status.result, target.types)
    .flatMap((option) => (option.kind === 'object' ? option.properties : []))
    .find(({ name }) => name === 'result')!;
  return [
    { ...start, name: 'run', result, description: 'Calls `start`, and waits like `result`.' },
    {
      ...status,
      name: 'result',
      result,
      description: 'Waits for the end of the run, and returns its result or its error.',
    },
  ];
}

/** `POST` also reads if the arguments have structure, because few generated clients put JSON into a URL. */
export function getHttpMethods(operation: ApiOperation, types: NamedTypes): readonly ('GET' | 'POST')[] {
  if (operation.kind !== 'qry' && operation.kind !== 'sub') return ['POST'];
  const schemas = listArguments(operation).map(({ schema }) => schema);
  // Proxies write URLs to their logs.
  if (declaresSecret(schemas, types)) return ['POST'];
  return schemas.every((schema) => isScalar(schema, types)) ? ['GET'] : ['GET', 'POST'];
}

/** A rest parameter is an optional array. */
function listArguments({ parameters, rest }: ApiOperation): readonly ParameterSchema[] {
  if (!rest) return parameters;
  return [
    ...parameters,
    { name: rest.name, schema: { kind: 'array', element: rest.schema }, optional: true },
  ];
}

const SCALARS = ['string', 'number', 'boolean', 'bigint', 'date', 'bytes'] as const;

/** Whether plain text identifies each value. */
function isScalar(schema: Schema, types: NamedTypes): boolean {
  return getScalarKind(schema, types) !== undefined;
}

/** Returns the kind of a parameter that a URL has as plain text, and `undefined` if the URL has JSON. */
export function getScalarKind(schema: Schema, types: NamedTypes): (typeof SCALARS)[number] | undefined {
  const kinds = new Set(listDefined(schema, types).map(getBaseKind));
  return kinds.size === 1 ? SCALARS.find((kind) => kinds.has(kind)) : undefined;
}

function listDefined(schema: Schema, types: NamedTypes): readonly ConcreteSchema[] {
  return getUnionOptions(schema, types).filter(({ kind }) => kind !== 'void');
}

function isRequired({ optional, schema }: Omit<ParameterSchema, 'name'>, types: NamedTypes): boolean {
  return (
    !optional && getUnionOptions(schema, types).every(({ kind }) => kind !== 'void' && kind !== 'unknown')
  );
}

type Json = Readonly<Record<string, unknown>>;

const isObject = ({ kind }: Schema): boolean => kind === 'object' || kind === 'record';
const toReference = (name: string): Json => ({ $ref: `#/components/schemas/${name}` });
const getComponentName = ({ $ref }: Json): string | undefined =>
  ($ref as string | undefined)?.split('/').at(-1);
const toUnion = (options: readonly Json[]): Json =>
  options.length > 1 ? { anyOf: options } : (options[0] ?? { not: {} });

const NULL = { type: 'null' };
const STRING = { type: 'string' };
/** Without a format, generators for Go choose 32 bits. */
const NUMBER = { type: 'number', format: 'double' };
/** Accepted in place of the text of a `bigint`. */
const SAFE_INTEGER = {
  type: 'integer',
  format: 'int64',
  minimum: Number.MIN_SAFE_INTEGER,
  maximum: Number.MAX_SAFE_INTEGER,
};
const DATE = { type: 'string', format: 'date-time' };
/** A date that generated clients leave as text. */
const DATE_AS_TEXT = {
  type: 'string',
  pattern: DATE_TEXT.source,
  description: 'A date and time (RFC 3339).',
};
const JSON_TYPE = 'application/json';

/** Whether a schema allows text that may look like a date without being one. */
function allowsOtherText(option: Json): boolean {
  if (Object.keys(option).length === 0) return true;
  return option !== DATE && option['type'] === 'string' && !('enum' in option);
}

/**
 * Literals of one type become an `enum`, for which generators have a type. A single literal does too: in a union or a
 * tuple, Python's client raises an error for each value that differs from a `const`.
 */
function describeLiterals(type: string, values: readonly unknown[]): Json {
  if (type !== 'number') return { type, enum: values };
  if (values.every(Number.isSafeInteger)) return { ...NUMBER, enum: values };
  // Python's generator drops each operation that has an `enum` with a fraction, but it does not look into `not`.
  return { ...NUMBER, description: `One of ${values.join(', ')}.`, not: { not: { enum: values } } };
}

/** Returns a regular expression for a template, or for the keys of an index signature for numbers. */
function toPattern(schema: Schema): string {
  if (schema.kind !== 'template') return String.raw`^-?(?:0|[1-9]\d*)(?:\.\d*[1-9])?(?:e[+-]\d+)?$`;
  const patterns = {
    string: String.raw`[\s\S]*`,
    number: String.raw`(?:\s*(?:[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+)?|0[xXoObB][\da-fA-F]+)\s*|\s+)`,
    bigint: BIGINT_PLACEHOLDER.source.slice(1, -1),
  };
  const [first, ...texts] = schema.texts.map((text) =>
    text.replaceAll(/[$()*+.?[\\\]^{|}]/g, String.raw`\$&`),
  );
  return `^${first}${schema.placeholders.map((placeholder, at) => patterns[placeholder] + texts[at]).join('')}$`;
}

const PROBLEM: Json = {
  type: 'object',
  description: 'An error (RFC 9457).',
  required: ['type', 'title', 'status', 'detail', 'code', 'nextStep', 'mayHaveHappened'],
  properties: {
    type: STRING,
    title: STRING,
    status: { type: 'integer', format: 'int32' },
    detail: STRING,
    // No enum: generated clients must accept the codes of later releases.
    code: { ...STRING, examples: /* @__PURE__ */ Object.keys(NEXT_STEP) },
    nextStep: STRING,
    mayHaveHappened: { type: 'boolean', description: 'Whether the outcome of the call is unknown.' },
    data: {
      description: 'For `CommandRejected`, the `message`, `code` and `data` that the method has thrown.',
    },
    issues: { type: 'array', items: {}, description: "The issues that the method's own schema has found." },
  },
};

/** The key of an entity, or its start. Not all validators support `\p{Cc}`. */
const KEY_TEXT = { type: 'string', maxLength: 256, pattern: '^[^\\x00-\\x1f\\x7f-\\x9f]*$' };

const ENTITY = {
  name: 'entity',
  in: 'path',
  required: true,
  description: 'The key of the entity.',
  schema: { ...KEY_TEXT, minLength: 1 },
};

const HEADERS: Partial<Record<ApiOperation['kind'], Json>> = {
  cmd: {
    name: 'Idempotency-Key',
    in: 'header',
    description: 'Requests with the same key run the command once, and receive the same result.',
    schema: { ...STRING, pattern: IDEMPOTENCY_KEY.source },
  },
  sub: { name: 'Last-Event-ID', in: 'header', description: 'Resumes after this event.', schema: STRING },
};

/** Returns the document as plain data. Equal targets give equal documents. */
export function createOpenApi(targets: readonly ApiTarget[]): Json {
  const schemas = new Map([['Problem', PROBLEM]]);
  const paths = targets.flatMap((target) => new TargetDescriber(target, schemas).describePaths());
  return {
    openapi: '3.1.0',
    info: { title: 'Decoraft API', version: '1' },
    // Without authentication, a node needs no token.
    security: [{ token: [] }, {}],
    tags: targets.map(({ description, name }) => ({ name, description })),
    paths: Object.fromEntries(paths),
    components: {
      securitySchemes: { token: { type: 'http', scheme: 'bearer' } },
      schemas: Object.fromEntries(schemas),
    },
  };
}

class TargetDescriber {
  readonly #target: ApiTarget;
  /** The components of all targets. */
  readonly #schemas: Map<string, Json>;
  /** The components of this target, by the names of their types. */
  readonly #components = new Map<string, string>();
  /** Objects are described later, because a chain of them may be longer than the stack allows. */
  readonly #objects = new Map<string, Schema>();
  /** The Go names of the components that an `x-go-type` mentions. Options of the generator must not change them. */
  readonly #goNames = new Map<string, string>();

  constructor(target: ApiTarget, schemas: Map<string, Json>) {
    this.#target = target;
    this.#schemas = schemas;
  }

  describePaths(): readonly (readonly [string, Json])[] {
    const { kind, name } = this.#target;
    const base = `${API_PATH}/${encodeURIComponent(name)}`;
    const [prefix, parameters] = kind === 'entities' ? [`${base}/{entity}`, [ENTITY]] : [base, []];
    const paths = [...listApiOperations(this.#target), ...listRunOperations(this.#target)].map(
      (operation) => {
        const path = encodeURIComponent(operation.name);
        if (isIndex(operation))
          return [`${base}/${path}`, this.#describePath(spreadRange(operation), [])] as const;
        return [`${prefix}/${path}`, this.#describePath(operation, parameters)] as const;
      },
    );
    for (const [component, schema] of this.#objects) this.#schemas.set(component, this.#describe(schema));
    for (const [component, goName] of this.#goNames)
      this.#schemas.set(component, { ...this.#schemas.get(component), 'x-go-name': goName });
    if (kind !== 'entities') return paths;
    const range = LIST_KEYS.parameters.map((each) => ({ name: each.name, in: 'query', schema: KEY_TEXT }));
    const list = this.#describePath({ ...LIST_ENTITIES, name: 'listEntities', parameters: [] }, range);
    return [[base, list], ...paths];
  }

  #describePath(operation: ApiOperation, given: readonly Json[]): Json {
    const { name, types } = this.#target;
    const args = listArguments(operation);
    // The events of a service are not stored, so they cannot be resumed.
    const header = this.#target.kind === 'service' ? undefined : HEADERS[operation.kind];
    const responses = this.#describeResponses(operation);
    const methods = getHttpMethods(operation, types).map((method, at) => {
      const inQuery = method === 'GET' ? args.map((each) => this.#describeInQuery(each)) : [];
      const described = {
        operationId: `${name}_${operation.name}${at > 0 ? '_post' : ''}`,
        tags: [name],
        description: operation.description,
        parameters: [...given, ...inQuery, ...(header ? [header] : [])],
        ...(method === 'POST' && args.length > 0 && { requestBody: this.#describeBody(args) }),
        responses,
      };
      return [method.toLowerCase(), described];
    });
    return Object.fromEntries(methods);
  }

  #describeInQuery(parameter: ParameterSchema): Json {
    const { types } = this.#target;
    const { name, schema } = parameter;
    const form = isScalar(schema, types)
      ? { schema: this.#describeUnion(listDefined(schema, types)) }
      : { content: { [JSON_TYPE]: { schema: this.#describe(schema) } } };
    return { name, in: 'query', required: isRequired(parameter, types), ...form };
  }

  #describeBody(args: readonly ParameterSchema[]): Json {
    const schema = { ...this.#describe({ kind: 'object', properties: args }), additionalProperties: false };
    const required = args.some((each) => isRequired(each, this.#target.types));
    return { required, content: { [JSON_TYPE]: { schema } } };
  }

  #describeResponses({ kind, name, result }: ApiOperation): Json {
    const schema = this.#describe(result);
    // OpenAPI 3.2 has `itemSchema`, but generators lose the types of such documents.
    const stream = { 'text/event-stream': { schema: STRING, 'x-data-schema': schema } };
    const problem = { 'application/problem+json': { schema: toReference('Problem') } };
    const failure = { description: 'An error.', content: problem };
    if (kind === 'sub' || kind === 'stream') {
      const description = 'Server-sent events. Needs `Accept: text/event-stream`.';
      return { 200: { description, content: stream }, default: failure };
    }
    const single = { [JSON_TYPE]: { schema: this.#describeResult(name, schema) } };
    const isLive = kind === 'qry' && !(name === 'result' && isWorkflow(this.#target));
    const content = isLive ? { ...single, ...stream } : single;
    return { 200: { description: 'The result.', content }, default: failure };
  }

  /** Makes a result that may be `null` a pointer in Go. oapi-codegen would read `null` as `0` or `""`. */
  #describeResult(operation: string, schema: Json): Json {
    const options = (this.#resolve(schema)['anyOf'] ?? []) as readonly Json[];
    if (!options.includes(NULL)) return schema;
    const value = toUnion(options.filter((option) => option !== NULL));
    let component = getComponentName(value);
    if (component === undefined) {
      component = this.#addComponent(`${operation} result`);
      this.#schemas.set(component, value);
    }
    const goName = component.replace(/^\d/, 'N$&');
    this.#goNames.set(component, goName);
    return { anyOf: [toReference(component), NULL], 'x-go-type': `*${goName}` };
  }

  /** Returns the component that a schema refers to, if that is already described. Otherwise returns the schema. */
  #resolve(schema: Json): Json {
    const component = this.#schemas.get(getComponentName(schema) ?? '');
    return component && Object.keys(component).length > 0 ? this.#resolve(component) : schema;
  }

  /** Flattens unions, also those with a name. */
  #listOptions(schema: Json): readonly Json[] {
    const resolved = this.#resolve(schema);
    const options = resolved['anyOf'] as readonly Json[] | undefined;
    return options?.flatMap((option) => this.#listOptions(option)) ?? [resolved === DATE ? DATE : schema];
  }

  /**
   * Takes the options of a union, or the elements of a tuple. Python's generator tries all their types on each value,
   * so it would turn the key `'20300101'` of a `Map<string, Date>` into a date. Such parts get dates as text.
   */
  #keepTextFromDates(parts: readonly Json[]): readonly Json[] {
    const options = parts.map((part) => this.#listOptions(part));
    if (!options.flat().some((option) => allowsOtherText(this.#resolve(option)))) return parts;
    return options.map((each, at) =>
      each.includes(DATE)
        ? toUnion(each.map((option) => (option === DATE ? DATE_AS_TEXT : option)))
        : parts[at]!,
    );
  }

  /** @param aliases The named types that contain the schema without an object in between. */
  #describe(schema: Schema, aliases: readonly string[] = []): Json {
    const describe = (part: Schema): Json => this.#describe(part, aliases);
    // Generators only resolve a cycle that passes through an object with a name.
    if (aliases.length > 0 && isObject(schema))
      return toReference(this.#addComponent(`${aliases.at(-1)} part`, schema));
    switch (schema.kind) {
      case 'void':
      case 'null':
        return NULL;
      case 'boolean':
      case 'string':
        return { type: schema.kind };
      case 'number':
        return NUMBER;
      case 'bigint':
        return { anyOf: [{ ...STRING, pattern: BIGINT_TEXT.source }, SAFE_INTEGER] };
      case 'date':
        return DATE;
      case 'secret':
        return { ...STRING, format: 'password' };
      case 'bytes':
        return { ...STRING, format: 'byte', contentEncoding: 'base64' };
      case 'unknown':
        return {};
      case 'literal':
        return this.#describeUnion([schema]);
      case 'template':
        return { ...STRING, pattern: toPattern(schema) };
      case 'union':
        return this.#describeUnion(schema.options, aliases);
      case 'array':
      case 'set':
        return { type: 'array', items: describe(schema.element) };
      case 'map': {
        const elements = [schema.key, schema.value].map((part) => ({ schema: part, optional: false }));
        return { type: 'array', items: describe({ kind: 'tuple', elements }) };
      }
      case 'tuple':
        return this.#describeTuple(schema, aliases);
      case 'record':
        return { type: 'object', additionalProperties: this.#describe(schema.value) };
      case 'object':
        return this.#describeObject(schema);
      case 'reference':
        // Generators drop every operation that uses a type such as `type Json = string | Json[]`.
        if (aliases.includes(schema.name)) return { description: `A nested ${schema.name}.` };
        return toReference(this.#components.get(schema.name) ?? this.#addType(schema.name, aliases));
      default:
        return unreachable(schema);
    }
  }

  #describeTuple(tuple: TupleSchema, aliases: readonly string[]): Json {
    const { elements, rest, trailing = [] } = tuple;
    const parts = this.#keepTextFromDates([
      ...elements.map((_, at) => this.#describe(getElementSchema(tuple, at, elements.length)!, aliases)),
      // JSON Schema cannot count positions from the end.
      ...(rest ? [this.#describeUnion([rest, ...trailing], aliases)] : []),
    ]);
    const prefixItems = parts.slice(0, elements.length);
    const fixed = [...elements, ...trailing.map((schema) => ({ schema, optional: false }))];
    return {
      type: 'array',
      ...(elements.length > 0 && { prefixItems }),
      minItems: fixed.findLastIndex((each) => isRequired(each, this.#target.types)) + 1,
      ...(rest ? { items: parts.at(-1) } : { items: {}, maxItems: elements.length }),
    };
  }

  #describeObject({ indexes = [], properties }: ObjectSchema): Json {
    const others = indexes.find(({ key }) => key.kind === 'string');
    const patterns = indexes
      .filter((index) => index !== others)
      .map(({ key, value }) => [toPattern(key), this.#describe(value)]);
    return {
      type: 'object',
      properties: Object.fromEntries(properties.map((each) => [each.name, this.#describeProperty(each)])),
      required: properties.filter((each) => isRequired(each, this.#target.types)).map(({ name }) => name),
      ...(patterns.length > 0 && { patternProperties: Object.fromEntries(patterns) }),
      ...(others && { additionalProperties: this.#describe(others.value) }),
    };
  }

  #describeProperty(property: ParameterSchema): Json {
    const { types } = this.#target;
    const schema = this.#describe(property.schema);
    if (property.schema.kind === 'literal' && 'enum' in schema) {
      // A `const` lets a client write a tag as it is, without a type for its only value.
      const { enum: values, ...base } = schema;
      return { ...base, const: (values as readonly unknown[])[0] };
    }
    const isNullable = getUnionOptions(property.schema, types).some(
      ({ kind }) => kind === 'null' || kind === 'void',
    );
    // Without `x-omitempty`, a Go client sends `null` for a property that was not set, and so erases a value.
    return isNullable && !isRequired(property, types) ? { ...schema, 'x-omitempty': true } : schema;
  }

  #describeUnion(options: readonly Schema[], aliases?: readonly string[]): Json {
    const literals = new Map<string, Set<unknown>>();
    const others: Json[] = [];
    for (const option of options) {
      if (option.kind !== 'literal') {
        others.push(this.#describe(option, aliases));
        continue;
      }
      const value = typeof option.value === 'bigint' ? String(option.value) : option.value;
      literals.set(typeof value, (literals.get(typeof value) ?? new Set()).add(value));
    }
    const enums = Array.from(literals, ([type, values]) => describeLiterals(type, [...values]));
    const all = [...enums, ...this.#keepTextFromDates(others)];
    return toUnion([...new Map(all.map((each) => [JSON.stringify(each), each])).values()]);
  }

  #addType(type: string, aliases: readonly string[]): string {
    const schema = getNamedType(this.#target.types, type);
    const name = this.#addComponent(type, schema);
    this.#components.set(type, name);
    if (!isObject(schema)) this.#schemas.set(name, this.#describe(schema, [...aliases, type]));
    return name;
  }

  /** Returns a free name: types of different targets may have the same one. */
  #addComponent(type: string, schema?: Schema): string {
    const wanted = `${this.#target.name} ${type}`.replaceAll(
      /(?:^|[^a-z\d]+)([a-z\d]?)/gi,
      (_, first: string) => first.toUpperCase(),
    );
    let name = wanted;
    for (let number = 2; name === '' || this.#schemas.has(name); number++) name = `${wanted}${number}`;
    // Reserves the name: a type may refer to itself.
    this.#schemas.set(name, {});
    if (schema && isObject(schema)) this.#objects.set(name, schema);
    return name;
  }
}
