import type { ClassModel, MemberModel } from '../model.js';
import type { Finding, Position, ProblemCode } from '../problem.js';
import { findUnwritableParts, getTypeParts, type TypeFault, type TypeModel } from '../type-model.js';

interface FaultMessage {
  readonly code: ProblemCode;
  /** Describes the problem; `text` is the compiler's name for the type. */
  readonly describe: (text: string) => string;
  readonly remedy: string;
}

/** Messages for types that cannot be arguments, results or event values. */
const TYPE_FAULTS: Readonly<Record<TypeFault, FaultMessage>> = {
  any: {
    code: 'type-any',
    describe: () => 'is `any`, which cannot be validated',
    remedy:
      "Write the type of the data, or a union if there are several. To skip validation, use `Unchecked`, imported from 'decoraft'.",
  },
  unknown: {
    code: 'type-unknown',
    describe: () => 'is `unknown`, which cannot be validated',
    remedy:
      "Write the type of the data, or a union if there are several. To skip validation, use `Unchecked`, imported from 'decoraft'.",
  },
  never: {
    code: 'type-never',
    describe: () => 'is `never`, which has no values',
    remedy: 'Write the type of the data, or `void` if there is none.',
  },
  unresolved: {
    code: 'type-unresolved',
    describe: (text) =>
      text === 'any' ? 'has a type that cannot be resolved' : `uses ${text}, which cannot be resolved`,
    remedy: 'Make the file compile: check the name, the import and its path, and install missing packages.',
  },
  function: {
    code: 'type-function',
    describe: () => 'is a function, which cannot be sent',
    remedy: 'Send data that describes the action. To notify clients, declare an event with @sub.',
  },
  symbol: {
    code: 'type-symbol',
    describe: () => 'is a symbol or has a symbol as a key, which has no meaning in another process',
    remedy: 'Use a string, or an enum of strings.',
  },
  class: {
    code: 'type-class',
    describe: (text) =>
      `is an instance of class ${text.replace(/<.{40,}/, '<…>')}: it would arrive without its methods`,
    remedy:
      'Send plain data, described by an interface, and create the instance where it is used. For a schema, write the type that it infers: `z.infer<typeof schema>`.',
  },
  promise: {
    code: 'type-promise',
    describe: () => 'is a promise, which cannot be sent',
    remedy: 'Await it before the call, and pass the result.',
  },
  library: {
    code: 'type-library',
    describe: (text) => `is of type ${text}, which cannot be sent`,
    remedy: 'Use primitives, bigint, Date, Uint8Array, Map, Set, arrays or plain objects.',
  },
  'type-parameter': {
    code: 'type-parameter',
    describe: (text) => `is ${text}, which depends on a type parameter without a concrete type`,
    remedy: 'Make the class abstract, and extend it with a concrete type: `class Users extends Store<User>`.',
  },
  'empty-object': {
    code: 'type-empty-object',
    describe: (text) => `is \`${text}\`, which has no properties to validate`,
    remedy: 'Declare the properties, or write `Record<string, …>` for arbitrary keys.',
  },
  'mixed-index': {
    code: 'type-mixed-index',
    describe: () => 'has both named properties and an index signature',
    remedy:
      'Move the arbitrary keys to a separate property: `{ name: string; more: Record<string, string> }`.',
  },
  'tuple-rest': {
    code: 'type-tuple-rest',
    describe: () => 'is a tuple with elements after its rest element',
    remedy: 'Move the rest element to the end, or use an object.',
  },
  'too-deep': {
    code: 'type-too-deep',
    describe: () => 'refers to itself with new type arguments each time, so it has no end',
    remedy: 'Make the type refer to itself with the same type arguments.',
  },
};

/** A position within a type, for messages. */
interface TypePath {
  readonly subject: string;
  readonly position: Position;
  /** The start of the message: `parameter item`. */
  readonly start: string;
  /** The path from there: `.tags[]`. */
  readonly steps: string;
  /** Identifies the declaration of the last property of the path. */
  readonly declaredAt?: string | undefined;
}

/** A type with more faults, such as a query of an ORM, needs to be replaced as a whole. */
const MAX_FAULTS_PER_TYPE = 3;

/**
 * Finds types that cannot be sent, in one class. Reports each cause once, where it is first used: a named
 * type, a property, which may be part of many inferred types, or a class in many properties.
 */
export class TypeChecks {
  readonly #model: ClassModel;
  readonly #visited = new Set<string>();
  readonly #causes = new Set<string>();
  readonly #problems: Finding[] = [];
  #faults = 0;
  /** How many more faults of the current parameter or result are reported. */
  #allowed = 0;

  constructor(model: ClassModel) {
    this.#model = model;
  }

  get problems(): readonly Finding[] {
    return this.#problems;
  }

  check(member: MemberModel): void {
    const subject = `${this.#model.name ?? ''}.${member.name}`;
    for (const { type, position, name } of member.parameters) {
      this.#checkWhole(type, { subject, position, start: `parameter ${name}`, steps: '' });
    }
    const start = member.form === 'method' ? 'the result' : 'the value';
    this.#checkWhole(member.result, { subject, position: member.resultPosition, start, steps: '' });
    for (const { code, data, position } of member.errors) {
      if (data) this.#checkWhole(data, { subject, position, start: `the data of error ${code}`, steps: '' });
    }
  }

  #checkWhole(type: TypeModel, place: TypePath): void {
    const found = this.#faults;
    this.#allowed = MAX_FAULTS_PER_TYPE;
    this.#check(type, place);
    if (this.#faults > found) return;
    // One exported name for the whole type replaces all its brands.
    const parts = findUnwritableParts(type, this.#model.definitions);
    const brand = parts.find(({ named }) => !named);
    if (brand) this.#reportUnnamedBrand({ ...place, steps: brand.steps });
    for (const { named, steps } of parts) {
      if (!named || !this.#isFirst(named.key)) continue;
      this.#report(place, {
        code: 'type-not-exported',
        message: `${place.start}${steps} uses ${named.name}, which is ${named.obstacle} and not exported, so the client cannot import it`,
        remedy: `Export it where it is declared. If it is inferred or comes from a package, export a name for the whole type: \`export type User = z.infer<typeof user>\`.`,
      });
    }
  }

  #check(type: TypeModel, place: TypePath): void {
    if (type.kind === 'unchecked') this.#warn(place);
    if (type.kind === 'unsupported') return this.#reportFault(type, place);
    if (type.kind === 'named') {
      const found = this.#faults;
      const definition = this.#model.definitions.get(type.definition);
      if (definition && !this.#visited.has(type.definition)) {
        this.#visited.add(type.definition);
        this.#check(definition.structure, place);
      }
      // Problems of type arguments were usually reported within the named type, and a client only writes
      // those of a name that it imports.
      if (this.#faults > found || definition?.origin.kind === 'not-exported') return;
    }
    for (const { declaredAt = place.declaredAt, step, type: part } of getTypeParts(type))
      this.#check(part, { ...place, declaredAt, steps: place.steps + step });
  }

  #isFirst(cause: string): boolean {
    return this.#causes.size < this.#causes.add(cause).size;
  }

  #reportUnnamedBrand(place: TypePath): void {
    this.#report(place, {
      code: 'type-unnamed-brand',
      message: `${place.start}${place.steps} is a branded type without a name`,
      remedy:
        'Export a name for it, or for the whole type: `export type UserId = string & { readonly __brand: "UserId" }`, `export type User = z.infer<typeof user>`.',
    });
  }

  #reportFault({ fault, text }: TypeModel & { readonly kind: 'unsupported' }, place: TypePath): void {
    this.#faults++;
    // The path within an endless type is not helpful.
    const { declaredAt, steps } = fault === 'too-deep' ? { steps: '' } : place;
    const causes = declaredAt === undefined ? [] : [declaredAt, ...(fault === 'class' ? [text] : [])];
    const isKnown = causes.map((cause) => this.#isFirst(cause)).includes(false);
    if (isKnown || this.#allowed-- <= 0) return;
    const { code, describe, remedy } = TYPE_FAULTS[fault];
    this.#report(place, { code, message: `${place.start}${steps} ${describe(text)}`, remedy });
  }

  #warn({ subject, position, start, steps }: TypePath): void {
    this.#problems.push({
      code: 'type-unchecked',
      subject,
      position,
      message: `${start}${steps} is marked \`Unchecked\`: nodes accept any value that can be encoded, and arguments of commands stay in the log`,
      remedy: 'Validate the value before you store it, and declare its type once it is known.',
    });
  }

  #report({ subject, position }: TypePath, message: Pick<Finding, 'code' | 'message' | 'remedy'>): void {
    this.#problems.push({ subject, position, ...message });
  }
}
