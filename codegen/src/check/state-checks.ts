import type {
  DecoratorModel,
  FieldModel,
  MachineModel,
  MemberModel,
  OptionModel,
  StateFault,
  TableFault,
} from '../model.js';
import type { Finding, ProblemCode } from '../problem.js';

type Message = Pick<Finding, 'code' | 'message' | 'remedy'>;

/** Finds the fields whose types snapshots cannot contain. A node can only check their values. */
export function checkState({ name = '', state }: MachineModel): readonly Finding[] {
  return state.fields.flatMap((field) => checkField(name, field));
}

function checkField(machine: string, field: FieldModel): readonly Finding[] {
  const { name, position } = field;
  const message = describeTable(field) ?? describeField(field);
  return message ? [{ subject: `${machine}.${name}`, position, ...message }] : [];
}

function describeTable({ tableFault }: FieldModel): Message | undefined {
  return tableFault && { code: 'table-form', ...TABLE_FAULTS[tableFault] };
}

const TABLE_FAULTS: Readonly<Record<TableFault, Omit<Message, 'code'>>> = {
  'no-call': {
    message: 'is a table that its declaration does not create',
    remedy: 'Write `private rows = table<Key, Value>();`.',
  },
  'uses-this': {
    message: 'has an index that uses `this`, but it is only updated when its row changes',
    remedy: 'Store all that the index needs in the row.',
  },
  unreadable: {
    message: 'has indexes that the generator cannot read',
    remedy: 'Write them in the call: `table({ indexes: { author: (row) => row.author } })`.',
  },
};

function describeField({ fault }: FieldModel): Message | undefined {
  if (!fault) return undefined;
  const { code, describe, remedy } = STATE_FAULTS[fault.fault];
  const contains = fault.steps === '' ? 'contains' : `contains, at ${fault.steps.trim()},`;
  return { code, message: `${contains} ${describe(fault.text)}, which snapshots cannot store`, remedy };
}

interface FaultMessage {
  readonly code: ProblemCode;
  readonly describe: (text: string) => string;
  readonly remedy: string;
}

const STATE_FAULTS: Readonly<Record<StateFault, FaultMessage>> = {
  function: {
    code: 'state-function',
    describe: () => 'a function',
    remedy: 'Make it a method of the class.',
  },
  symbol: {
    code: 'state-symbol',
    describe: () => 'a symbol or a symbol key',
    remedy: 'Use a string, or an enum of strings.',
  },
  'symbol-name': {
    code: 'state-symbol',
    describe: () => 'a value under a computed name',
    remedy: 'Write the name as a literal.',
  },
  class: {
    code: 'state-class',
    describe: (text) => `an instance of class ${text}`,
    remedy: 'Store its data as a plain object, described by an interface.',
  },
  promise: {
    code: 'state-promise',
    describe: () => 'a promise',
    remedy: 'Await it in the client, and pass the result to a command.',
  },
  library: {
    code: 'state-library',
    describe: (text) => `an instance of ${text}`,
    remedy:
      'Use primitives, bigint, Date, Map, Set, ArrayBuffer, typed arrays, arrays or plain objects. For a value of Temporal, store its text.',
  },
};

/** Checks renames and migrations, as far as the lock and the releases are not needed. */
export function checkEvolution(machine: MachineModel): readonly Finding[] {
  return [
    ...machine.members.flatMap((member) => checkOptions(machine, member)),
    ...checkAnnotations(machine),
    ...checkImports(machine),
  ];
}

/** Options that are not an object literal are reported once, with `consistency`. */
function checkOptions({ name = '' }: MachineModel, member: MemberModel): readonly Finding[] {
  return member.decorators.flatMap((decorator) => {
    const { consistency, creates, dropIfMissing, internal, was } = decorator;
    return [was, internal, creates, dropIfMissing]
      .filter((option) => option.kind === 'unreadable')
      .filter((option) => !isSame(option, consistency))
      .map((option) => createUnreadableOption(`${name}.${member.name}`, decorator, option.text));
  });
}

function isSame(option: OptionModel<unknown>, other: OptionModel<unknown>): boolean {
  return option.kind === 'unreadable' && other.kind === 'unreadable' && option.text === other.text;
}

function createUnreadableOption(subject: string, { position }: DecoratorModel, text: string): Finding {
  return {
    code: 'option-unreadable',
    position,
    subject,
    message: `has an option that the generator cannot read: ${text}`,
    remedy: "Write a literal: `{ was: 'firstName' }` or `{ internal: true }`.",
  };
}

function checkAnnotations({ evolution, name: subject = '' }: MachineModel): readonly Finding[] {
  return evolution.faults.map(({ kind, position, text }) =>
    kind === 'version'
      ? {
          code: 'version-declared',
          position,
          subject,
          message: 'declares a version, but the generator counts them',
          remedy: 'Remove it, and run `npx decoraft release` before each deployment.',
        }
      : {
          code: 'option-unreadable',
          position,
          subject,
          message: `has an option that the generator cannot read: ${text}`,
          remedy:
            "Write literals: `@field({ was: 'name' })` or `static override readonly dropped = ['name']`.",
        },
  );
}

function checkImports({ code, name = '', position }: MachineModel): readonly Finding[] {
  return code.faults.map((fault) => ({
    code: 'import-unreadable',
    position,
    subject: name,
    message: `reaches code that no release could keep: ${fault}`,
    remedy:
      'Install or build that package, but never `@decoraft/…`, which `decoraft` contains: see docs/start/install.md. If it has native code, call it from a service instead.',
  }));
}
