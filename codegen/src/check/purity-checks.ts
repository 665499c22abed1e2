import type { EffectModel, EntryModel, ImpurityKind, MachineModel, ReachedModel } from '../model.js';
import type { Finding } from '../problem.js';

/** Reports code that makes replicas differ. */
export function checkPurity({ impurities, name = '', workflow }: MachineModel): readonly Finding[] {
  return impurities.map((impurity) => {
    const { kind, position, text } = impurity;
    const { describe, remedy } = IMPURITY_MESSAGES[kind];
    return {
      code: `impure-${kind}` as const,
      position,
      subject: `${name}.${impurity.entry.name}`,
      message: `${describe}: \`${text}\`${describePath(name, impurity)}`,
      remedy: (workflow && WORKFLOW_REMEDIES[kind]) ?? remedy[impurity.entry.role],
    };
  });
}

/** Reports code that only works in a command. */
export function checkEffects({ effects, members, name = '' }: MachineModel): readonly Finding[] {
  return effects.map((effect) => {
    const { entry, kind, position, text } = effect;
    const place = { position, subject: `${name}.${entry.name}` };
    const detail = `${EFFECT_MESSAGES[kind]}: \`${text}\`${describePath(name, effect)}`;
    const decorator = members.find((member) => member.name === entry.name)?.decorators[0];
    if (decorator?.alias === 'signal') {
      const remedy = 'Return the value, and let `run` store it after `yield* this.receive(…)`.';
      return { code: 'workflow-form', ...place, message: `is a signal but ${detail}`, remedy };
    }
    if (entry.role === 'query' && kind !== 'reads-context') {
      if (decorator?.name === 'index')
        return {
          code: 'query-changes-state',
          ...place,
          message: `is an index but ${detail}`,
          remedy: 'Change a copy.',
        };
      const remedy = 'A query runs on a single node. Make it a @cmd, or change a copy.';
      return { code: 'query-changes-state', ...place, message: `is a query but ${detail}`, remedy };
    }
    return {
      code: 'context-outside-command',
      ...place,
      message: `is not a command, so it fails when it ${detail}`,
      remedy:
        entry.role === 'query'
          ? 'A query has only `this.context.principal`, and an index no context. Store other values in a field when a command runs, or make this a @cmd.'
          : 'Move this to a command.',
    };
  });
}

const EFFECT_MESSAGES: Readonly<Record<EffectModel['kind'], string>> = {
  assigns: 'changes the state',
  mutates: 'changes the state',
  'calls-command': 'calls a command',
  notifies: 'notifies listeners',
  schedules: 'sets or cancels a timer',
  'reads-context': 'reads the context',
};

/**
 * Returns `, reached by KeyValue.set → stamp() (helpers.ts:12)`; empty if the entry contains the expression.
 */
export function describePath(machine: string, { entry, path }: ReachedModel): string {
  if (path.length === 0) return '';
  const steps = path.map(({ name, position }) => ` → ${name} (${position.file}:${position.line})`);
  return `, reached by ${machine}.${entry.name}${steps.join('')}`;
}

interface ImpurityMessages {
  /** Describes the expression, without a subject. */
  readonly describe: string;
  /** The recommended fix, by the kind of code that contains the expression. */
  readonly remedy: Readonly<Record<EntryModel['role'], string>>;
}

const WORKFLOW_REMEDIES: Readonly<Partial<Record<ImpurityKind, string>>> = {
  await:
    'Write `yield*` for `await`, and `this.all` for `Promise.all`. Asynchronous code belongs in a service.',
  io: "Move it to an @rpc method, and call that with `yield* this.service<Class>('name').method(…)`.",
  timer: 'Write `yield* this.sleep(durationMs)`.',
};

const ARGUMENT = 'Pass it as an argument';

function forAllRoles(remedy: string): ImpurityMessages['remedy'] {
  return { command: remedy, query: remedy, hook: remedy, constructor: remedy };
}

const IMPURITY_MESSAGES: Readonly<Record<ImpurityKind, ImpurityMessages>> = {
  clock: {
    describe: 'reads the clock outside of a command',
    remedy: {
      command:
        'A module computes its variables when it loads. Read the clock in the command, or in a function.',
      query:
        'Pass the time as an argument, or store `this.context.time` in a field when a command runs. A @qry may allow it, but its live queries then run every second: `// decoraft-allow impure-clock: REASON`.',
      hook: 'This hook may only use the state. Store the time in a command.',
      constructor:
        'Each node creates its own instance when it starts. Set the field in a command, from `this.context.time`.',
    },
  },
  random: {
    describe: 'draws a random value outside of a command',
    remedy: {
      command:
        'A module computes its variables when it loads. Draw the value in the command, or in a function.',
      query: 'Pass it as an argument, or store a value of `this.context.random()` in a command.',
      hook: 'This hook may only use the state. Store the value in a command.',
      constructor:
        'Each node creates its own instance. Set the field in a command, from `this.context.random()`.',
    },
  },
  timer: {
    describe: 'runs code later, on this node only',
    remedy: {
      ...forAllRoles(
        "Use `this.schedule(delayMs, 'method', …)` in a command: its timers are part of the replicated state.",
      ),
      query:
        'A query must finish before it returns. To run something later, use `this.schedule` in a command.',
    },
  },
  io: {
    describe: 'does I/O',
    remedy: forAllRoles(
      'Do it in the client before the call, and pass the result. To do it after a command, notify a client with an event (@sub).',
    ),
  },
  environment: {
    describe: 'depends on the process or machine that it runs on',
    remedy: forAllRoles(`${ARGUMENT}, or store it in a field with a command: configuration is state, too.`),
  },
  global: {
    describe: 'uses a value outside of the machine that calls change, although no such change lasts',
    remedy: forAllRoles(
      'Make it a field of the machine: each call finds the modules as they were after loading. Constants may stay outside.',
    ),
  },
  await: {
    describe: 'continues later, when the state may have changed',
    remedy: forAllRoles('Await the result in the client before the call, and pass it as an argument.'),
  },
  order: {
    describe: 'has an order that may differ between replicas',
    remedy: forAllRoles('Return a negative number, 0 or a positive number from a comparator.'),
  },
  float: {
    describe: 'returns an approximation that differs between JavaScript engines',
    remedy: forAllRoles(
      `${ARGUMENT}, or use + - * / and Math.sqrt, which are exact: \`x * x\` instead of \`x ** 2\`.`,
    ),
  },
  locale: {
    describe: 'depends on data about languages and time zones, which changes between versions of Node.js',
    remedy: {
      ...forAllRoles(
        'To use a time zone, convert in the client or in a service, and pass milliseconds since 1970: packages such as Luxon use the same data. A literal "UTC" or "+02:00" is safe. Compare strings with < and >, and format values in the client.',
      ),
      query:
        'Return the plain value, and convert or format it in the client. Compare strings with < and >. In a @qry that no command or workflow calls, you may allow it: `// decoraft-allow impure-locale: only shown`.',
    },
  },
  proxy: {
    describe: 'sees the proxies that stand for the state during a command',
    remedy: forAllRoles('Use `instanceof Map` or `instanceof Set`, and build texts from the values.'),
  },
  shared: {
    describe: 'stores shallow copies of a constant that share their parts, or compares it with the state',
    remedy: forAllRoles('Copy it deeply, with `structuredClone(…)`. Compare IDs instead of objects.'),
  },
  captured: {
    describe: 'uses a value that a mixin keeps between calls, so a change of it would differ between nodes',
    remedy: forAllRoles(
      'Keep state in a field. Declare other values at the top level, and use them inside a function: `(text) => slugify(text)`.',
    ),
  },
  code: {
    describe: 'depends on the JavaScript engine or the build, or cannot be analysed',
    remedy: forAllRoles('Use only the state and the arguments, in code that is not created at run time.'),
  },
};
