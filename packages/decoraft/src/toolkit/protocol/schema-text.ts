import { compareText, IDENTIFIER, stableHash, unreachable } from '../base/index.js';
import {
  type ConcreteSchema,
  getUnionOptions,
  type NamedTypes,
  type ObjectSchema,
  type Operation,
  type OperationKind,
  type ParameterSchema,
  type PropertySchema,
  type Schema,
  type ServiceMethodKind,
  type SourceSchema,
  type TemplateSchema,
} from './schema.js';

/**
 * A schema as a graph. References become edges and may form cycles. The options of a union are its edges; a
 * union with a single option is equivalent to that option.
 */
interface Node {
  readonly kind: 'shape' | 'union';
  readonly label: string;
  readonly edges: Edge[];
  /** Nodes with the same rank are equal as far as they have been compared. */
  rank: number;
}

interface Edge {
  /** Name of the property, or the kind of tuple element. */
  readonly label: string;
  readonly node: Node;
}

/**
 * The canonical text of a type: two schemas have the same text if and only if they accept the same values in
 * the same encoding. Names of types and the order of properties and union options are ignored, and a
 * recursive type has the same text however it was written. Hashes of this text are stored in logs and sent on
 * the wire, so it must never change.
 */
export function schemaText(schema: Schema, types: NamedTypes): string {
  return getCachedText(schema, schema, types);
}

/** The text of a type such as Stripe's `Customer` takes a tenth of a second. */
const textsByTable = new WeakMap<NamedTypes, WeakMap<object, string>>();

function getCachedText(owner: object, schema: Schema, types: NamedTypes): string {
  const texts = textsByTable.get(types) ?? new WeakMap<object, string>();
  textsByTable.set(types, texts);
  if (!texts.has(owner)) texts.set(owner, createText(schema, types));
  return texts.get(owner)!;
}

function createText(schema: Schema, types: NamedTypes): string {
  const nodes: Node[] = [];
  const root = createGraph(schema, types, nodes);
  rankAll(nodes);
  return getText(root);
}

/**
 * {@link schemaText} of an operation's arguments. Parameter names are ignored, because arguments are
 * positional.
 */
export function argumentsText(operation: Pick<Operation, 'parameters' | 'rest'>, types: NamedTypes): string {
  return getCachedText(operation, argumentsSchema(operation), types);
}

/** {@link schemaText} of an operation's result. */
export function resultText(operation: Pick<Operation, 'result'>, types: NamedTypes): string {
  return schemaText(operation.result, types);
}

/** Canonical text of an operation's arguments and result, without its name and kind. */
export function operationText(
  operation: Pick<Operation, 'parameters' | 'rest' | 'result'>,
  types: NamedTypes,
): string {
  return `${argumentsText(operation, types)} => ${resultText(operation, types)}`;
}

/** The arguments of a call as the tuple that is sent on the wire. */
export function argumentsSchema({
  parameters,
  rest,
}: Pick<Operation, 'parameters' | 'rest'>): Schema & { readonly kind: 'tuple' } {
  const elements = parameters.map(({ schema, optional }) => ({ schema, optional }));
  return { kind: 'tuple', elements, ...(rest && { rest: rest.schema }) };
}

/**
 * Returns the distinct options of a union in canonical order, without nested unions and references. Used to
 * number them. The order is that of their {@link schemaText}s, so it only depends on the type.
 */
export function canonicalOptions(schema: Schema, types: NamedTypes): readonly ConcreteSchema[] {
  const options = getUnionOptions(schema, types);
  // A text begins with the label, and the rest of it may cover thousands of types.
  const getKey = (option: ConcreteSchema): string =>
    options.some((other) => other !== option && other.kind === option.kind)
      ? schemaText(option, types)
      : getLabel(option);
  const byText = new Map(options.map((option) => [getKey(option), option]));
  return [...byText].toSorted(([left], [right]) => compareText(left, right)).map(([, option]) => option);
}

function createGraph(root: Schema, types: NamedTypes, nodes: Node[]): Node {
  const nodeByShape = new Map<ConcreteSchema, Node>();
  const nodeOfSchema = (schema: Schema): Node => {
    const options = getUnionOptions(schema, types);
    const [only] = options;
    if (only && options.length === 1) return nodeOfShape(only);
    const edges = options.map((option): Edge => ({ label: '', node: nodeOfShape(option) }));
    return addNode({ kind: 'union', label: 'union', edges, rank: 0 });
  };
  const nodeOfShape = (shape: ConcreteSchema): Node => {
    const found = nodeByShape.get(shape);
    if (found) return found;
    const node = addNode({ kind: 'shape', label: getLabel(shape), edges: [], rank: 0 });
    nodeByShape.set(shape, node);
    return node;
  };
  const addNode = (node: Node): Node => {
    nodes.push(node);
    return node;
  };
  const first = nodeOfSchema(root);
  for (const [shape, { edges }] of nodeByShape)
    for (const [label, schema] of getEdges(shape)) edges.push({ label, node: nodeOfSchema(schema) });
  return first;
}

function getLabel(shape: ConcreteSchema): string {
  if (shape.kind === 'template') return templateText(shape);
  return shape.kind === 'literal' ? literalText(shape.value) : shape.kind;
}

function getEdges(shape: ConcreteSchema): readonly (readonly [label: string, schema: Schema])[] {
  switch (shape.kind) {
    case 'array':
    case 'set':
      return [['', shape.element]];
    case 'record':
      return [['', shape.value]];
    case 'map':
      return [
        ['', shape.key],
        ['', shape.value],
      ];
    case 'tuple': {
      const elements = shape.elements.map(({ schema, optional }) => [optional ? '?' : '', schema] as const);
      const trailing = (shape.trailing ?? []).map((schema) => ['', schema] as const);
      return shape.rest ? [...elements, ['...', shape.rest], ...trailing] : elements;
    }
    case 'object':
      return [
        ...shape.properties
          .toSorted((left, right) => compareText(left.name, right.name))
          .map(
            ({ name, optional, schema }) =>
              [`${JSON.stringify(name)}${optional ? '?' : ''}:`, schema] as const,
          ),
        ...(shape.indexes ?? [])
          .map(({ key, value }) => [`[${describeSchema(key)}]:`, value] as const)
          .toSorted(([left], [right]) => compareText(left, right)),
      ];
    case 'void':
    case 'null':
    case 'boolean':
    case 'number':
    case 'bigint':
    case 'string':
    case 'date':
    case 'bytes':
    case 'secret':
    case 'unknown':
    case 'literal':
    case 'template':
      return [];
    default:
      return unreachable(shape);
  }
}

/**
 * Assigns equal nodes the same rank and different nodes different ranks. Each round distinguishes nodes by
 * edges that are one step further away, until a round finds no new differences. Ranks follow the order of
 * texts that contain neither type names nor the original order, so equal graphs get equal ranks however they
 * were written.
 */
function rankAll(nodes: readonly Node[]): void {
  for (let classes = 0; ;) {
    const texts = nodes.map(stepText);
    const order = [...new Set(texts)].toSorted(compareText);
    const ranks = new Map(order.map((text, rank) => [text, rank]));
    for (const [at, node] of nodes.entries()) node.rank = ranks.get(texts[at] ?? '') ?? 0;
    if (order.length === classes) return;
    classes = order.length;
  }
}

/**
 * Describes a node by its edges and the ranks of their targets. Options of a union are expanded without a
 * step.
 */
function stepText(node: Node): string {
  if (node.kind === 'shape')
    return `${node.label}(${node.edges.map(({ label, node: { rank } }) => label + String(rank)).join(',')})`;
  const options = [...new Set(node.edges.map(({ node: option }) => stepText(option)))].toSorted(compareText);
  const [only] = options;
  return only !== undefined && options.length === 1 ? only : `union(${options.join('|')})`;
}

/** Uses its own stack, because a chain of named types may have any length. */
function getText(root: Node): string {
  const numbers = new Map<number, number>();
  const pending: (Node | string)[] = [root];
  let text = '';
  for (let next; (next = pending.pop()) !== undefined;) {
    if (typeof next === 'string') text += next;
    else for (const part of expand(next, numbers).toReversed()) pending.push(part);
  }
  return text;
}

/** @param numbers Nodes that are already written, by rank. They are referred to by number. */
function expand(node: Node, numbers: Map<number, number>): readonly (Node | string)[] {
  const number = numbers.get(node.rank);
  if (number !== undefined) return [`#${number}`];
  const edges = node.kind === 'union' ? optionEdges(node) : node.edges;
  if (node.kind === 'union' && edges.length < 2) return [edges[0]?.node ?? 'never'];
  if (edges.length === 0) return [node.label];
  numbers.set(node.rank, numbers.size);
  return [node.label, ...edges.flatMap((edge, at) => [(at === 0 ? '(' : ',') + edge.label, edge.node]), ')'];
}

/** Distinct options in the order of their ranks. */
function optionEdges({ edges }: Node): readonly Edge[] {
  const byRank = new Map(edges.map((edge) => [edge.node.rank, edge]));
  return [...byRank].toSorted(([left], [right]) => left - right).map(([, edge]) => edge);
}

/**
 * Hashes the types of an operation's arguments to 32 bits. The hash determines their positional encoding,
 * with properties and union options in canonical order ({@link canonicalOptions}).
 */
export function argumentsHash(operation: Pick<Operation, 'parameters' | 'rest'>, types: NamedTypes): number {
  return stableHash(argumentsText(operation, types));
}

/** Hashes the type of an operation's result to 32 bits. */
export function resultHash(operation: Pick<Operation, 'result'>, types: NamedTypes): number {
  return stableHash(resultText(operation, types));
}

interface DescribedOperation extends Pick<Operation, 'name' | 'parameters' | 'rest' | 'result'> {
  readonly kind?: OperationKind | ServiceMethodKind;
  readonly source?: SourceSchema;
}

/** The spellings in which generated tables and lock files differ. */
export interface Notation {
  readonly quote: (text: string) => string;
  readonly reference: (name: string) => string;
  /** Returns the type to write for a rest parameter whose items have this type. */
  readonly rest: (item: Schema) => Schema;
  /** Replaces `Record<string, …>`, through which a type alias cannot refer to itself. */
  readonly record?: (value: string) => string;
}

const TYPESCRIPT: Notation = {
  quote: (text) => JSON.stringify(text),
  reference: (name) => name,
  rest: (element) => ({ kind: 'array', element }),
};

/**
 * An operation as TypeScript: `set(key: string, value: string): string | undefined`. Named types appear by
 * name, streams as `AsyncIterable`. Used in errors, tables and lock files, so `table-text.ts` must parse it.
 */
export function describeOperation(operation: DescribedOperation, notation = TYPESCRIPT): string {
  const { kind, name, parameters, rest, result, source } = operation;
  const described = parameters.map((parameter) => describeMember(parameter, notation));
  if (rest) described.push(`...${describeMember({ ...rest, schema: notation.rest(rest.schema) }, notation)}`);
  if (source)
    described.splice(source.at, 0, `${source.name}: AsyncIterable<${describeSchema(source.item, notation)}>`);
  const text = result.kind === 'void' ? 'void' : describeSchema(result, notation);
  const isStream = kind === 'stream' || kind === 'bidirectional-stream';
  const returned = isStream ? `AsyncIterable<${text}>` : text;
  return `${nameText(name, notation)}(${described.join(', ')}): ${returned}`;
}

/** A type as TypeScript; {@link describeOperation} has the rules. */
export function describeSchema(schema: Schema, notation = TYPESCRIPT): string {
  const describe = (part: Schema): string => describeSchema(part, notation);
  switch (schema.kind) {
    case 'void':
      return 'undefined';
    case 'date':
      return 'Date';
    case 'bytes':
      return 'Uint8Array';
    case 'secret':
      return 'Secret';
    case 'literal':
      return typeof schema.value === 'string' ? notation.quote(schema.value) : literalText(schema.value);
    case 'template':
      return templateText(schema);
    case 'array':
      return `${elementText(schema.element, notation)}[]`;
    case 'tuple': {
      const elements = schema.elements.map((element) =>
        element.optional ? `${elementText(element.schema, notation)}?` : describe(element.schema),
      );
      if (schema.rest) elements.push(`...${elementText(schema.rest, notation)}[]`);
      return `[${[...elements, ...(schema.trailing ?? []).map(describe)].join(', ')}]`;
    }
    case 'record':
      return notation.record?.(describe(schema.value)) ?? `Record<string, ${describe(schema.value)}>`;
    case 'map':
      return `Map<${describe(schema.key)}, ${describe(schema.value)}>`;
    case 'set':
      return `Set<${describe(schema.element)}>`;
    case 'object':
      return objectText(schema, notation);
    case 'union':
      return schema.options.length === 0 ? 'never' : schema.options.map(describe).join(' | ');
    case 'reference':
      return notation.reference(schema.name);
    case 'null':
    case 'boolean':
    case 'number':
    case 'bigint':
    case 'string':
    case 'unknown':
      return schema.kind;
    default:
      return unreachable(schema);
  }
}

/** Within one pair of braces, an index signature would have to include the types of all other members. */
function objectText({ indexes = [], properties }: ObjectSchema, notation: Notation): string {
  const parts = indexes.map(
    ({ key, value }) => `{ [key: ${describeSchema(key)}]: ${describeSchema(value, notation)} }`,
  );
  if (properties.length > 0)
    parts.unshift(`{ ${properties.map((property) => describeMember(property, notation)).join('; ')} }`);
  return parts.length > 1 ? `(${parts.join(' & ')})` : (parts[0] ?? '{}');
}

function templateText({ placeholders, texts }: TemplateSchema): string {
  const [first, ...others] = texts.map((text) =>
    text.replaceAll(/[^ -~]|["$\\`]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`),
  );
  return `\`${first}${others.map((text, at) => `\${${placeholders[at]}}${text}`).join('')}\``;
}

function describeMember(
  { name, optional, schema }: PropertySchema | ParameterSchema,
  notation: Notation,
): string {
  return `${nameText(name, notation)}${optional ? '?' : ''}: ${describeSchema(schema, notation)}`;
}

function elementText(schema: Schema, notation: Notation): string {
  if (schema.kind !== 'union') return describeSchema(schema, notation);
  const [first, second] = schema.options;
  if (second) return `(${describeSchema(schema, notation)})`;
  return first ? elementText(first, notation) : 'never';
}

function nameText(name: string, { quote }: Notation): string {
  return IDENTIFIER.test(name) ? name : quote(name);
}

function literalText(value: string | number | boolean | bigint): string {
  if (typeof value === 'string') return JSON.stringify(value);
  return typeof value === 'bigint' ? `${value}n` : String(value).replace('Infinity', '1e999');
}

const MAX_DESCRIBED_OPTIONS = 6;

/** Describes the expected type in a sentence: `a number`, `"red" or "blue"`. */
export function describeExpectedType(schema: Schema): string {
  switch (schema.kind) {
    case 'literal':
      return literalText(schema.value);
    case 'template':
      return `a string of the form ${templateText(schema)}`;
    case 'union': {
      if (schema.options.length === 0) return 'nothing';
      // Different object types have the same description.
      const options: readonly string[] = [
        ...new Set(schema.options.map((option) => describeExpectedType(option))),
      ];
      const described = options.slice(0, MAX_DESCRIBED_OPTIONS).join(' or ');
      return described + (options.length > MAX_DESCRIBED_OPTIONS ? ' or …' : '');
    }
    case 'reference':
      return schema.name;
    case 'void':
      return 'undefined';
    case 'date':
      return 'a Date';
    case 'bytes':
      return 'a Uint8Array';
    case 'secret':
      return 'a Secret';
    case 'map':
      return 'a Map';
    case 'set':
      return 'a Set';
    case 'record':
    case 'object':
      return 'an object';
    case 'array':
    case 'tuple':
      return 'an array';
    case 'null':
      return 'null';
    case 'unknown':
      return 'anything';
    default:
      return `a ${schema.kind}`;
  }
}
