import type {
  DecoratorModel,
  FieldModel,
  HookModel,
  HookName,
  MachineModel,
  MemberModel,
  OptionModel,
  StateFault,
  StateModel,
  TableFault,
} from '../model.js';
import type { Finding, ProblemCode } from '../problem.js';

type Message = Pick<Finding, 'code' | 'message' | 'remedy'>;

/** Finds state that snapshots cannot contain, and derived state that is not rebuilt. */
export function checkState(machine: MachineModel): readonly Finding[] {
  const { state } = machine;
  const name = machine.name ?? '';
  const strayDerived = state.strayDerived.map(({ is, name: member, position }) => ({
    subject: `${name}.${member}`,
    position,
    ...(is === 'no-field' ? NOT_A_FIELD : describeDerivedOperation(is)),
  }));
  // A class with its own snapshot() and restore() may store any values in its visible fields.
  const hasOwnSnapshot = state.hooks.has('snapshot') && state.hooks.has('restore');
  const fields = state.fields
    .filter(({ isHidden, isTable }) => isHidden || isTable || !hasOwnSnapshot)
    .flatMap((field) => checkField(name, field, state));
  return [...strayDerived, ...fields, ...checkPair(name, state), ...checkHookForms(name, state)];
}

function checkPair(machine: string, { hooks }: StateModel): readonly Finding[] {
  const snapshot = hooks.get('snapshot');
  const restore = hooks.get('restore');
  const only = snapshot && restore ? undefined : (snapshot ?? restore);
  if (!only) return [];
  const [has, lacks] = snapshot ? ['snapshot', 'restore'] : ['restore', 'snapshot'];
  return [
    {
      code: 'snapshot-unpaired',
      position: only.position,
      subject: `${machine}.${has}`,
      message: `is defined without ${lacks}()`,
      remedy:
        'Define both: restore() receives the result of snapshot(). To rebuild derived fields only, use restored().',
    },
  ];
}

const HOOK_FORMS: Readonly<Record<HookName, (hook: HookModel) => Omit<Message, 'code'> | undefined>> = {
  snapshot: ({ isAsync }) =>
    isAsync
      ? {
          message: 'is asynchronous, but the state may change before it finishes',
          remedy: 'Return the state, or yield it in chunks: `*snapshot()`.',
        }
      : undefined,
  restore: ({ isAsync, isGenerator }) =>
    isAsync || isGenerator
      ? {
          message: 'must finish before it returns',
          remedy: 'Remove `async` and `*`, and read chunks with `for … of`.',
        }
      : undefined,
  restored: ({ isAsync, isGenerator }) =>
    isAsync || isGenerator
      ? {
          message: 'must finish before it returns',
          remedy: 'Rebuild the derived fields synchronously.',
        }
      : undefined,
  sessionEnded: checkCommandHook,
  beforeErasure: checkCommandHook,
};

function checkCommandHook({ isAsync, isGenerator }: HookModel): Omit<Message, 'code'> | undefined {
  if (!isAsync && !isGenerator) return undefined;
  return {
    message: 'must finish before it returns: every replica runs it at the same log entry',
    remedy: 'Change the state synchronously. For asynchronous work, notify a client with an event.',
  };
}

function checkHookForms(machine: string, { hooks }: StateModel): readonly Finding[] {
  return [...hooks].flatMap(([name, hook]): readonly Finding[] => {
    const message = HOOK_FORMS[name](hook);
    const subject = `${machine}.${name}`;
    const code = HOOK_FORMS[name] === checkCommandHook ? 'session-hook-form' : 'snapshot-form';
    return message ? [{ code, position: hook.position, subject, ...message }] : [];
  });
}

const NOT_A_FIELD: Message = {
  code: 'derived-not-a-field',
  message: 'is decorated with @derived but is not an instance field',
  remedy: 'Remove @derived: snapshots contain instance fields only.',
};

function describeDerivedOperation(operation: string): Message {
  return {
    code: 'decorated-twice',
    message: `is decorated with @derived and with @${operation}`,
    remedy: 'Keep one: @derived is for fields that are computed from others.',
  };
}

function checkField(machine: string, field: FieldModel, state: StateModel): readonly Finding[] {
  const { name, position } = field;
  const message = describeTable(field, state) ?? describeField(field, state);
  return message ? [{ subject: `${machine}.${name}`, position, ...message }] : [];
}

function describeTable(field: FieldModel, { hooks }: StateModel): Message | undefined {
  const isState = !field.isDerived && !field.isHidden && !hooks.has('snapshot');
  const fault = field.isTable && !isState ? 'no-state' : field.tableFault;
  return fault && { code: 'table-form', ...TABLE_FAULTS[fault] };
}

const TABLE_FAULTS: Readonly<Record<TableFault, Omit<Message, 'code'>>> = {
  'no-call': {
    message: 'is a table that its declaration does not create',
    remedy: 'Write `private rows = table<Key, Value>();`.',
  },
  'no-state': {
    message: 'is a table, which must be an ordinary field of the state',
    remedy: 'Use neither `#` nor @derived for it, and no snapshot() in its class.',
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

function describeField(
  { fault, isDerived, isHidden, name }: FieldModel,
  { hooks }: StateModel,
): Message | undefined {
  if (isHidden) {
    return {
      code: 'state-private',
      message: 'is private at run time, so neither a snapshot nor a rollback can read it',
      remedy: `Write \`private ${name.replace('#', '')}\`.`,
    };
  }
  if (isDerived) {
    if (hooks.has('restored')) return undefined;
    return {
      code: 'derived-without-restored',
      message: 'is derived, but the class has no restored() to rebuild it',
      remedy: 'Write `override restored(): void { … }` that computes it from the other fields.',
    };
  }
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

const DERIVED_REMEDY =
  'If it is computed from other fields, decorate it with @derived and rebuild it in restored().';

const STATE_FAULTS: Readonly<Record<StateFault, FaultMessage>> = {
  function: {
    code: 'state-function',
    describe: () => 'a function',
    remedy: `Make it a method of the class. ${DERIVED_REMEDY}`,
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
    remedy: `Store its data as a plain object, described by an interface. ${DERIVED_REMEDY}`,
  },
  promise: {
    code: 'state-promise',
    describe: () => 'a promise',
    remedy: 'Await it in the client, and pass the result to a command.',
  },
  library: {
    code: 'state-library',
    describe: (text) => `an instance of ${text}`,
    remedy: `Use primitives, bigint, Date, Map, Set, ArrayBuffer, typed arrays, arrays or plain objects. ${DERIVED_REMEDY}`,
  },
};

/** Checks renames and migrations, as far as the lock and the releases are not needed. */
export function checkEvolution(machine: MachineModel): readonly Finding[] {
  return [
    ...machine.members.flatMap((member) => checkOptions(machine, member)),
    ...checkAnnotations(machine),
    ...checkMigrationForm(machine),
    ...checkImports(machine),
  ];
}

/** Options that are not an object literal are reported once, with `consistency`. */
function checkOptions({ name = '' }: MachineModel, member: MemberModel): readonly Finding[] {
  return member.decorators.flatMap((decorator) => {
    const { consistency, internal, was } = decorator;
    return [was, internal]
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

function checkMigrationForm({ evolution: { migrate }, name = '' }: MachineModel): readonly Finding[] {
  if (!migrate || !(migrate.isAsync || migrate.isGenerator)) return [];
  return [
    {
      code: 'migration-form',
      position: migrate.position,
      subject: `${name}.migrate`,
      message: 'must finish before it returns: every replica runs it at the same log entry',
      remedy: 'Compute the result synchronously, from the arguments only.',
    },
  ];
}

function checkImports({ code, name = '', position }: MachineModel): readonly Finding[] {
  return code.faults.map((fault) => ({
    code: 'import-unreadable',
    position,
    subject: name,
    message: `reaches code that no release could keep: ${fault}`,
    remedy: 'Install or build that package. If it has native code, call it from a service instead.',
  }));
}
