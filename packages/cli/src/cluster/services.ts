/** `decoraft call` for the methods and events of services. */
import { type Cluster, type ClusterNode, REFLECTION_SERVICE, ReflectionClient } from 'decoraft/client';
import { getErrorMessageWithoutCode } from 'decoraft/internal/base';
import type { ServiceCalls } from 'decoraft/internal/client';
import {
  checkEnteredArguments,
  describeOperation,
  parseEnteredValue,
  type ServiceMethod,
} from 'decoraft/internal/protocol';
import { isBuiltInService } from 'decoraft/internal/rpc';
import type { ReflectedMethod, ReflectedService } from 'decoraft/internal/service/client';
import { UsageError } from '../command.js';
import { createInterruptSignal, Interrupted } from '../output.js';
import type { Invocation } from './cluster-command.js';

/** A method of a service, under its name on the command line. */
export interface ServiceChoice {
  readonly name: string;
  readonly node: ClusterNode;
  readonly service: ReflectedService;
  readonly method: ServiceMethod;
}

/** A service without a generated table takes any arguments. */
const UNTYPED = {
  parameters: [],
  rest: { name: 'args', schema: { kind: 'unknown' }, optional: false },
  result: { kind: 'unknown' },
} as const;

/** Lists the methods of the first given server that responds, because each has its own instances. */
export async function readServiceChoices(
  cluster: Cluster,
  { addresses, positionals: [name = ''], timeoutMs }: Invocation,
): Promise<readonly ServiceChoice[]> {
  const attempts = addresses.map(async (address) => {
    const node = cluster.node(address);
    const reflection = new ReflectionClient(node, REFLECTION_SERVICE, { timeoutMs });
    return { node, reflection, names: await reflection.list() };
  });
  for (const attempt of attempts) attempt.catch(() => undefined);
  const { names, node, reflection } = await attempts.reduce((first, next) => first.catch(() => next));
  // Decoraft's own services would hide those of the user in a list.
  const isWanted = (service: string): boolean =>
    !isBuiltInService(service) || `${name}.`.startsWith(`${service}.`);
  const wanted = names.filter((each) => each.kind === 'service' && isWanted(each.name));
  const described = await Promise.all(wanted.map((each) => reflection.describe(each.name)));
  return described
    .flat()
    .filter((found) => found.kind === 'service')
    .flatMap((service) =>
      service.methods
        .flatMap(toServiceMethod)
        .map((method) => ({ name: `${service.name}.${method.name}`, node, service, method })),
    );
}

/** Leaves out the methods that a command line cannot call: it has no stream to send. */
function toServiceMethod({ id, kind, name, signature }: ReflectedMethod): ServiceMethod[] {
  if (kind !== 'unary' && kind !== 'stream') return [];
  return [{ id, name, kind: signature?.isEvent ? 'sub' : kind, ...(signature ?? UNTYPED) }];
}

export function describeServiceChoice({ method, service }: ServiceChoice): string {
  return `${service.name}.${describeOperation(method)}${method.kind === 'sub' ? '  (an event)' : ''}`;
}

/** Passes the result to `print`, or each item of a stream or event until its end or Ctrl+C. */
export async function callService(
  choice: ServiceChoice,
  { positionals: [, ...texts], terminal, timeoutMs }: Invocation,
  print: (value: unknown) => void,
): Promise<void> {
  const { method, name, node, service } = choice;
  const args = texts.map((text, at) => {
    const parameter = method.parameters[at] ?? method.rest;
    return parameter ? parseEnteredValue(text, parameter.schema, service.types) : text;
  });
  try {
    checkEnteredArguments(method, service.types, args, name);
  } catch (cause) {
    throw new UsageError(`${getErrorMessageWithoutCode(cause)}\n  ${describeServiceChoice(choice)}`, {
      cause,
    });
  }
  const call = {
    service: { name: service.name, id: service.id },
    method: method.id,
    name: method.name,
    args,
  };
  const services = node.services as ServiceCalls;
  if (method.kind === 'unary') return print(await services.call(call, { timeoutMs }));
  const signal = createInterruptSignal(terminal);
  try {
    const events = method.kind === 'sub' ? services.subscribe(call, { signal, timeoutMs }) : undefined;
    await events?.ready.then(() => terminal.printError(`Watching ${name}. Stop with Ctrl+C.`));
    for await (const value of events ?? services.stream(call, { signal })) print(value);
  } catch (thrown) {
    if (!(signal.reason instanceof Interrupted)) throw thrown;
  }
}
