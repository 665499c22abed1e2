import type { ClassModel, MemberModel } from '../model.js';
import type { Finding, Position, ProblemCode } from '../problem.js';
import { getTypeParts, isWritable, resolveType, type TypeFault, type TypeModel } from '../type-model.js';

interface FaultMessage {
  readonly code: ProblemCode;
  /** Describes the problem; `text` is the compiler's name for the type. */
  readonly describe: (text: string) => string;
  readonly remedy: string;
}

const MARK = "put the whole type into `Unchecked<…>` in each signature, imported from 'decoraft'";

/** Messages for types that cannot be arguments, results or event values. */
const TYPE_FAULTS: Readonly<Record<TypeFault, FaultMessage>> = {
  any: {
    code: 'type-any',
    describe: () => 'is `any`, which cannot be validated',
    remedy: `Write the type of the data, or \`unknown\`. If you cannot edit it, ${MARK}.`,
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
    remedy:
      'Make the file compile; `npx tsc --noEmit` shows the cause. Check the name, the import and its path, and install missing packages, but never `@decoraft/…`, which `decoraft` contains: see docs/start/install.md. For a global of a package, list that in `types` of tsconfig.json. If the file compiles, it uses a built-in that is newer than the compiler of the generator: write the type out.',
  },
  function: {
    code: 'type-function',
    describe: () => 'is a function, which cannot be sent',
    remedy:
      'Send data that describes the action, or leave the property out with `Omit`. To notify clients, declare an event with @sub.',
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
    remedy: `Send plain data, described by an interface, and create the instance where it is used. For a schema, write the type that it infers: \`z.infer<typeof schema>\`. If your values never have this part, ${MARK}.`,
  },
  promise: {
    code: 'type-promise',
    describe: () => 'is a promise, which cannot be sent',
    remedy: 'Await it before the call, and pass the result.',
  },
  library: {
    code: 'type-library',
    describe: (text) => `is of type ${text}, which cannot be sent`,
    remedy: `Use primitives, bigint, Date, Uint8Array (also for a Buffer), Map, Set, arrays or plain objects. For a value of Temporal, send its text. For a stream of a service, write AsyncIterable<Uint8Array>. For typed arrays such as Float32Array, or a part that your values never have, ${MARK}.`,
  },
  'added-property': {
    code: 'type-library',
    describe: (text) =>
      `is of type ${text}, which adds a property to a built-in class: it would arrive without it`,
    remedy: 'Put both into a plain object: `{ items: Item[]; total: number }`.',
  },
  'type-parameter': {
    code: 'type-parameter',
    describe: (text) => `is ${text}, which depends on a type parameter without a concrete type`,
    remedy: 'Make the class abstract, and extend it with a concrete type: `class Users extends Store<User>`.',
  },
  'rest-parameter': {
    code: 'type-rest-parameter',
    describe: () => 'is a rest parameter whose arguments have no fixed positions',
    remedy: 'Remove the `...`, and pass the arguments as one array.',
  },
  'too-deep': {
    code: 'type-too-deep',
    describe: () => 'refers to itself with new type arguments each time, so it has no end',
    remedy: `Make the type refer to itself with the same type arguments, or ${MARK}.`,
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
  /** Whether the value comes from a caller, and no `input` schema checks it. */
  readonly needsCheck?: boolean;
}

/** A type with more faults, such as a query of an ORM, needs to be replaced as a whole. */
const MAX_FAULTS_PER_TYPE = 3;

/**
 * Finds types that cannot be sent, in one class. Reports each cause once, where it is first used: a named
 * type, a property, which may be part of many inferred types, or a class in many properties.
 */
export class TypeChecks {
  readonly #model: ClassModel;
  readonly #causes = new Set<unknown>();
  readonly #problems: Finding[] = [];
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
    for (const [at, { type, position, name }] of member.parameters.entries()) {
      const needsCheck = !member.inputs.some((input) => input.at === at);
      this.#checkWhole(type, { subject, position, start: `parameter ${name}`, steps: '', needsCheck });
    }
    const start = member.form === 'method' ? 'the result' : 'the value';
    this.#checkWhole(member.result, { subject, position: member.resultPosition, start, steps: '' });
    for (const { code, data, position } of member.errors)
      if (data)
        this.#checkErrorData(data, { subject, position, start: `the data of error ${code}`, steps: '' });
  }

  /** No signature has this type, so the client cannot take it from the class. */
  #checkErrorData(type: TypeModel, place: TypePath): void {
    this.#checkWhole(type, place);
    if (this.#allowed < MAX_FAULTS_PER_TYPE || isWritable(type, this.#model.definitions)) return;
    this.#report(place, {
      code: 'type-not-exported',
      message: `${place.start} has a type that the client can neither import nor write out`,
      remedy: 'Export a name for the whole type, and declare `data` with it: `export type TakenData = …`.',
    });
  }

  #checkWhole(whole: TypeModel, root: TypePath): void {
    this.#allowed = MAX_FAULTS_PER_TYPE;
    const resolved = resolveType(whole, this.#model.definitions);
    if (resolved.kind === 'keyword' && resolved.name === 'never')
      this.#reportFault({ kind: 'unsupported', fault: 'never', text: 'never' }, root);
    // Breadth first, so that each problem has its shortest path.
    const pending = [{ type: whole, place: root }];
    for (const { place, type } of pending) {
      if (type.kind === 'unsupported') this.#reportFault(type, place);
      else if (place.needsCheck) this.#warn(type, place);
      if (type.kind === 'named' && this.#isFirst(`${type.definition} ${place.needsCheck ?? false}`))
        pending.push({ type: this.#model.definitions.get(type.definition)!.structure, place });
      for (const { declaredAt = place.declaredAt, step, type: part } of getTypeParts(type))
        pending.push({ type: part, place: { ...place, declaredAt, steps: place.steps + step } });
    }
  }

  #isFirst(cause: unknown): boolean {
    return this.#causes.size < this.#causes.add(cause).size;
  }

  #reportFault(type: TypeModel & { readonly kind: 'unsupported' }, place: TypePath): void {
    const { fault, steps = '', text } = type;
    const causes =
      place.declaredAt === undefined ? [type] : [place.declaredAt, ...(fault === 'class' ? [text] : [])];
    const isKnown = causes.map((cause) => this.#isFirst(cause)).includes(false);
    if (isKnown || this.#allowed-- <= 0) return;
    const { code, describe, remedy } = TYPE_FAULTS[fault];
    this.#report(place, { code, message: `${place.start}${place.steps}${steps} ${describe(text)}`, remedy });
  }

  #warn(type: TypeModel, place: TypePath): void {
    const start = place.start + place.steps;
    const remedy = 'Add an `input` schema for it';
    const report = (code: ProblemCode, message: string): void => {
      const allow = `, or check it in the method and write \`// decoraft-allow ${code}: REASON\` above its line`;
      this.#report(place, {
        code,
        message,
        remedy: `${remedy}${this.#model.kind === 'machine' ? allow : ''}.`,
      });
    };
    if (type.kind === 'unchecked')
      report(
        'type-unchecked',
        `${start} is marked \`Unchecked\`: nodes accept any value that can be encoded, and arguments of commands stay in the log`,
      );
    if (
      type.kind === 'widened' &&
      type.unchecked &&
      this.#isFirst(`${place.subject} ${place.start} ${type.unchecked}`)
    )
      report(
        'type-partly-checked',
        `${start} accepts more values than its type: nodes do not check ${type.unchecked}`,
      );
  }

  #report({ subject, position }: TypePath, message: Pick<Finding, 'code' | 'message' | 'remedy'>): void {
    this.#problems.push({ subject, position, ...message });
  }
}
