/**
 * # Generated tables
 *
 * The generator writes what caller and node must know about a machine or service once, as text that reads
 * like TypeScript:
 *
 *     machine Locks
 *     cmd acquire(name: string, visitor: number): LockAnswer
 *     qry holderOf(name: string): LockHolder | undefined
 *     type LockAnswer = { kind: "granted"; token: number } | { kind: "busy" }
 *
 * A statement starts at the beginning of a line. A line that starts with a space continues it: without the
 * line break and that space, the statement is as it was before the generator wrapped it. Signatures and types
 * are written by `describeOperation` and `describeSchema`. Lock files contain both in another `Notation`.
 */
import { DecoraftError, stableHash } from '../base/index.js';
import type {
  IndexSchema,
  OperationTable,
  ParameterSchema,
  PropertySchema,
  Schema,
  ServiceMethod,
  ServiceTable,
  TemplateSchema,
  TupleElement,
} from './schema.js';
import { describeOperation, describeSchema } from './schema-text.js';

/** The statements of a table, in the order of its operations. {@link parseTable} is the inverse. */
export function formatTable(table: OperationTable | ServiceTable): readonly string[] {
  const types = Object.entries(table.types).map(
    ([name, schema]) => `type ${name} = ${describeSchema(schema)}`,
  );
  if ('service' in table) {
    return [
      `service ${table.service}`,
      ...table.methods.map((method) => `${method.kind === 'sub' ? 'sub' : 'rpc'} ${describeWithId(method)}`),
      ...types,
    ];
  }
  const operations = table.operations.map(
    (operation) => `${operation.internal ? 'internal ' : ''}${operation.kind} ${describeWithId(operation)}`,
  );
  const version = table.version === undefined ? '' : ` version ${table.version}`;
  return [`machine ${table.machine}${version}`, ...operations, ...types];
}

/** An operation that was renamed keeps the ID of its first name. */
function describeWithId(operation: OperationTable['operations'][number] | ServiceMethod): string {
  const id = operation.id === stableHash(operation.name) ? '' : `#${operation.id} `;
  return id + describeOperation(operation);
}

const tables = new Map<string, OperationTable | ServiceTable>();

/**
 * Parses the text of a generated table. The result is cached.
 *
 * @throws DecoraftError `Internal` for text that the generator did not write.
 */
export function parseTable(text: string): OperationTable | ServiceTable {
  const table = tables.get(text) ?? parse(text);
  tables.set(text, table);
  return table;
}

export type Signature = Pick<ServiceMethod, 'name' | 'parameters' | 'rest' | 'source' | 'result'>;

/**
 * Parses a signature of a lock file, where a rest parameter has the type of its items.
 *
 * @throws SyntaxError
 */
export function parseSignature(text: string): Signature {
  return new Parser(text).signature();
}

/**
 * Parses a type of a lock file. Names need no declaration; those that are not identifiers are in backticks.
 *
 * @throws SyntaxError
 */
export function parseSchema(text: string): Schema {
  return new Parser(text).whole();
}

/** Whether a word is a built-in type or literal, so that a reference of that name needs backticks. */
export function isTypeKeyword(word: string): boolean {
  return Object.hasOwn(KEYWORD_SCHEMAS, word) || ['AsyncIterable', 'Map', 'Record', 'Set'].includes(word);
}

const isTypeStatement = (statement: string): boolean => statement.startsWith('type ');

function parse(text: string): OperationTable | ServiceTable {
  const lines = text.trim().split(/\n(?! )/);
  const [head = '', ...statements] = lines.map((statement) => statement.replaceAll('\n ', ''));
  const types = statements.filter(isTypeStatement).map((statement) => {
    const end = statement.indexOf(' = ');
    return [statement.slice('type '.length, end), statement.slice(end + ' = '.length)] as const;
  });
  const names = groupNames(types.map(([name]) => name));
  const operations = statements.filter((statement) => !isTypeStatement(statement));
  const [kind, name = '', , version] = head.split(' ');
  const common = {
    format: 1,
    types: Object.fromEntries(types.map(([type, schema]) => [type, new Parser(schema, names).whole()])),
  } as const;
  if (kind === 'service') {
    return { ...common, service: name, methods: operations.map((each) => new Parser(each, names).method()) };
  }
  return {
    ...common,
    machine: name,
    ...(version === undefined ? {} : { version: Number(version) }),
    operations: operations.map((each) => new Parser(each, names).operation()),
  };
}

/** The names of the types that a table declares, by their first words. */
type Names = ReadonlyMap<string, readonly string[]>;

const getFirstWord = (text: string): string => /^ *([\p{ID_Continue}$]*)/u.exec(text)![1]!;

function groupNames(names: readonly string[]): Names {
  const groups = new Map<string, string[]>();
  // `Page<Item>` must be found before `Page`.
  for (const name of names.toSorted((left, right) => right.length - left.length))
    groups.set(getFirstWord(name), [...(groups.get(getFirstWord(name)) ?? []), name]);
  return groups;
}

/** Parses a JSON string, in quotes of any kind. */
function parseString(body: string, mark: string): string {
  return JSON.parse(`"${body.replaceAll(`\\${mark}`, mark).replaceAll('"', '\\"')}"`) as string;
}

const QUOTED = /(["'`])(?:(?!\1)[^\\]|\\[^])*\1/y;

const KEYWORD_SCHEMAS: Readonly<Record<string, Schema>> = {
  void: { kind: 'void' },
  undefined: { kind: 'void' },
  null: { kind: 'null' },
  boolean: { kind: 'boolean' },
  number: { kind: 'number' },
  bigint: { kind: 'bigint' },
  string: { kind: 'string' },
  unknown: { kind: 'unknown' },
  Date: { kind: 'date' },
  Uint8Array: { kind: 'bytes' },
  Secret: { kind: 'secret' },
  true: { kind: 'literal', value: true },
  false: { kind: 'literal', value: false },
  never: { kind: 'union', options: [] },
  NaN: { kind: 'literal', value: NaN },
  Infinity: { kind: 'literal', value: Infinity },
};

/** Parses one statement by recursive descent. */
class Parser {
  readonly #text: string;
  /** `undefined` in a lock file. */
  readonly #names: Names | undefined;
  #at = 0;

  constructor(text: string, names?: Names) {
    this.#text = text;
    this.#names = names;
  }

  operation(): OperationTable['operations'][number] {
    const internal = this.#accept('internal') ? { internal: true as const } : {};
    const kind = this.#expect(/cmd|qry|sub/y) as 'cmd' | 'qry' | 'sub';
    const id = this.#id();
    const { name, ...signature } = this.signature();
    return { id: id ?? stableHash(name), name, kind, ...internal, ...signature };
  }

  #id(): number | undefined {
    return this.#accept('#') ? Number(this.#expect(/\d+/y)) : undefined;
  }

  signature(): Signature {
    const name = this.#name();
    const { parameters, rest, source } = this.#parameters();
    this.#expect(/:/y);
    return { name, parameters, ...rest, ...source, result: this.whole() };
  }

  method(): ServiceMethod {
    const isEvent = this.#expect(/sub|rpc/y) === 'sub';
    const id = this.#id();
    if (isEvent) {
      const event = this.signature();
      return { id: id ?? stableHash(event.name), kind: 'sub', ...event };
    }
    const name = this.#name();
    const { parameters, rest, source } = this.#parameters();
    this.#expect(/:/y);
    const isStream = this.#accept('AsyncIterable<');
    const result = isStream ? this.#until('>', this.#type()) : this.#type();
    this.#end();
    const kind = source
      ? isStream
        ? 'bidirectional-stream'
        : 'client-stream'
      : isStream
        ? 'stream'
        : 'unary';
    return { id: id ?? stableHash(name), name, kind, parameters, ...rest, ...source, result };
  }

  #parameters() {
    const parameters: ParameterSchema[] = [];
    let rest: Pick<ServiceMethod, 'rest'> = {};
    let source: Pick<ServiceMethod, 'source'> | undefined;
    this.#list('(', ')', () => {
      const isRest = this.#accept('...');
      const { name, optional } = this.#member();
      if (this.#accept('AsyncIterable<')) {
        source = { source: { name, at: parameters.length, item: this.#type() } };
        this.#accept('>');
      } else if (isRest) {
        const schema = this.#type();
        rest = { rest: { name, schema: this.#names ? this.#getElementSchema(schema) : schema, optional } };
      } else {
        parameters.push({ name, schema: this.#type(), optional });
      }
    });
    return { parameters, rest, source };
  }

  /** A type with nothing after it. */
  whole(): Schema {
    const schema = this.#type();
    this.#end();
    return schema;
  }

  #type(): Schema {
    const options = [this.#array()];
    while (this.#accept('|')) options.push(this.#array());
    return options.length === 1 ? options[0]! : { kind: 'union', options };
  }

  #array(): Schema {
    let schema = this.#single();
    while (this.#accept('[]')) schema = { kind: 'array', element: schema };
    return schema;
  }

  #single(): Schema {
    const name = this.#names
      ?.get(getFirstWord(this.#text.slice(this.#at)))
      ?.find((each) => this.#startsWith(each));
    if (name !== undefined) {
      this.#accept(name);
      return { kind: 'reference', name };
    }
    if (this.#accept('(')) return this.#until(')', this.#type());
    if (this.#accept('Set<')) return this.#until('>', { kind: 'set', element: this.#type() });
    if (this.#accept('Record<string,')) return this.#until('>', { kind: 'record', value: this.#type() });
    if (this.#accept('Map<')) {
      const key = this.#until(',', this.#type());
      return this.#until('>', { kind: 'map', key, value: this.#type() });
    }
    if (this.#startsWith('{')) return this.#object();
    if (this.#startsWith('[')) return this.#tuple();
    if (this.#startsWith('`')) return this.#templateOrName();
    if (this.#startsWithString()) return { kind: 'literal', value: this.#string() };
    const word = this.#expect(/-?\d+n|-?\d[\d.]*(?:e[+-]?\d+)?|-Infinity|[\p{ID_Continue}$]+/uy);
    if (Object.hasOwn(KEYWORD_SCHEMAS, word)) return KEYWORD_SCHEMAS[word]!;
    if (!/^[-\d]/.test(word)) return this.#names ? this.#fail() : { kind: 'reference', name: word };
    return { kind: 'literal', value: word.endsWith('n') ? BigInt(word.slice(0, -1)) : Number(word) };
  }

  #object(): Schema {
    const properties: PropertySchema[] = [];
    const indexes: IndexSchema[] = [];
    const parseMember = (): unknown =>
      this.#accept('[key:')
        ? indexes.push({ key: this.#until(']:', this.#type()), value: this.#type() })
        : properties.push(this.#property());
    do this.#list('{', '}', parseMember);
    while (this.#accept('&'));
    return { kind: 'object', properties, ...(indexes.length > 0 && { indexes }) };
  }

  #property(): PropertySchema {
    const { name, optional } = this.#member();
    return { name, schema: this.#type(), optional };
  }

  #templateOrName(): Schema {
    const pieces = this.#expect(QUOTED)
      .slice(1, -1)
      .split(/\$\{(string|number|bigint)\}/);
    const texts = pieces.filter((_, at) => at % 2 === 0).map((text) => parseString(text, '`'));
    const placeholders = pieces.filter((_, at) => at % 2 === 1) as TemplateSchema['placeholders'];
    return texts.length > 1
      ? { kind: 'template', texts, placeholders }
      : { kind: 'reference', name: texts[0]! };
  }

  #tuple(): Schema {
    const trailing: Schema[] = [];
    const elements: TupleElement[] = [];
    let rest: { readonly rest?: Schema } = {};
    this.#list('[', ']', () => {
      if (this.#accept('...')) rest = { rest: this.#getElementSchema(this.#type()) };
      else if (rest.rest) trailing.push(this.#type());
      else elements.push({ schema: this.#type(), optional: this.#accept('?') });
    });
    return { kind: 'tuple', elements, ...rest, ...(trailing.length > 0 && { trailing }) };
  }

  #getElementSchema(schema: Schema): Schema {
    return schema.kind === 'array' ? schema.element : this.#fail();
  }

  /** The name of a parameter or property, up to the colon. */
  #member(): { readonly name: string; readonly optional: boolean } {
    const name = this.#name();
    return this.#until(':', { name, optional: this.#accept('?') });
  }

  #name(): string {
    return this.#startsWithString() ? this.#string() : this.#expect(/[\p{ID_Continue}$]+/uy);
  }

  #startsWithString(): boolean {
    return this.#startsWith('"') || this.#startsWith("'");
  }

  #string(): string {
    const text = this.#expect(QUOTED);
    return parseString(text.slice(1, -1), text.charAt(0));
  }

  #list(open: string, close: string, parseItem: () => void): void {
    this.#accept(open);
    while (!this.#accept(close)) {
      parseItem();
      if (!this.#accept(',')) this.#accept(';');
    }
  }

  #until<Value>(end: string, value: Value): Value {
    return this.#accept(end) ? value : this.#fail();
  }

  #expect(pattern: RegExp): string {
    this.#skipSpace();
    pattern.lastIndex = this.#at;
    const [found] = pattern.exec(this.#text) ?? this.#fail();
    this.#at += found.length;
    return found;
  }

  #accept(token: string): boolean {
    if (!this.#startsWith(token)) return false;
    this.#at += token.length;
    return true;
  }

  /** Names and words must not be the beginning of longer ones. */
  #startsWith(token: string): boolean {
    this.#skipSpace();
    if (!this.#text.startsWith(token, this.#at)) return false;
    const both = this.#text.slice(this.#at + token.length - 1, this.#at + token.length + 1);
    return !/^[\p{ID_Continue}$]{2}$/u.test(both);
  }

  #skipSpace(): void {
    while (this.#text[this.#at] === ' ') this.#at++;
  }

  #end(): void {
    this.#skipSpace();
    if (this.#at < this.#text.length) this.#fail();
  }

  #fail(): never {
    const place = `column ${this.#at + 1} of ${this.#text}`;
    if (!this.#names) throw new SyntaxError(`unexpected text at ${place}`);
    throw new DecoraftError(
      'Internal',
      `a generated table is damaged at ${place}; run \`decoraft generate\``,
    );
  }
}
