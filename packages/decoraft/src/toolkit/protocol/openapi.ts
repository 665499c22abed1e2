/**
 * Maps operations to URLs, and schemas to JSON Schema, in an OpenAPI 3.1 document. Nodes and the generator
 * share it. `json-values.ts` converts the values that it describes.
 */
import { NEXT_STEP, unreachable } from '../base/index.js';
import { LIST_KEYS, MAX_LISTED_KEYS } from './entities.js';
import { isIndex } from './indexes.js';
import { BIGINT_TEXT } from './json-values.js';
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
  const kinds = new Set(listDefined(schema, types).map(getBaseKind));
  return kinds.size === 1 && SCALARS.some((kind) => kinds.has(kind));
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

const STRING = { type: 'string' };
/** Accepted in place of the text of a `bigint`. */
const SAFE_INTEGER = { type: 'integer', minimum: Number.MIN_SAFE_INTEGER, maximum: Number.MAX_SAFE_INTEGER };
const JSON_TYPE = 'application/json';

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
    status: { type: 'integer' },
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
    if (kind !== 'entities') return paths;
    const range = LIST_KEYS.parameters.map((each) => ({ name: each.name, in: 'query', schema: KEY_TEXT }));
    const list = this.#describePath({ ...LIST_ENTITIES, name: 'listEntities', parameters: [] }, range);
    return [[base, list], ...paths];
  }

  #describePath(operation: ApiOperation, given: readonly Json[]): Json {
    const { name, types } = this.#target;
    const args = listArguments(operation);
    const header = HEADERS[operation.kind];
    const methods = getHttpMethods(operation, types).map((method, at) => {
      const inQuery = method === 'GET' ? args.map((each) => this.#describeInQuery(each)) : [];
      const described = {
        operationId: `${name}_${operation.name}${at > 0 ? '_post' : ''}`,
        tags: [name],
        description: operation.description,
        parameters: [...given, ...inQuery, ...(header ? [header] : [])],
        ...(method === 'POST' && args.length > 0 && { requestBody: this.#describeBody(args) }),
        responses: this.#describeResponses(operation),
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
    const single = { [JSON_TYPE]: { schema } };
    const isLive = kind === 'qry' && !(name === 'result' && isWorkflow(this.#target));
    const success =
      kind === 'sub' || kind === 'stream'
        ? { description: 'Server-sent events. Needs `Accept: text/event-stream`.', content: stream }
        : { description: 'The result.', content: isLive ? { ...single, ...stream } : single };
    const problem = { 'application/problem+json': { schema: toReference('Problem') } };
    return { 200: success, default: { description: 'An error.', content: problem } };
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
        return { type: 'null' };
      case 'boolean':
      case 'number':
      case 'string':
        return { type: schema.kind };
      case 'bigint':
        return { anyOf: [{ ...STRING, pattern: BIGINT_TEXT.source }, SAFE_INTEGER] };
      case 'date':
        return { ...STRING, format: 'date-time' };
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
    const prefixItems = elements.map((_, at) =>
      this.#describe(getElementSchema(tuple, at, elements.length)!, aliases),
    );
    const fixed = [...elements, ...trailing.map((schema) => ({ schema, optional: false }))];
    return {
      type: 'array',
      ...(elements.length > 0 && { prefixItems }),
      minItems: fixed.findLastIndex((each) => isRequired(each, this.#target.types)) + 1,
      // JSON Schema cannot count positions from the end.
      ...(rest
        ? { items: this.#describeUnion([rest, ...trailing], aliases) }
        : { items: {}, maxItems: elements.length }),
    };
  }

  #describeObject({ indexes = [], properties }: ObjectSchema): Json {
    const others = indexes.find(({ key }) => key.kind === 'string');
    const patterns = indexes
      .filter((index) => index !== others)
      .map(({ key, value }) => [toPattern(key), this.#describe(value)]);
    return {
      type: 'object',
      properties: Object.fromEntries(properties.map((each) => [each.name, this.#describe(each.schema)])),
      required: properties.filter((each) => isRequired(each, this.#target.types)).map(({ name }) => name),
      ...(patterns.length > 0 && { patternProperties: Object.fromEntries(patterns) }),
      ...(others && { additionalProperties: this.#describe(others.value) }),
    };
  }

  /** Literals of one type become an `enum`, for which generators have a type. */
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
    const enums = Array.from(literals, ([type, values]) =>
      values.size === 1 ? { type, const: [...values][0] } : { type, enum: [...values] },
    );
    const all = [...new Map([...enums, ...others].map((each) => [JSON.stringify(each), each])).values()];
    return all.length > 1 ? { anyOf: all } : (all[0] ?? { not: {} });
  }

  #addType(type: string, aliases: readonly string[]): string {
    const schema = getNamedType(this.#target.types, type);
    const name = this.#addComponent(type, schema);
    this.#components.set(type, name);
    if (!isObject(schema)) this.#schemas.set(name, this.#describe(schema, [...aliases, type]));
    return name;
  }

  /** Returns a free name: types of different targets may have the same one. */
  #addComponent(type: string, schema: Schema): string {
    const wanted = `${this.#target.name} ${type}`.replaceAll(
      /(?:^|[^a-z\d]+)([a-z\d]?)/gi,
      (_, first: string) => first.toUpperCase(),
    );
    let name = wanted;
    for (let number = 2; name === '' || this.#schemas.has(name); number++) name = `${wanted}${number}`;
    // Reserves the name: a type may refer to itself.
    this.#schemas.set(name, {});
    if (isObject(schema)) this.#objects.set(name, schema);
    return name;
  }
}
