import { bytesToKey, DecoraftError } from '../base/index.js';
import {
  checkNamedSelection,
  CONFIGURATION_NAME,
  CONSUME_NAMED,
  CREATE_NAMED,
  DELETE_NAMED,
  describeDifference,
  type EventContracts,
  findArgumentDifferences,
  findResultDifferences,
  formatPosition,
  getShownPosition,
  type NamedSelection,
  type NamedSubscriptionRecord,
  type Operation,
  type OperationId,
  operationId,
  parseCanonicalKey,
  SKIP_NAMED,
  type StoredEvent,
  SUBSCRIPTIONS_NAME,
  type WhenFull,
} from '../protocol/index.js';
import { decodeValue } from '../rpc/index.js';
import type { Cluster } from './cluster.js';
import type { MachineCall } from './connection/group-call.js';
import type { CallOptions } from './connection/options.js';
import {
  checkConsumeOptions,
  type ConsumeEventsOptions,
  Consumer,
  type EventBatchContext,
  type PreparedConsumer,
} from './consumer.js';
import { EntityClients } from './entity-clients.js';
import type { QueuedEvent, Subscription } from './events/subscription.js';
import { describeCall, MachineClient } from './machine-client.js';

type ClientOf<Source> = Source extends EntityClients<infer Client> ? Client : Source;

/** Reads the first of the two overloads that a generated client has for an event. */
type EventParts<Method> = Method extends {
  (...parameters: infer Parameters): Subscription<infer Value>;
  (...parameters: never): unknown;
}
  ? { readonly parameters: Parameters; readonly value: Value }
  : never;

/** The names of the `@sub` events of a generated client, or of its entities. */
export type EventNames<Source> = {
  [Name in keyof ClientOf<Source>]: [EventParts<ClientOf<Source>[Name]>] extends [never] ? never : Name;
}[keyof ClientOf<Source>] &
  string;

/** An event of a named subscription. Its `name` decides the types of `parameters` and `value`. */
export type NamedEvent<Source, Name extends EventNames<Source>> = {
  [Each in Name]: EventParts<ClientOf<Source>[Each]> & {
    readonly name: Each;
    /** The key of the entity. */
    readonly key: Source extends EntityClients<object> ? string : undefined;
    /**
     * Identifies the event within its group, in every delivery and every subscription. Later events have
     * greater positions, compared as texts: `0000000000000042-0000000003` is the fourth event of entry 42.
     */
    readonly position: string;
    /** The log time of its command, in milliseconds since 1970. */
    readonly timeMs: number;
    /** The version of the machine that notified it. An event keeps the type that it had in that version. */
    readonly version: number;
  };
}[Name];

/** The definition of a {@link NamedSubscription}. */
export interface NamedSubscriptionOptions<Name extends string = string> {
  /** Unique within the group: 1 to 128 letters, digits and the characters `.`, `-` and `_`. */
  readonly name: string;
  /** The `@sub` events, with any parameters. Fixed once the subscription exists. */
  readonly events: readonly Name[];
  readonly whenFull: WhenFull;
}

/**
 * A subscription that outlives sessions: the group keeps its events until a consumer has handled them. Needs the
 * secret, or the role `decoraft:backend` and the permission for each event.
 *
 * @example
 * ```ts
 * const posts = new NamedSubscription(rooms, { name: 'search', events: ['onPosted'], whenFull: 'refuse' });
 * await posts.consume(async (events) => index.add(events));
 * ```
 */
export class NamedSubscription<
  Source extends MachineClient | EntityClients<MachineClient>,
  Name extends EventNames<Source>,
> {
  readonly name: string;
  readonly #cluster: Cluster;
  readonly #selection: NamedSelection;
  readonly #whenFull: WhenFull;
  readonly #hasKeys: boolean;
  readonly #events: ReadonlyMap<number, MachineCall>;

  /**
   * Sends nothing.
   *
   * @param source A generated client, or the result of its static method `entities`.
   * @throws DecoraftError `InvalidArgument`
   */
  constructor(source: Source, { events, name, whenFull }: NamedSubscriptionOptions<Name>) {
    const refuse = (problem: string) =>
      new DecoraftError('InvalidArgument', `subscription ${name}: ${problem}`);
    const client: unknown = source instanceof EntityClients ? source.all : source;
    if (!(client instanceof MachineClient)) throw refuse('pass a generated client, or its entities(…)');
    if (!['refuse', 'end'].includes(whenFull))
      throw refuse(`whenFull must be 'refuse' or 'end', got ${whenFull}`);
    if (!Array.isArray(events) || events.length === 0) throw refuse('events must list at least one @sub');
    const described = events.map((event: string) => {
      const found =
        typeof Reflect.get(client, event) === 'function' ? describeCall(client, event) : undefined;
      if (found?.call.contract?.operation.kind === 'sub') return found;
      throw refuse(`${event} is not a @sub of ${client.constructor.name}`);
    });
    const { call, cluster, options } = described[0]!;
    if (options.actAs) throw refuse('it has the events of all users; pass a client without actAs');
    if (call.args.length > 0)
      throw refuse('it covers all entities; pass the result of entities(…), without get(…)');
    this.name = name;
    this.#cluster = cluster;
    this.#whenFull = whenFull;
    this.#hasKeys = client !== source;
    this.#events = new Map(described.map((event) => [event.call.operation, event.call]));
    const ids = [...this.#events.keys()].toSorted((left, right) => left - right) as OperationId[];
    this.#selection = [name, call.machine, ids];
    checkNamedSelection(this.#selection);
  }

  /**
   * Makes the group keep the events of all later commands. If the subscription exists, only sets `whenFull`.
   *
   * @throws DecoraftError `InvalidArgument` if the name has other events; `SubscriptionOverflow` if it has lost
   *   events; `SchemaMismatch` if the events do not fit this client;
   *   `Overloaded` if the group has 64 others, or if one of them holds more than its new share of the
   *   limits; `PermissionDenied`; the errors of commands.
   */
  async create(options?: CallOptions): Promise<void> {
    await this.#create(options);
    if (this.#hasKeys) await this.#cluster.root.awaitSettings(options);
  }

  /**
   * Creates the subscription if necessary, and passes its events to `handler`: in order, one batch at a time,
   * and at least once. A batch is acknowledged when the handler has succeeded, and repeated for as long as it
   * throws: after five attempts, event by event.
   *
   * Only one consumer is active; the others stand by, and take over when it stops or its session ends.
   * Outlasts outages and expired sessions.
   *
   * @returns Resolves when the consumer has stopped: by `signal`, by `cluster.drain()`, by SIGTERM, or with
   *   its connection.
   * @throws DecoraftError `NotFound` if the subscription is deleted; the permanent errors of {@link create}, at
   *   any time.
   */
  async consume(
    handler: (events: readonly NamedEvent<Source, Name>[], context: EventBatchContext) => unknown,
    options: ConsumeEventsOptions = {},
  ): Promise<void> {
    const what = `subscription ${this.name}`;
    checkConsumeOptions(what, handler, options);
    let mayCreate = true;
    const prepare = async (signal: AbortSignal): Promise<PreparedConsumer> => {
      const { indexOffset = 0, version } = await this.#create({ signal }, mayCreate);
      // A new subscription would hide that events were deleted while this consumer was away.
      mayCreate = false;
      return { call: createCall(CONSUME_NAMED, [...this.#selection, version + indexOffset]), indexOffset };
    };
    const decode = (event: QueuedEvent) => this.#decode(event);
    const consumer = new Consumer({ ...options, cluster: this.#cluster, what, prepare, decode, handler });
    await this.#cluster.workers.run(what, ({ stopping }) =>
      this.#cluster.leaveFences(() => consumer.run(stopping)),
    );
  }

  /**
   * Deletes the subscription with its events, and ends its consumers.
   *
   * @returns Whether it existed.
   * @throws DecoraftError `InvalidArgument` if the name has other events; `PermissionDenied`; the errors of
   *   commands.
   */
  delete(options?: CallOptions): Promise<boolean> {
    return this.#cluster.command(createCall(DELETE_NAMED, this.#selection), options) as Promise<boolean>;
  }

  /** The result has the version of the machine whose events fit this client. */
  async #create(options: CallOptions | undefined, isFirst = true): Promise<EventContracts> {
    const call = createCall(CREATE_NAMED, [...this.#selection, isFirst ? this.#whenFull : null]);
    const created = (await this.#cluster.command(call, options)) as EventContracts;
    const { contracts, version } = created;
    const sides = { older: 'on the node', newer: 'in the client' };
    for (const [at, id] of this.#selection[2].entries()) {
      const { contract: own, machine, name } = this.#events.get(id)!;
      // The node sends the parameters too.
      const [difference] = [
        ...findArgumentDifferences(contracts[at]!, own!, sides),
        ...findResultDifferences(contracts[at]!, own!, sides),
      ];
      if (!difference) continue;
      const message = `subscription ${this.name}: ${machine}.${name}: ${describeDifference(difference)}`;
      throw new DecoraftError('SchemaMismatch', `${message}; use a client of version ${version}`);
    }
    return created;
  }

  #decode({ position, value: read }: QueuedEvent): NamedEvent<Source, Name> {
    const stored = read() as StoredEvent;
    const [timeMs, version, id, encoded, value] = stored;
    const parameters = parseCanonicalKey(bytesToKey(encoded)) as unknown[];
    return {
      name: this.#events.get(id)!.name,
      key: this.#hasKeys ? parameters.shift() : undefined,
      parameters,
      value: decodeValue(value),
      position: formatPosition(getShownPosition(stored, position)),
      timeMs,
      version,
    } as never;
  }
}

/**
 * Returns the named subscriptions of a group with their lag, sorted by name. Needs the secret, or the role
 * `decoraft:backend`.
 */
export function listNamedSubscriptions(
  cluster: Cluster,
  options?: CallOptions,
): Promise<readonly NamedSubscriptionRecord[]> {
  const name = 'namedSubscriptions';
  const call = { machine: CONFIGURATION_NAME, operation: operationId(name), name, args: [] };
  return cluster.query(call, options) as Promise<NamedSubscriptionRecord[]>;
}

/** Like {@link NamedSubscription.delete}, whatever events the subscription has. */
export function deleteNamedSubscription(
  cluster: Cluster,
  name: string,
  options?: CallOptions,
): Promise<boolean> {
  return callByName(cluster, DELETE_NAMED, [name], options);
}

/**
 * Drops the oldest event of a subscription for good, so that its consumer continues. The leader and the consumers
 * log it. Needs the secret, or the role `decoraft:admin`. Safe to repeat.
 *
 * @param position From `ConfigurationClient.oldestEvent`.
 * @returns False, without a change, unless the oldest event has this position.
 * @throws DecoraftError `PermissionDenied`; the errors of commands.
 */
export function skipNamedEvent(
  cluster: Cluster,
  name: string,
  position: string,
  options?: CallOptions,
): Promise<boolean> {
  return callByName(cluster, SKIP_NAMED, [name, position], options);
}

async function callByName(
  cluster: Cluster,
  operation: Operation,
  [name, ...more]: readonly string[],
  options: CallOptions | undefined,
): Promise<boolean> {
  const found = (await listNamedSubscriptions(cluster, options)).find((record) => record.name === name);
  if (!found) return false;
  const call = createCall(operation, [name, found.machine, found.events.map(({ id }) => id), ...more]);
  return (await cluster.command(call, options)) as boolean;
}

function createCall({ id, name }: Operation, args: readonly unknown[]): MachineCall {
  return { machine: SUBSCRIPTIONS_NAME, operation: id, name, args };
}
