import { type Command, Option } from 'commander';
import { type Cluster, type Consistency, REFLECTION_SERVICE, ReflectionClient } from 'decoraft/client';
import type { MachineCall } from 'decoraft/internal/client';
import type { ReflectedMachine } from 'decoraft/internal/service/client';
import { getErrorMessageWithoutCode } from 'decoraft/internal/base';
import {
  checkEnteredArguments,
  CONSISTENCIES,
  createArgumentsContract,
  DEFAULT_GROUP,
  describeOperation,
  type Operation,
  type OperationKind,
  parseEnteredValue,
  isEngineIndex,
  isIndex,
  isOperatorCommand,
  takesEntityKey,
  toInternalCall,
  toJson,
} from 'decoraft/internal/protocol';
import { createInterruptSignal, Interrupted } from '../output.js';
import { UsageError } from '../command.js';
import { defineClusterCommand, type Invocation, withCluster } from './cluster-command.js';
import { callService, describeServiceChoice, readServiceChoices, type ServiceChoice } from './services.js';

const COMMAND_BY_KIND = { qry: 'get', cmd: 'call', sub: 'machine watch' } as const;

export const getCommand = defineClusterCommand({
  description: 'Runs a query and prints its result.',
  define: (command) =>
    addCallArguments(command, 'query').addOption(
      new Option('--consistency <level>', '`local` also works without a leader.')
        .choices(CONSISTENCIES)
        .default('linearizable'),
    ),
  run(invocation) {
    const { options, timeoutMs } = invocation;
    const consistency = options['consistency'] as Consistency;
    return withCall('qry', invocation, async (cluster, call) => {
      printValue(invocation, await cluster.query(call, { consistency, timeoutMs }));
    });
  },
});

export const callCommand = defineClusterCommand({
  description:
    'Runs a command, or a method of a service, once and prints its result. A service runs on the first address that ' +
    'responds. Its streams and events print each item, until their end or Ctrl+C.',
  define: (command) =>
    addCallArguments(command, 'command').option(
      '--internal',
      'Call or list internal commands. Needs the role decoraft:admin, and the node logs your ID.',
    ),
  run: (invocation) =>
    withCall('cmd', invocation, async (cluster, call) => {
      const sent = invocation.options['internal'] ? toInternalCall(call) : call;
      printResult(invocation, await cluster.command(sent, { timeoutMs: invocation.timeoutMs }));
    }),
});

export const watchCommand = defineClusterCommand({
  description: 'Prints events until Ctrl+C, without gaps across leader changes.',
  define: (command) => addCallArguments(command, 'event'),
  run: (invocation) =>
    withCall('sub', invocation, async (cluster, call) => {
      const { terminal, timeoutMs } = invocation;
      const signal = createInterruptSignal(terminal);
      const events = cluster.subscribe(call, { signal, timeoutMs });
      try {
        await events.ready;
        terminal.printError(`Watching ${call.machine}.${call.name}. Stop with Ctrl+C.`);
        for await (const value of events) printValue(invocation, value);
      } catch (thrown) {
        if (!(signal.reason instanceof Interrupted)) throw thrown;
      }
    }),
});

function addCallArguments(command: Command, noun: string): Command {
  return command
    .argument(
      `[machine.${noun}]`,
      'Without a name, or with only that of a machine, lists the choices with their types.',
    )
    .argument(
      '[arguments...]',
      'Strings need no quotes; put `--` before one that starts with a dash. Other arguments are JSON: a Date as ' +
        'ISO text, bytes as Base64, a Set as an array, a Map as an array of pairs, undefined as null, and a ' +
        'bigint as digits, quoted within JSON.',
    );
}

function printValue({ report }: Invocation, value: unknown): void {
  report(value, [formatValue(value)]);
}

function printResult({ report }: Invocation, result: unknown): void {
  report(result, [result === undefined ? 'Done.' : formatValue(result)]);
}

export function formatValue(value: unknown): string {
  return typeof value === 'string' || value === undefined ? String(value) : toJson(value, 2);
}

/** An operation of a machine, under its name on the command line. */
export interface Choice {
  readonly name: string;
  readonly machine: Pick<ReflectedMachine, 'group' | 'name' | 'types'>;
  readonly operation: Operation;
}

/**
 * Connects, and passes the checked call of a machine to `work`. Lists the choices instead if no operation is named.
 * In place of a command, it also calls a service.
 */
function withCall(
  kind: OperationKind,
  invocation: Invocation,
  work: (cluster: Cluster, call: MachineCall) => Promise<void>,
): Promise<void> {
  const [name, ...texts] = invocation.positionals;
  return withCluster(invocation, async (cluster) => {
    const choices = await readChoices(cluster, invocation);
    const isOfMachine = choices.some((each) => each.name === name);
    const mayBeService = !isOfMachine && invocation.group === undefined && !invocation.options['internal'];
    const services = mayBeService ? await readServiceChoices(cluster, invocation) : [];
    const method = services.find((each) => each.name === name);
    if (method && kind !== 'cmd')
      throw new UsageError(`${name} belongs to a service; run \`decoraft call ${name}\``);
    if (method) return callService(method, invocation, (value) => printResult(invocation, value));
    const callable = kind === 'cmd' ? services : [];
    const listed = choices.filter(({ machine }) => machine.name === (name ?? machine.name));
    const listedMethods = callable.filter(({ service }) => service.name === (name ?? service.name));
    if (name === undefined || (listed.length + listedMethods.length > 0 && texts.length === 0))
      return printChoices(invocation, kind, listed, listedMethods);
    const choice = selectChoice(choices, kind, name, callable);
    const { machine, operation } = choice;
    // The types are those of the node's build, while the group may still run another release.
    const contract = createArgumentsContract(operation, machine.types);
    await work(cluster.group(machine.group), { ...toCall(choice, texts), contract });
  });
}

export async function readChoices(
  cluster: Cluster,
  { group, options, timeoutMs }: Invocation,
): Promise<readonly Choice[]> {
  const reflection = new ReflectionClient(cluster, REFLECTION_SERVICE, { timeoutMs });
  const names = (await reflection.list()).filter(({ kind }) => kind === 'machine').map(({ name }) => name);
  const described = await Promise.all(Array.from(new Set(names), (name) => reflection.describe(name)));
  const machines = described.flat().filter((found) => found.kind === 'machine');
  const selected = machines.filter((machine) => machine.group === (group ?? machine.group));
  if (group !== undefined && selected.length === 0) {
    const groups = [...new Set(machines.map((machine) => machine.group))].join(', ');
    throw new UsageError(`the node hosts no machine in group ${group}; choose one of ${groups}`);
  }
  return selected.flatMap((machine) =>
    machine.operations
      .filter((operation) =>
        options['internal']
          ? isOperatorCommand(machine.name, operation)
          : !operation.internal && !isEngineIndex(operation),
      )
      .map((operation) => ({ name: `${machine.name}.${operation.name}`, machine, operation })),
  );
}

function printChoices(
  { report }: Invocation,
  kind: OperationKind,
  choices: readonly Choice[],
  methods: readonly ServiceChoice[],
): void {
  const fitting = choices.filter(({ operation }) => operation.kind === kind);
  const lines = [...fitting.map(describeChoice), ...methods.map(describeServiceChoice)];
  report(
    [
      ...fitting.map(({ machine, name, operation }) => ({
        name,
        group: machine.group,
        signature: describeOperation(operation),
      })),
      ...methods.map(({ method, name }) => ({ name, signature: describeOperation(method) })),
    ],
    lines.length === 0 ? [`There is nothing to ${COMMAND_BY_KIND[kind]}.`] : lines,
  );
}

function describeChoice({ machine: { group, name }, operation }: Choice): string {
  return `${name}.${describeOperation(operation)}${group === DEFAULT_GROUP ? '' : `  (--group ${group})`}`;
}

export function selectChoice(
  choices: readonly Choice[],
  kind: OperationKind,
  name: string,
  methods: readonly ServiceChoice[] = [],
): Choice {
  const named = choices.filter((choice) => choice.name === name);
  const [choice] = named;
  if (!choice) {
    const fitting = choices.filter(({ operation }) => operation.kind === kind);
    const all = [...fitting.map(describeChoice), ...methods.map(describeServiceChoice)];
    const near = all.filter((line) => line.startsWith(`${name.replace(/\.[^.]*$/, '')}.`));
    const lines = (near.length > 0 ? near : all).map((line) => `\n  ${line}`);
    const kinds = methods.length > 0 ? `@${kind} or @rpc` : `@${kind}`;
    const next =
      lines.length > 0
        ? `choose one of:${lines.join('')}`
        : 'check the addresses, and list the services with `decoraft call`';
    throw new UsageError(`there is no ${kinds} ${name}; ${next}`);
  }
  if (named.length > 1) {
    const groups = named.map(({ machine }) => machine.group).join(', ');
    throw new UsageError(`${name} exists in the groups ${groups}; choose one with --group`);
  }
  const actual = choice.operation.kind;
  if (actual === kind) return choice;
  throw new UsageError(`${name} is a @${actual}; run \`decoraft ${COMMAND_BY_KIND[actual]} ${name}\``);
}

export function toCall(choice: Choice, texts: readonly string[]): MachineCall {
  const { machine, name, operation } = choice;
  const args = texts.map((text, at) => {
    const parameter = operation.parameters[at] ?? operation.rest;
    return parameter ? parseEnteredValue(text, parameter.schema, machine.types) : text;
  });
  try {
    checkEnteredArguments(operation, machine.types, args, name);
  } catch (cause) {
    throw new UsageError(`${getErrorMessageWithoutCode(cause)}\n  ${describeChoice(choice)}`, { cause });
  }
  const key = takesEntityKey(operation) ? (args[0] as string) : undefined;
  return {
    machine: machine.name,
    operation: operation.id,
    name: operation.name,
    args,
    key,
    isIndex: isIndex(operation),
  };
}
