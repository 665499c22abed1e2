import { CONSISTENCIES, matchesSchema, type OperationTable } from 'decoraft/internal/protocol';
import { createOperationTable } from '../emit/operations.js';
import { isEntryType } from '../indexes.js';
import {
  type ClassModel,
  type DecoratorModel,
  isIndexMember,
  isWorkflowModel,
  type MachineModel,
  type MemberForm,
  type MemberModel,
  type MemberTrait,
  type NamedMachine,
  type ScheduleModel,
  type UnreadableError,
} from '../model.js';
import type { Finding, Position } from '../problem.js';
import { checkInputs } from './input-checks.js';
import { hasSecretIndexKey } from './secret-checks.js';

const CLIENT_MEMBERS: ReadonlySet<string> = new Set([
  'constructor',
  'with',
  'cluster',
  'machineName',
  'options',
  'command',
  'query',
  'subscribe',
  'live',
  'liveQueries',
]);

const SERVICE_CLIENT_MEMBERS: ReadonlySet<string> = new Set([
  'constructor',
  'with',
  'host',
  'serviceName',
  'options',
  'unary',
  'serverStream',
  'clientStream',
  'bidirectionalStream',
  '$subscribe',
]);

const SERVICE_MEMBERS: ReadonlySet<string> = new Set(['methods', 'context', 'ignoresContext']);

/** Protected members of `StateMachine`: subclasses cannot redefine them. */
const MACHINE_MEMBERS: ReadonlySet<string> = new Set([
  'context',
  'schedule',
  'scheduleReserved',
  'cancel',
  'declareOwner',
  'sendEach',
]);

const OBJECT_MEMBERS: ReadonlySet<string> = new Set([
  'hasOwnProperty',
  'isPrototypeOf',
  'propertyIsEnumerable',
  'toLocaleString',
  'toString',
  'valueOf',
  'toJSON',
  '__proto__',
  '__defineGetter__',
  '__defineSetter__',
  '__lookupGetter__',
  '__lookupSetter__',
]);

/** Returns why an operation cannot have this name; `undefined` if it can. */
function getReservedReason(kind: ClassModel['kind'], name: string): string | undefined {
  return kind === 'machine' ? getMachineReason(name) : getServiceReason(name);
}

function getMachineReason(name: string): string | undefined {
  if (CLIENT_MEMBERS.has(name)) return 'every generated client has a member with this name';
  if (name === 'then') return '`await` would treat the client as a promise';
  if (name === 'migrate') return 'it is a hook for migrations';
  if (name === 'cancel') return 'every machine cancels its timers with `this.cancel(timer)`';
  if (MACHINE_MEMBERS.has(name)) return 'every machine has a member with this name';
  return OBJECT_MEMBERS.has(name) ? 'every object has a member with this name' : undefined;
}

function getServiceReason(name: string): string | undefined {
  if (SERVICE_CLIENT_MEMBERS.has(name)) return 'every generated client has a member with this name';
  if (name === 'then') return '`await` would treat the client as a promise';
  if (SERVICE_MEMBERS.has(name)) return 'every service has a member with this name';
  return OBJECT_MEMBERS.has(name) ? 'every object has a member with this name' : undefined;
}

/** Whether an operation replaces a member of `StateMachine`. The compiler then no longer takes the class for a machine. */
export function replacesMachineMember(model: ClassModel): boolean {
  return (
    model.kind === 'machine' &&
    !isWorkflowModel(model) &&
    model.members.some(({ name }) => MACHINE_MEMBERS.has(name))
  );
}

type MemberProblem = Pick<Finding, 'code' | 'message' | 'remedy'> & { readonly position?: Position };

/** Checks everything about a member except its types. */
export function checkMember(model: ClassModel, member: MemberModel): readonly Finding[] {
  const { kind, name = '' } = model;
  const subject = `${name}.${member.name}`;
  const problems = [
    ...checkDecorators(kind, member),
    ...checkTraits(kind, member),
    ...checkForm(member),
    ...(isWorkflowModel(model) && member.name === 'cancel' ? [] : checkName(kind, member)),
    ...checkParameters(member),
    ...member.unreadableErrors.map(describeUnreadableError),
    ...(isIndexMember(member) && member.form === 'method' ? checkIndex(model, member) : []),
  ];
  const findings = problems.map((problem) => ({
    subject,
    ...problem,
    position: problem.position ?? member.position,
  }));
  return [...findings, ...checkInputs(model, member)];
}

/** Callers would receive such an error of a service as `Internal`, and a workflow would repeat its step. */
function describeUnreadableError({ kind, name, position }: UnreadableError): MemberProblem {
  const problem = { code: 'throws-unreadable', position } as const;
  if (kind === 'mutable-code') {
    const message = `@throws names ${name}, whose code is not a literal type`;
    return { ...problem, message, remedy: `Make the field \`code\` of ${name} \`readonly\`.` };
  }
  if (name === '') {
    const remedy = 'Put only the class into the braces: `@throws {Taken}`.';
    return { ...problem, message: '@throws has no type in its braces', remedy };
  }
  return {
    ...problem,
    message: `@throws names ${name}, which cannot be resolved`,
    remedy:
      `Import it. If the compiler then calls the import unused, also link it: \`@throws {${name}} See {@link ${name}}.\` ` +
      'A generic class needs its type arguments. For a tag that is only text, remove the braces.',
  };
}

/** Whether checking the types of a member makes sense, given its other problems. */
export function hasReadableTypes(kind: ClassModel['kind'], member: MemberModel): boolean {
  const hidingTraits: readonly MemberTrait[] = ['static', 'generic', 'overloaded', 'computed-name'];
  const isCallable = member.form === 'method' || member.form === 'event';
  const isHidden = member.traits.some((trait) => hidingTraits.includes(trait));
  return isCallable && !isHidden && !isInvalidGenerator(kind, member);
}

/** A generator in a machine, or one in a service that is not async and so cannot wait for its caller. */
function isInvalidGenerator(kind: ClassModel['kind'], { traits }: MemberModel): boolean {
  return traits.includes('generator') && !(kind === 'service' && traits.includes('async'));
}

/** Reports a promise only once: as an async method, not as a type that cannot be sent. */
export function isAsync(member: MemberModel): boolean {
  const { result } = member;
  const isPromise = result.kind === 'unsupported' && result.fault === 'promise';
  return member.form === 'method' && (member.traits.includes('async') || isPromise);
}

function checkDecorators(kind: ClassModel['kind'], { decorators }: MemberModel): readonly MemberProblem[] {
  const [first, second] = decorators;
  const problems = [
    ...decorators.flatMap(checkConsistency),
    ...decorators
      .filter(({ name }) => name !== 'sub' && (name === 'rpc') !== (kind === 'service'))
      .map(createMisplacedProblem),
  ];
  if (!first || !second) return problems;
  const twice: MemberProblem = {
    code: 'decorated-twice',
    position: second.position,
    message: `is decorated with @${first.name} and with @${second.name}`,
    remedy: 'Keep one: @cmd changes the state, @qry reads it, @sub declares an event, @rpc is for services.',
  };
  return [twice, ...problems];
}

function createMisplacedProblem({ name, position }: DecoratorModel): MemberProblem {
  const isRpc = name === 'rpc';
  return {
    code: 'decorator-misplaced',
    position,
    message: `is decorated with @${name}, which is for ${isRpc ? 'services' : 'machines'}`,
    remedy: isRpc
      ? 'Use @cmd or @qry. Move code without replicated state to a class that extends RpcService.'
      : 'Use @rpc. Move replicated state to a class that extends StateMachine.',
  };
}

function checkConsistency({ consistency, position }: DecoratorModel): readonly MemberProblem[] {
  if (consistency.kind === 'not-given') return [];
  if (consistency.kind === 'given' && CONSISTENCIES.some((level) => level === consistency.value)) return [];
  return [
    {
      code: 'consistency-unreadable',
      position,
      message: `has options that the generator cannot read: ${consistency.kind === 'given' ? consistency.value : consistency.text}`,
      remedy: `Write one of these literals: ${CONSISTENCIES.map((level) => `{ consistency: '${level}' }`).join(', ')}.`,
    },
  ];
}

const TRAIT_PROBLEMS: Readonly<Partial<Record<MemberTrait, MemberProblem>>> = {
  private: {
    code: 'member-not-public',
    message: 'is private, but operations are called by clients',
    remedy: 'Make it public, or remove the decorator.',
  },
  protected: {
    code: 'member-not-public',
    message: 'is protected, but operations are called by clients',
    remedy: 'Make it public, or remove the decorator.',
  },
  static: {
    code: 'member-static',
    message: 'is static, but operations belong to an instance',
    remedy: 'Remove `static`.',
  },
  abstract: {
    code: 'member-abstract',
    message: 'is abstract, so it cannot run',
    remedy: 'Decorate the implementation.',
  },
  generator: {
    code: 'method-generator',
    message: 'is a generator, but an operation returns a single value',
    remedy: 'Return an array. To send values to clients over time, declare an event with @sub.',
  },
  generic: {
    code: 'method-generic',
    message: 'has type parameters, which do not exist at run time',
    remedy: 'Write concrete types, or a union if there are several.',
  },
  overloaded: {
    code: 'method-overloaded',
    message: 'has overloads, but calls are validated against a single signature',
    remedy: 'Use one signature with unions and optional parameters, or several methods.',
  },
  'computed-name': {
    code: 'member-computed-name',
    message: 'has a computed name, which may change and break clients and logs',
    remedy: 'Write the name as a literal.',
  },
};

function checkTraits(kind: ClassModel['kind'], member: MemberModel): readonly MemberProblem[] {
  const traits = member.traits.filter((trait) => trait !== 'generator' || isInvalidGenerator(kind, member));
  const problems = traits.flatMap(
    (trait) => (kind === 'service' && SERVICE_TRAIT_PROBLEMS[trait]) || (TRAIT_PROBLEMS[trait] ?? []),
  );
  if (kind === 'service' || !isAsync(member)) return problems;
  const isQuery = member.decorators.some(({ name }) => name === 'qry');
  return [
    ...problems,
    {
      code: 'method-async',
      message: `is asynchronous, but a ${isQuery ? 'query' : 'command'} must finish before it returns`,
      remedy: 'Await the result in the client before the call, and pass it as an argument.',
    },
  ];
}

/** Problems that services have instead of those in `TRAIT_PROBLEMS`. */
const SERVICE_TRAIT_PROBLEMS: Readonly<Partial<Record<MemberTrait, MemberProblem>>> = {
  generator: {
    code: 'method-generator',
    message: 'is a synchronous generator, which cannot wait for its caller',
    remedy: 'Write `async *`: it then produces items only as fast as the caller receives them.',
  },
};

function checkForm({ form, decorators }: MemberModel): readonly MemberProblem[] {
  const kind = decorators[0]?.name;
  if (!kind) {
    const message = 'is an event without a decorator, so no client can subscribe to it';
    return [{ code: 'decorator-misplaced', message, remedy: 'Decorate it with @sub.' }];
  }
  if (kind === 'sub') return checkEventForm(form);
  if (form === 'method') return [];
  const message = `is decorated with @${kind} but is not a method`;
  return [{ code: 'method-expected', message, remedy: 'Write it as a method: `name(…) { … }`.' }];
}

function checkEventForm(form: MemberForm): readonly MemberProblem[] {
  if (form === 'event') return [];
  const remedy =
    'Write `@sub onChanged = event<(key: string) => Item>();`: the parameters filter, and the result is the value.';
  if (form === 'unreadable-event') {
    return [{ code: 'event-without-signature', message: 'is an event without a function type', remedy }];
  }
  const message = 'is decorated with @sub but is not initialised with `event<…>()`';
  return [{ code: 'event-expected', message, remedy }];
}

function checkName(kind: ClassModel['kind'], { name }: MemberModel): readonly MemberProblem[] {
  const why = getReservedReason(kind, name);
  if (!why) return [];
  return [
    {
      code: 'member-reserved-name',
      message: `cannot have the name ${name}: ${why}`,
      remedy: name === 'cancel' ? 'Rename it, for example to `cancelOrder`.' : 'Rename it.',
    },
  ];
}

function checkIndex(
  { definitions }: ClassModel,
  { name, parameters, result }: MemberModel,
): readonly MemberProblem[] {
  if (['all', 'get', 'keys'].includes(name)) {
    const message = `cannot have the name ${name}: the result of entities() has a member with this name`;
    return [{ code: 'member-reserved-name', message, remedy: 'Rename it.' }];
  }
  if (parameters.length === 0 && isEntryType(result, definitions)) return [];
  // `checkSecrets` reports this with its reason.
  if (hasSecretIndexKey(result, definitions)) return [];
  const message = `is an index but ${parameters.length > 0 ? 'has parameters' : 'does not return an entry'}`;
  const remedy =
    'Take nothing, and return `{ key, value }`, `{ keys, value }` or `undefined`. A key is a string, a number, a boolean, a bigint, a Date, null or a tuple of those.';
  return [{ code: 'index-signature', message, remedy }];
}

function checkParameters({ form, parameters }: MemberModel): readonly MemberProblem[] {
  const [, ...furtherStreams] = parameters.filter(({ isStream }) => isStream);
  const streams = furtherStreams.map(({ name, position }): MemberProblem => ({
    code: 'stream-parameter',
    position,
    message: `has a second stream parameter, ${name}`,
    remedy: 'A call can send one stream. Use a union as its item type, or write two methods.',
  }));
  const others = parameters.flatMap(({ name, position, isDestructured, isOptional, isRest, isStream }) => {
    const problems: MemberProblem[] = [];
    if (isDestructured) {
      problems.push({
        code: 'parameter-destructured',
        position,
        message: `has a destructured parameter, ${name}, but clients need a name for it`,
        remedy: 'Name the parameter, and destructure it in the body.',
      });
    }
    if (isStream && isOptional) {
      problems.push({
        code: 'stream-parameter',
        position,
        message: `has an optional stream, ${name}`,
        remedy: `Make it required: \`${name}: AsyncIterable<Item>\`. Callers can pass an empty stream.`,
      });
    }
    if (form === 'event' && (isOptional || isRest)) {
      problems.push({
        code: 'event-parameter',
        position,
        message: `has ${isRest ? 'a rest parameter' : 'an optional parameter'}, ${name}, so the position of the listener would vary`,
        remedy: `Make it required: \`${name}: ${isRest ? 'readonly Item[]' : 'Item | undefined'}\`.`,
      });
    }
    return problems;
  });
  return [...streams, ...others];
}

type ScheduleProblem = Pick<Finding, 'code' | 'message' | 'remedy'> & { readonly position?: Position };

/**
 * Finds calls of `this.schedule(…)` that would fail. Checks literals only; other values are checked at run
 * time.
 */
export function checkSchedules(machine: MachineModel): readonly Finding[] {
  return machine.schedules.flatMap((schedule) => {
    const subject = `${machine.name ?? ''}.${schedule.member}`;
    const problems = [...checkDelay(schedule), ...checkMethod(machine, schedule)];
    return problems.map((problem) => ({
      subject,
      ...problem,
      position: problem.position ?? schedule.position,
    }));
  });
}

/**
 * Checks literal arguments of `this.schedule(…)` against the parameters of the command. The machine must have
 * no other problems.
 */
export function checkScheduledValues(machine: NamedMachine): readonly Finding[] {
  if (machine.schedules.length === 0) return [];
  const table = createOperationTable(machine);
  return machine.schedules.flatMap((schedule) => checkValues(machine.name, table, schedule));
}

function checkDelay({ delay }: ScheduleModel): readonly ScheduleProblem[] {
  if (!delay) return [];
  const { value } = delay;
  if (typeof value === 'number' && Number.isFinite(value)) return [];
  return [
    {
      code: 'schedule-delay',
      message: `schedules with a delay of ${String(value)}`,
      remedy: 'The delay must be a finite number of milliseconds.',
    },
  ];
}

function checkMethod(
  { members }: MachineModel,
  { args, hasSpread, method }: ScheduleModel,
): readonly ScheduleProblem[] {
  if (!method) return [];
  const name = String(method.value);
  const command = members.find((member) => member.name === method.value && isCommand(member));
  if (!command) {
    const message = `schedules ${name}, which is not a @cmd of the class`;
    return [{ code: 'schedule-method', message, remedy: 'Pass the name of a method decorated with @cmd.' }];
  }
  const max = command.parameters.some(({ isRest }) => isRest) ? Infinity : command.parameters.length;
  const min = command.parameters.filter(({ isOptional, isRest }) => !isOptional && !isRest).length;
  if (args.length <= max && (hasSpread || args.length >= min)) return [];
  const takes = min === max ? String(min) : `${min} to ${max}`.replace(' to Infinity', ' or more');
  return [
    {
      code: 'schedule-arguments',
      message: `schedules ${name} with ${args.length} argument(s), but it takes ${takes}`,
      remedy: `Pass them after the name: \`this.schedule(delayMs, '${name}', …)\`.`,
    },
  ];
}

function checkValues(
  machine: string,
  { operations, types }: OperationTable,
  { args, member, method }: ScheduleModel,
): readonly Finding[] {
  const command = operations.find(({ name }) => name === method?.value);
  if (!command) return [];
  return args.flatMap(({ literal, position }, at) => {
    const parameter = command.parameters[at] ?? command.rest;
    if (!literal || !parameter) return [];
    const { name, optional, schema } = parameter;
    if ((literal.value === undefined && optional) || matchesSchema(schema, types, literal.value)) return [];
    const shown = typeof literal.value === 'string' ? `'${literal.value}'` : String(literal.value);
    return [
      {
        code: 'schedule-arguments' as const,
        position,
        subject: `${machine}.${member}`,
        message: `schedules ${command.name} with ${shown} for ${name}, which has another type`,
        remedy: `Pass a value of the type that ${command.name} declares for ${name}.`,
      },
    ];
  });
}

function isCommand({ decorators }: MemberModel): boolean {
  return decorators.some(({ name }) => name === 'cmd');
}
