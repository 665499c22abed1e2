/** A machine, a service and their clients with the given types, which record the arguments that arrive. */
import { cmd, event, qry, rpc, RpcService, StateMachine, sub } from 'decoraft';
import type { Cluster, ClusterNode, LiveQuery, Unsubscribe } from 'decoraft/client';
import { MachineClient, ServiceClient } from 'decoraft/generated/client';
import { defineOperations, defineService } from 'decoraft/generated/server';
import { copyData, stableHash } from 'decoraft/internal/base';

export interface Types {
  /** Written like the elements of a tuple: `string`, `number?` or `...number[]`. */
  readonly parameters: readonly string[];
  /** By default `undefined`. */
  readonly result?: string;
}

const MACHINE_KINDS = ['command', 'query', 'live query', 'event'] as const;
/** The kinds with "items" send the list of arguments as the only item of their stream. */
const SERVICE_KINDS = ['unary', 'received stream', 'sent stream', 'sent items', 'exchanged items'] as const;
export const KINDS = [...MACHINE_KINDS, ...SERVICE_KINDS] as const;
export type Kind = (typeof KINDS)[number];

type Args = readonly unknown[];

export interface Build {
  /** The name of the machine and of the service. */
  readonly name: string;
  readonly Machine: new () => StateMachine;
  readonly service: RpcService;
  readonly serviceTable: string;
  /** The result of each method, and the value of the event. */
  readonly result: unknown;
  /**
   * Calls `node` with the client of this build, and returns its first result.
   *
   * @param original Equal to `args`, for the work that begins later: an item of a stream, or the key of an event.
   */
  call(connection: Cluster, node: Build, kind: Kind, args: Args, original?: Args): Promise<unknown>;
  callService(
    target: Cluster | ClusterNode,
    name: string,
    kind: Kind,
    args: Args,
    items: AsyncIterable<unknown>,
  ): Promise<unknown>;
  listen(connection: Cluster, args: Args, listener: () => unknown): Promise<Unsubscribe>;
  /** Returns what the methods have seen since the last time. */
  takeRuns(): { readonly hasStarted: boolean; readonly received: readonly Args[] };
}

export async function* toStream(...items: readonly unknown[]): AsyncGenerator {
  yield* items;
}

async function readFirst(values: AsyncIterable<unknown>): Promise<unknown> {
  for await (const value of values) return value;
  throw new Error('the stream is empty');
}

function formatParameter(type: string, at: number): string {
  if (type.startsWith('...')) return `...rest: ${type.slice(3)}`;
  return type.endsWith('?') ? `value${at}?: ${type.slice(0, -1)}` : `value${at}: ${type}`;
}

export function createBuild(name: string, types: Types, result?: unknown): Build {
  const { parameters, result: resultType = 'undefined' } = types;
  const list = parameters.map(formatParameter).join(', ');
  const items = `items: AsyncIterable<[${parameters.join(', ')}]>`;
  const machineTable = `machine Recorder
cmd write(${list}): ${resultType}
qry read(${list}): ${resultType}
sub onNotified(${list}): ${resultType}
cmd notify(key: unknown[]): undefined
`;
  const serviceTable = `service Recorder
rpc unary(${list}): ${resultType}
rpc download(${list}): AsyncIterable<${resultType}>
rpc upload(items: AsyncIterable<string>, ${list}): ${resultType}
rpc gather(${items}): ${resultType}
rpc exchange(${items}): AsyncIterable<${resultType}>
`;
  let hasStarted = false;
  const received: Args[] = [];
  const record = (args: Args): unknown => {
    hasStarted = true;
    received.push(copyData(args));
    return result;
  };

  class Machine extends StateMachine {
    @sub onNotified = event<(...key: Args) => unknown>();
    @cmd write(...args: Args): unknown {
      return record(args);
    }
    @qry read(...args: Args): unknown {
      return record(args);
    }
    /** A subscription only receives the event if its parameters have arrived unchanged. */
    @cmd notify(key: Args): void {
      this.onNotified(...key).notify(record(key));
    }
  }

  // `defineRelease` takes the name of a class as the ID of its code.
  Object.defineProperty(Machine, 'name', { value: `Machine${stableHash(machineTable)}` });

  class Service extends RpcService {
    @rpc unary(...args: Args): unknown {
      return record(args);
    }
    @rpc async *download(...args: Args): AsyncGenerator {
      yield record(args);
    }
    @rpc async upload(texts: AsyncIterable<string>, ...args: Args): Promise<unknown> {
      const all = await Array.fromAsync(texts);
      if (all.join() !== 'a,b') throw new Error(`the stream has arrived as ${all.join()}`);
      return record(args);
    }
    @rpc async gather(lists: AsyncIterable<Args>): Promise<unknown> {
      hasStarted = true;
      for await (const args of lists) record(args);
      return result;
    }
    @rpc async *exchange(lists: AsyncIterable<Args>): AsyncGenerator {
      yield await this.gather(lists);
    }
  }

  class OwnMachineClient extends MachineClient {
    protected static override readonly table = machineTable;

    listen(args: Args, listener: () => unknown): Promise<Unsubscribe> {
      return this.subscribe('onNotified', args, listener) as Promise<Unsubscribe>;
    }

    async run(kind: Kind, args: Args, original: Args): Promise<unknown> {
      if (kind === 'command') return this.command('write', args);
      if (kind === 'query') return this.query('read', args);
      if (kind === 'live query') {
        const live = this.liveQueries<{ read(...args: Args): LiveQuery<unknown> }>({ read: 'session' });
        return readFirst(live.read(...args));
      }
      await using events = this.subscribe('onNotified', args);
      await events.ready;
      await this.command('notify', [original]);
      return await readFirst(events);
    }
  }

  class OwnServiceClient extends ServiceClient {
    protected static override readonly table = serviceTable;

    run(kind: Kind, args: Args, source: AsyncIterable<unknown>): Promise<unknown> {
      if (kind === 'unary') return this.unary('unary', args);
      if (kind === 'sent stream') return this.clientStream('upload', args, toStream('a', 'b'));
      if (kind === 'sent items') return this.clientStream('gather', [], source);
      const values =
        kind === 'received stream'
          ? this.serverStream('download', args)
          : this.bidirectionalStream('exchange', [], source);
      // The loop starts in a later turn than the call.
      return Promise.resolve(values).then(readFirst);
    }
  }

  const callService: Build['callService'] = (target, service, kind, args, source) =>
    new OwnServiceClient(target, service).run(kind, args, source);
  return {
    name,
    Machine: defineOperations(Machine, machineTable),
    service: new (defineService(Service, serviceTable))(),
    serviceTable,
    result,
    callService,
    listen: (connection, args, listener) => new OwnMachineClient(connection, name).listen(args, listener),
    call: (connection, node, kind, args, original = args) =>
      MACHINE_KINDS.some((each) => each === kind)
        ? new OwnMachineClient(connection, node.name).run(kind, args, original)
        : callService(connection, node.name, kind, args, toStream(original)),
    takeRuns() {
      const runs = { hasStarted, received: received.splice(0) };
      hasStarted = false;
      return runs;
    },
  };
}
