/**
 * Finds the unions that trimming cannot protect. A stored `Account` matches both members of `Profile | Account`, so a
 * node keeps all its properties, also where the method has meant a `Profile`.
 */
import {
  type ConcreteSchema,
  describeSchema,
  getBaseKind,
  getUnionOptions,
  matchesSchema,
  type NamedTypes,
  type ObjectSchema,
  type PropertySchema,
  type Schema,
} from 'decoraft/internal/protocol';
import type { ClassModel, MemberModel } from '../model.js';
import type { Finding, Position } from '../problem.js';
import { Schemas } from '../schemas.js';
import type { TypeModel } from '../type-model.js';

/** A value that leaves a node. */
interface Output {
  /** The start of the message: `the result`. */
  readonly start: string;
  readonly type: TypeModel;
  readonly position: Position;
}

/** A part of a value, and the step that leads to it: `.owner`, `[]`. */
type Part = readonly [step: string, schema: Schema];

/** The kinds of type by which trimming tells members apart. See `dropUndeclared`. */
const TAG_KINDS: ReadonlySet<Schema['kind']> = new Set(['literal', 'boolean', 'null', 'void', 'template']);

/** Limits the description of an object type without a name. */
const MAX_SHOWN_NAMES = 5;

const REMEDY =
  "Add a tag to each member, such as `kind: 'profile'`, or return the members from different methods. If every caller may see all properties, write one type in which the additional ones are optional.";

/** Reports each union of a class once, where it is first used. The class must have passed `TypeChecks`. */
export function checkUnions({ definitions, members, name }: ClassModel): readonly Finding[] {
  const schemas = new Schemas(definitions);
  const outputs = members.flatMap((member) =>
    listOutputs(member).map((output) => ({ ...output, member, schema: schemas.of(output.type) })),
  );
  const search = new UnionSearch(schemas.types());
  return outputs.flatMap(({ member, position, schema, start }) => {
    const problem = search.find(schema);
    if (problem === undefined) return [];
    const subject = `${name}.${member.name}`;
    return { code: 'type-untagged-union', position, subject, message: start + problem, remedy: REMEDY };
  });
}

function listOutputs({ errors, form, parameters, result, resultPosition }: MemberModel): readonly Output[] {
  const isEvent = form === 'event';
  const outputs = [{ start: isEvent ? 'the value' : 'the result', type: result, position: resultPosition }];
  // A named subscription receives the parameters that a command has passed to the event.
  for (const { name, position, type } of isEvent ? parameters : [])
    outputs.push({ start: `parameter ${name}`, type, position });
  for (const [code, sharing] of Map.groupBy(errors, (error) => error.code)) {
    const options = sharing.flatMap(({ data }) => data ?? []);
    const type = { kind: 'union', options } as const;
    outputs.push({ start: `the data of error ${code}`, type, position: sharing[0]!.position });
  }
  return outputs;
}

/** Visits each type, and compares each pair of members, only once. So recursive types end. */
class UnionSearch {
  readonly #types: NamedTypes;
  readonly #visited = new Set<Schema>();
  readonly #compared = new Map<Schema, Set<Schema>>();
  /** The names of the named types, for messages. */
  readonly #names: ReadonlyMap<Schema, string>;

  constructor(types: NamedTypes) {
    this.#types = types;
    this.#names = new Map(Object.entries(types).map(([name, schema]) => [schema, name]));
  }

  /** Returns the path of the first such union within a type, followed by the problem. */
  find(root: Schema): string | undefined {
    // Breadth first, so that the problem has its shortest path.
    const pending: Part[] = [['', root]];
    for (const [path, schema] of pending) {
      const options = getUnionOptions(schema, this.#types);
      const containers = options.filter((option) => listParts(option).length > 0);
      const problem = this.#compareEach(containers, containers, path);
      if (problem !== undefined) return problem;
      for (const option of containers.filter((each) => !this.#visited.has(each))) {
        this.#visited.add(option);
        for (const [step, part] of listParts(option)) pending.push([path + step, part]);
      }
    }
    return undefined;
  }

  #compareEach(
    meant: readonly ConcreteSchema[],
    others: readonly ConcreteSchema[],
    path: string,
  ): string | undefined {
    for (const one of meant) {
      const compared = this.#compared.getOrInsertComputed(one, () => new Set([one]));
      for (const other of others) {
        if (other.kind !== one.kind || compared.has(other)) continue;
        compared.add(other);
        const problem = this.#compare(one, other, path);
        if (problem !== undefined) return problem;
      }
    }
    return undefined;
  }

  /** Describes a property that a value of the type `meant` would keep, because `other` declares it. */
  #compare(meant: ConcreteSchema, other: ConcreteSchema, path: string): string | undefined {
    const declared = listParts(meant).filter(([, part]) => part.kind !== 'void');
    const otherParts = new Map(listParts(other));
    // A value of `other` also matches a type whose further properties are optional.
    const parts = declared.filter(([step]) => otherParts.has(step) || !isOptional(meant, step));
    // A type without any property keeps everything, also outside of a union.
    if (parts.length === 0 || parts.some(([step]) => !otherParts.has(step))) return undefined;
    const pairs = parts.map(([step, part]) => ({
      step,
      own: getUnionOptions(part, this.#types),
      theirs: getUnionOptions(otherParts.get(step)!, this.#types),
    }));
    // Trimming only uses the types of collections that a value matches, so any difference tells those apart.
    const isOtherCollection =
      parts.length < otherParts.size || pairs.some(({ own, theirs }) => areDisjoint(own, theirs));
    if (meant.kind !== 'object' && isOtherCollection) return undefined;
    if (meant.kind === 'object' && other.kind === 'object') {
      if (meant.indexes || this.#hasTag(meant, other)) return undefined;
      const additional = other.properties
        // Two members that only differ in optional properties mean either of them, like `{ email } | { phone }`.
        .filter(({ optional }) => !optional || parts.length === declared.length)
        .find(
          ({ name, schema }) => schema.kind !== 'void' && meant.properties.every((own) => own.name !== name),
        );
      if (additional) {
        const small = this.#describe(meant);
        const large = this.#describe(other);
        return `${path} may be ${small} or ${large}, and no tag tells them apart: a value that you return as ${small} would keep its ${additional.name}`;
      }
    }
    // The difference may lie deeper, as in `Profile[] | Account[]`.
    for (const { own, step, theirs } of pairs) {
      const problem = this.#compareEach(own, theirs, path + step);
      if (problem !== undefined) return problem;
    }
    return undefined;
  }

  /** Whether every value of the type `meant` has a property whose value rules `other` out. */
  #hasTag(meant: ObjectSchema, other: ObjectSchema): boolean {
    return meant.properties.some((own) => {
      const theirs = other.properties.find(({ name }) => name === own.name);
      return theirs !== undefined && this.#isTag(own, theirs);
    });
  }

  #isTag({ optional, schema }: PropertySchema, other: PropertySchema): boolean {
    const own = getUnionOptions(schema, this.#types);
    const theirs = getUnionOptions(other.schema, this.#types);
    // Trimming rules no member out by a value that is missing.
    if (optional || own.some(({ kind }) => kind === 'void')) return false;
    const hasLiterals = [own, theirs].some((options) => options.every(({ kind }) => TAG_KINDS.has(kind)));
    return hasLiterals && areDisjoint(own, theirs);
  }

  #describe(schema: ObjectSchema): string {
    const names = schema.properties.map(({ name }) => name);
    const shown = names.length > MAX_SHOWN_NAMES ? [...names.slice(0, MAX_SHOWN_NAMES), '…'] : names;
    return this.#names.get(schema) ?? `{ ${shown.join(', ')} }`;
  }
}

function isOptional(schema: ConcreteSchema, step: string): boolean {
  return (
    schema.kind === 'object' &&
    schema.properties.some(({ name, optional }) => optional && step === `.${name}`)
  );
}

function areDisjoint(options: readonly ConcreteSchema[], others: readonly ConcreteSchema[]): boolean {
  return !options.some((one) => others.some((other) => mayShareValue(one, other)));
}

/** Does not look into containers. */
function mayShareValue(one: ConcreteSchema, other: ConcreteSchema): boolean {
  if (one.kind === 'unknown' || other.kind === 'unknown') return true;
  if (listParts(one).length > 0 && listParts(other).length > 0) return true;
  if (getBaseKind(one) !== getBaseKind(other)) return false;
  if (one.kind === 'literal') return matchesSchema(other, {}, one.value);
  if (other.kind === 'literal') return matchesSchema(one, {}, other.value);
  if (one.kind !== 'template' || other.kind !== 'template') return true;
  const [start = ''] = one.texts;
  const [otherStart = ''] = other.texts;
  return start.startsWith(otherStart) || otherStart.startsWith(start);
}

function listParts(schema: ConcreteSchema): readonly Part[] {
  if (schema.kind === 'array' || schema.kind === 'set') return [['[]', schema.element]];
  if (schema.kind === 'record') return [['[key]', schema.value]];
  if (schema.kind === 'map')
    return [
      [' (key)', schema.key],
      [' (value)', schema.value],
    ];
  if (schema.kind === 'tuple')
    return [
      ...schema.elements.map((element, at): Part => [`[${at}]`, element.schema]),
      ...(schema.rest ? [['[]', schema.rest] as const] : []),
      ...(schema.trailing ?? []).map((element, at, all): Part => [`.at(${at - all.length})`, element]),
    ];
  if (schema.kind !== 'object') return [];
  return [
    ...schema.properties.map((property): Part => [`.${property.name}`, property.schema]),
    ...(schema.indexes ?? []).map(({ key, value }): Part => [`[${describeSchema(key)}]`, value]),
  ];
}
