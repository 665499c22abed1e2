import { DecoraftError } from '../../base/index.js';
import { machineId, type ServiceTable } from '../../protocol/index.js';
import type { MethodDescription, ServiceDescription } from '../../rpc/server/index.js';
import { getHostedOperations, type StateMachine } from '../../state-machine/index.js';
import { rpc, RpcService } from '../index.js';
import type { ProcedureDescription } from '../methods.js';
import type {
  Reflected,
  ReflectedMachine,
  ReflectedMethod,
  ReflectedName,
  ReflectedService,
} from './records.js';

/** A machine and the group that hosts it. */
export interface HostedMachine {
  readonly name: string;
  readonly group: string;
  readonly machine: StateMachine;
}

export interface ReflectionOptions {
  /** Returns the services that are currently registered. */
  readonly services: () => readonly ServiceDescription[];
  /** Returns the hosted machines. None by default. */
  readonly machines?: () => readonly HostedMachine[];
}

/** Describes the services and machines of a server, for tools without generated code. */
export class Reflection extends RpcService {
  static override readonly roles = ['decoraft:admin'];

  readonly #options: ReflectionOptions;

  constructor(options: ReflectionOptions) {
    super();
    this.#options = options;
  }

  override get ignoresContext(): boolean {
    return true;
  }

  /** Lists all services and machines of this server, in the order of registration. */
  @rpc list(): readonly ReflectedName[] {
    return this.#all().map((reflected) =>
      reflected.kind === 'service'
        ? { ...toName(reflected), members: reflected.methods.map(({ name }) => name) }
        : {
            ...toName(reflected),
            group: reflected.group,
            members: reflected.operations.map(({ name }) => name),
          },
    );
  }

  /**
   * Describes everything registered under a name: a service, machines of several groups, or both.
   *
   * @throws DecoraftError `NotFound` if the name is unknown.
   */
  @rpc describe(name: string): readonly Reflected[] {
    const found = this.#all().filter((reflected) => reflected.name === name);
    if (found.length > 0) return found;
    throw new DecoraftError('NotFound', `no service or machine is registered as ${JSON.stringify(name)}`);
  }

  #all(): readonly Reflected[] {
    const { machines, services } = this.#options;
    return [...services().map(reflectService), ...(machines?.() ?? []).map(reflectMachine)];
  }
}

function toName({ id, kind, name }: Reflected): Pick<ReflectedName, 'id' | 'kind' | 'name'> {
  return { kind, name, id };
}

/** Returns the generated table of a registered service, if it has one. */
export function findServiceTable({ methods }: ServiceDescription): ServiceTable | undefined {
  return methods.flatMap((method) => findProcedure(method)?.table ?? [])[0];
}

function reflectService(service: ServiceDescription): ReflectedService {
  const { id, methods, name } = service;
  const table = findServiceTable(service);
  return {
    kind: 'service',
    name,
    id,
    ...(table ? { className: table.service } : {}),
    methods: methods.map(reflectMethod),
    types: table?.types ?? {},
  };
}

function reflectMethod(description: MethodDescription): ReflectedMethod {
  const { id, kind, name } = description;
  const procedure = findProcedure(description);
  if (!procedure) return { name, id, kind };
  const { parameters, rest, result, source } = procedure.method;
  const signature = { parameters, ...(rest ? { rest } : {}), ...(source ? { source } : {}), result };
  return {
    name,
    id,
    kind,
    signature: procedure.method.kind === 'sub' ? { ...signature, isEvent: true } : signature,
  };
}

/** Returns the description added by `RpcService`. Other services may use the field for anything. */
function findProcedure({ description }: MethodDescription): ProcedureDescription | undefined {
  const isProcedure =
    typeof description === 'object' &&
    description !== null &&
    'table' in description &&
    'method' in description;
  return isProcedure ? (description as ProcedureDescription) : undefined;
}

function reflectMachine({ group, machine, name }: HostedMachine): ReflectedMachine {
  const { machine: className, operations, types } = getHostedOperations(machine);
  return { kind: 'machine', name, id: machineId(name), group, className, operations, types };
}
