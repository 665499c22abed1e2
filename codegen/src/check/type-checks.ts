import type { ClassModel, MemberModel } from '../model.js';
import type { Finding, Position, ProblemCode } from '../problem.js';
import {
  type Definition,
  getTypeParts,
  type TypeFault,
  type TypeModel,
  getInlineObstacle,
} from '../type-model.js';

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
    describe: (text) => `is an instance of class ${text}: it would arrive without its methods`,
    remedy: 'Send plain data, described by an interface, and create the instance where it is used.',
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
}

/**
 * Finds types that cannot be sent, in one class. Reports problems within a named type only where it is first
 * used.
 */
export class TypeChecks {
  readonly #model: ClassModel;
  readonly #visited = new Set<string>();
  readonly #problems: Finding[] = [];
  #faults = 0;

  constructor(model: ClassModel) {
    this.#model = model;
  }

  get problems(): readonly Finding[] {
    return this.#problems;
  }

  check(member: MemberModel): void {
    const subject = `${this.#model.name ?? ''}.${member.name}`;
    for (const { type, position, name } of member.parameters) {
      this.#check(type, { subject, position, start: `parameter ${name}`, steps: '' });
    }
    const start = member.form === 'method' ? 'the result' : 'the value';
    this.#check(member.result, { subject, position: member.resultPosition, start, steps: '' });
    for (const { code, data, position } of member.errors) {
      if (data) this.#check(data, { subject, position, start: `the data of error ${code}`, steps: '' });
    }
  }

  #check(type: TypeModel, place: TypePath): void {
    if (type.kind === 'unchecked') this.#warn(place);
    if (type.kind === 'unsupported') return this.#reportFault(type, place);
    if (type.kind === 'brand') return this.#reportUnnamedBrand(place);
    if (type.kind === 'enum-member') return this.#checkNamed(type.definition, place);
    if (type.kind === 'named') {
      const found = this.#faults;
      this.#checkNamed(type.definition, place);
      // Problems of type arguments were usually reported within the named type.
      if (this.#faults > found) return;
    }
    for (const part of getTypeParts(type))
      this.#check(part.type, { ...place, steps: place.steps + part.step });
  }

  #checkNamed(key: string, place: TypePath): void {
    const definition = this.#model.definitions.get(key);
    if (!definition || this.#visited.has(key)) return;
    this.#visited.add(key);
    if (definition.origin.kind === 'not-exported') this.#checkUnexported(key, definition, place);
    if (definition.structure.kind !== 'brand') this.#check(definition.structure, place);
  }

  /** Types that are not exported are written inline in the client, except for some. */
  #checkUnexported(key: string, definition: Definition, place: TypePath): void {
    const obstacle = getInlineObstacle(key, definition, this.#model.definitions);
    if (!obstacle) return;
    this.#report(place, {
      code: 'type-not-exported',
      message: `${place.start}${place.steps} uses ${definition.name}, which is ${obstacle} and not exported, so the client cannot import it`,
      remedy: `Export it where it is declared. If it comes from a package, import it by name in the file of the class.`,
    });
  }

  #reportUnnamedBrand(place: TypePath): void {
    this.#report(place, {
      code: 'type-unnamed-brand',
      message: `${place.start}${place.steps} is a branded primitive without a name`,
      remedy: 'Give it a name and export it: `export type UserId = string & { readonly __brand: "UserId" }`.',
    });
  }

  #reportFault({ fault, text }: TypeModel & { readonly kind: 'unsupported' }, place: TypePath): void {
    const { code, describe, remedy } = TYPE_FAULTS[fault];
    // The path within an endless type is not helpful.
    const steps = fault === 'too-deep' ? '' : place.steps;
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
    this.#faults++;
    this.#problems.push({ subject, position, ...message });
  }
}
