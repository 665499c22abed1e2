import { assertSameCopy, DecoraftError, is, markCopy, parseOptions } from '../base/index.js';
import { type ErrorTypes, parseTable, type ServiceTable } from '../protocol/index.js';
import type { CallContext, Method, Service } from '../rpc/index.js';
import {
  type EventOptions,
  getEventOptions,
  getMemberTags,
  isEvent,
  type InputOptions,
  memberDecorator,
  type MemberTag,
  type MethodTag,
  type OptionalCallDecorator,
  type RoleOptions,
} from '../state-machine/index.js';
import { createMethods, getCurrentCall } from './methods.js';

type ServiceClass = abstract new (...args: never[]) => RpcService;

const EVENT_OPTIONS = is.options<EventOptions<never>>({ admit: is.callback });

const tables = new WeakMap<object, ServiceTable>();
const errorTypes = new WeakMap<object, ErrorTypes | undefined>();

/**
 * Registers the generated table of a service class. Called by generated `operations.ts` files, not by users.
 *
 * @param table The table, or its generated text.
 * @param errors The errors that the methods declare with `@throws`.
 * @returns The class.
 * @throws DecoraftError `InvalidArgument` if an earlier version of Decoraft has generated the caller.
 */
export function defineService<Class extends ServiceClass>(
  service: Class,
  table: ServiceTable | string,
  errors?: ErrorTypes,
): Class {
  assertSameCopy(service.prototype, `the base class of ${service.name}`);
  if (errors && !errors.methods) {
    const problem = `the generated files of ${service.name} lack the types of its errors`;
    throw new DecoraftError('InvalidArgument', `${problem}; run \`decoraft generate\``);
  }
  errorTypes.set(service, errors);
  tables.set(service, typeof table === 'string' ? (parseTable(table) as ServiceTable) : table);
  return service;
}

/** @throws DecoraftError `InvalidArgument` that names the missing import. */
function getServiceTable(service: RpcService): ServiceTable {
  const table = tables.get(service.constructor);
  if (table) return table;
  const { name } = service.constructor;
  throw new DecoraftError(
    'InvalidArgument',
    `${name} has no table of methods; run \`decoraft generate\` and import the class from the generated file: ` +
      `import { ${name} } from './generated/operations.js'`,
  );
}

/**
 * Checks a service at registration, for mistakes that neither the compiler nor the generator can find.
 *
 * @returns The generated table.
 * @throws DecoraftError `InvalidArgument`
 */
function validateService(service: RpcService): ServiceTable {
  const className = service.constructor.name;
  const tags = getMemberTags(service).flat();
  for (const tag of tags) checkMember(className, tag, service);
  const table = getServiceTable(service);
  assertTableUpToDate(className, new Set(tags.map(({ member }) => member)), table);
  return table;
}

function checkMember(className: string, tag: MemberTag, service: RpcService): void {
  const { kind, member } = tag;
  const value: unknown = Reflect.get(service, member);
  if (kind === 'sub') return checkEvent(className, tag, value);
  if (kind !== 'rpc') {
    throw createMistake(
      className,
      member,
      `is decorated with @${kind}, which is for machines; use @rpc in services`,
    );
  }
  if (typeof value !== 'function') {
    throw createMistake(className, member, 'is decorated with @rpc but is not a method');
  }
  if (value.constructor.name === 'GeneratorFunction') {
    throw createMistake(className, member, 'is a synchronous generator; use `async *` for a stream');
  }
}

function checkEvent(className: string, tag: MemberTag, value: unknown): void {
  if (!isEvent(value))
    throw createMistake(
      className,
      tag.member,
      'is decorated with @sub but is not an event; assign event<…>()',
    );
  const option = ['access', 'input', 'internal'].find((name) => name in tag);
  if (option) {
    const problem = `has the option ${option}, but the @sub of a service only takes roles and was`;
    throw createMistake(className, tag.member, `${problem}; to check its parameters, pass admit to event()`);
  }
  parseOptions(`${className}.${tag.member}`, EVENT_OPTIONS, getEventOptions(value) ?? {});
}

function assertTableUpToDate(className: string, decorated: ReadonlySet<string>, table: ServiceTable): void {
  const generated = new Set(table.methods.map(({ name }) => name));
  for (const member of decorated) {
    if (generated.has(member)) continue;
    const message = 'is decorated but missing in the generated table; run `decoraft generate`';
    throw createMistake(className, member, message);
  }
  for (const name of generated) {
    if (decorated.has(name)) continue;
    throw createMistake(
      className,
      name,
      'is in the generated table but not decorated; run `decoraft generate`',
    );
  }
}

function createMistake(className: string, member: string, what: string): DecoraftError {
  return new DecoraftError('InvalidArgument', `${className}.${member} ${what}`);
}

/**
 * Base class of services. Clients call the methods decorated with `@rpc` on any node, and subscribe to the events
 * decorated with `@sub`. Fields are local to each node and process: put data that all nodes must agree on into a machine.
 *
 * With `static readonly service`, the generator adds the class to `services` and to the `AppClient` under that name.
 *
 * @example
 * ```ts
 * export class Greeter extends RpcService {
 *   static readonly service = 'greeter';
 *
 *   @rpc greet(name: string): string { return `hello ${name}`; }
 *   @rpc async *count(to: number): AsyncGenerator<number> { for (let n = 1; n <= to; n++) yield n; }
 *   @rpc async sum(values: AsyncIterable<number>): Promise<number> { … }
 * }
 * ```
 */
export abstract class RpcService implements Service {
  static {
    markCopy(this.prototype);
  }

  /** The roles of all methods that declare none, including inherited ones: see `RoleOptions.roles`. */
  static readonly roles: readonly string[] | undefined = undefined;

  /**
   * Read by a server at registration. A service may be registered on several servers and under several names.
   *
   * @throws DecoraftError `InvalidArgument` for an invalid class, and if its generated table was not
   *   imported.
   */
  get methods(): readonly Method[] {
    return createMethods(this, validateService(this), errorTypes.get(this.constructor));
  }

  /**
   * Override with `true` if no handler reads {@link context} or a context variable. The server then sets
   * none, which makes short calls faster.
   */
  get ignoresContext(): boolean {
    return false;
  }

  /**
   * The current call: principal, metadata, the signal that aborts when the call is cancelled, the remaining
   * time and the connection. Stays available in everything that the handler awaits.
   *
   * @throws DecoraftError `InvalidArgument` outside a call, and if {@link ignoresContext} is true.
   */
  protected get context(): CallContext {
    return getCurrentCall(this);
  }
}

/** Options of `@rpc`. */
export interface RpcOptions extends RoleOptions, InputOptions {
  /**
   * The method's first name, if it was renamed. Older clients, its old URL and the runs of older workflows still
   * reach it. Must be a literal.
   */
  readonly was?: string;
}

/**
 * Marks a method that clients can call. It runs once per call, on the node that receives the call. It may be
 * asynchronous, read clocks and files, and call other systems.
 *
 * The return value, or the value of a returned promise, is the caller's result. A returned `AsyncIterable` is
 * a stream: the next item is requested when the caller has room for it. At most one parameter may be an
 * `AsyncIterable`: a stream sent by the caller. An error declared with `@throws {Taken}` arrives as
 * `CommandRejected`, with its code, message and data in `data`, like an error of a machine. A `DecoraftError`
 * arrives unchanged, unless it would tell the caller to repeat the call, as `Overloaded` does: the method has run,
 * so the caller receives `Indeterminate`. All other errors are logged, and the caller receives `Internal`.
 *
 * Results and the items of streams lose the properties that their type does not declare.
 *
 * @example
 * ```ts
 * @rpc greet(name: string): string { return `hello ${name}`; }
 * ```
 */
export const rpc: OptionalCallDecorator<MethodTag, RpcOptions> = memberDecorator<MethodTag, RpcOptions>(
  'rpc',
);
