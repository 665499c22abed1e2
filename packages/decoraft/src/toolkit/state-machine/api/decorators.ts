import {
  BACKEND_ROLE,
  DecoraftError,
  EVERY_USER,
  type KeyPart,
  type Principal,
  PUBLIC_ROLES,
  toRoles,
} from '../../base/index.js';
import 'reflect-metadata';
import {
  type Consistency,
  type InputSchema,
  type InputSchemas,
  type OperationKind,
  toInputSchemas,
} from '../../protocol/index.js';

export interface RoleOptions {
  /**
   * The caller needs one of these roles, or `decoraft:admin`; otherwise the call fails with `PermissionDenied`.
   * `['*']` allows every authenticated user. Defaults to the roles of the overridden member, then the static
   * `roles` of the class, then the node's `roles` and `defaultRoles`. Without any, only `decoraft:admin` may
   * call it. `ref` checks them too. Timers, messages, steps of workflows and calls within the class do not, and a
   * node without authentication checks nothing.
   */
  readonly roles?: readonly string[];
}

interface PublicOptions {
  /**
   * If true, every user may call the query or list the index, and so may visitors without a token. That holds for
   * all keys: neither the `roles` nor the `access` of the class apply. Visitors also need the node's option `visitors`.
   *
   * For a visitor, `ref` reaches only other public queries and indexes. An override that is decorated again does not
   * inherit the option. Together with `roles`, `access` or `internal`, it throws `InvalidArgument`.
   */
  readonly public?: boolean;
}

export interface InputOptions {
  /**
   * A [Standard Schema](https://standardschema.dev) for the first argument, such as one of Zod, Valibot or
   * ArkType, or an array with one for each parameter; `undefined` skips a parameter. The schema of a rest
   * parameter receives an array, that of a stream each item. An override inherits the option.
   *
   * The node that admits a call runs the schemas after it has checked roles and types. The method,
   * `authorize` and the log receive their output, which must have the type of the parameter. Replicas,
   * timers, `this.send` and calls within the class do not run them.
   *
   * Issues fail the call with `InvalidArgument` and `error.issues`. A schema that throws or returns a promise
   * fails it with `InvalidArgument` alone.
   */
  readonly input?: InputSchema | readonly (InputSchema | undefined)[];
}

/**
 * The generator reads `was` and `internal` from the source, so they must be literals. An override inherits the
 * options that it does not set.
 */
export interface OperationOptions extends RoleOptions {
  /**
   * The operation's original name, if it was renamed. It keeps its ID, which logs, snapshots and older
   * clients refer to. Names in between are not needed.
   */
  readonly was?: string;
  /**
   * If true, only timers and messages run the command. Clients and OpenAPI do not have it, and a call fails with
   * `Unimplemented` before anything is logged, whatever the caller's roles. Also closes a query or event to new calls.
   */
  readonly internal?: boolean;
}

/** Options of `@qry`. */
export interface QueryOptions extends OperationOptions, InputOptions, PublicOptions {
  /**
   * The default and minimum consistency of the query. A call may request a stronger level, never a weaker one.
   *
   * - `linearizable`: sees everything that was acknowledged to any client.
   * - `lease`: the same, as long as the clocks of the nodes run at the same speed.
   * - `session`: never older than what this client has already seen.
   * - `local`: sees whatever the responding node has applied.
   *
   * If undeclared, the call chooses the level: `linearizable` by default, and `session` for a live query.
   */
  readonly consistency?: Consistency;
}

/** Options of `@cmd`. */
export interface CommandOptions extends OperationOptions, InputOptions {
  /**
   * If true, the command creates its entity if that does not exist. It also runs on an existing entity. Must be a
   * literal.
   *
   * Once a class has such a command, its other commands and its queries fail with `NotFound` for an entity that does not
   * exist, so a late call cannot bring a deleted entity back. `error.data.missingEntity` has the `machine` and the `key`.
   * Roles and `access` are checked first. In a class without this option, every command creates its entity, unless it has
   * {@link dropIfMissing}.
   */
  readonly creates?: boolean;
  /**
   * If true, it is normal that the entity of a message for this command does not exist, as with a notification for a
   * deleted inbox. Decoraft then drops the message and counts it, instead of keeping a dead letter. Must be a literal.
   *
   * That also drops a message that arrives before its entity is created, so do not use it for a payment. The command
   * never creates its entity, and cannot have {@link creates}. Clients, `ref` and workflows receive `NotFound`.
   */
  readonly dropIfMissing?: boolean;
}

export type SubscriptionOptions = OperationOptions;

/** The options that the indexes of entities and of tables share. For an `@index`, they must be literals. */
export interface IndexConstraints {
  /**
   * If true, no two entities or rows may have the same key. A command that would take the key of another fails with
   * `AlreadyExists`, whose `data.indexName` names the index. Duplicates from before the index stop the switch to its
   * release, and `decoraft status` lists them.
   *
   * As in PostgreSQL, a key with a `null` part collides with no other.
   */
  readonly unique?: boolean;
  /**
   * Makes `count` work for prefixes with up to this many parts, from 0 to 8. With 0, only the whole index is counted.
   * Each counted length adds a write to the commands that change such a prefix.
   */
  readonly countPrefix?: number;
}

export interface IndexOptions extends IndexConstraints, PublicOptions {
  /**
   * In a class with `static readonly partitioned = true`, each key must begin with the partition of its entity,
   * unless this is true. Clients can list a global index, but partitioned classes cannot read it with `ref`. If it
   * is also `unique`, its group cannot be split. Must be a literal.
   */
  readonly global?: boolean;
  /**
   * The users that may list the index, whatever the `access` of the class. By default none: only the secret and the
   * roles `decoraft:backend` and `decoraft:admin` may. A refused call fails with `PermissionDenied`.
   *
   * - `'owner'`: the `prefix` of the range must begin with the ID of the user.
   * - A function: must return true for the parts of the `prefix`, which may be none.
   * - `'everybody'`: all users may list all entries.
   */
  readonly access?: 'owner' | 'everybody' | ((caller: Principal, prefix: readonly KeyPart[]) => boolean);
  /**
   * The caller also needs one of these roles, or `decoraft:admin`. With `access`, defaults to the `roles` of
   * the class.
   */
  readonly roles?: readonly string[];
}

/**
 * The kind of a decorated member: an operation, an index, or a method of a service. Machines cannot
 * have the last one; it is listed so that the mistake can be reported.
 */
export type TagKind = OperationKind | 'index' | 'rpc';

/** The tag that a decorator has recorded for a member. */
export interface MemberTag
  extends
    OperationOptions,
    PublicOptions,
    Pick<CommandOptions, 'creates' | 'dropIfMissing'>,
    Pick<IndexOptions, 'access'> {
  readonly kind: TagKind;
  readonly member: string;
  readonly input?: InputSchemas;
}

/**
 * A method decorator for both conventions: legacy (target, key, descriptor) and standard (value, context).
 */
export interface MethodTag {
  (target: object, member: string, descriptor: PropertyDescriptor): void;
  <This>(method: (this: This, ...args: never[]) => unknown, context: ClassMethodDecoratorContext<This>): void;
}

/** A field decorator for both conventions: legacy (target, key) and standard (undefined, context). */
export interface FieldTag {
  (target: object, member: string): void;
  <This, Value>(value: undefined, context: ClassFieldDecoratorContext<This, Value>): void;
}

/**
 * A method that changes the machine's state. It runs once on every replica, in log order, and must be
 * synchronous and deterministic: time, randomness and identity come from `this.context`.
 *
 * Its return value is the caller's result. If it throws, the caller receives a `CommandRejected` error, and
 * fields, events and timers are as before the call. This is the same on every replica.
 */
export const cmd = memberDecorator<MethodTag, CommandOptions>('cmd');

/** A method that reads the machine's state and never changes it. It runs only on the node that responds. */
export const qry = memberDecorator<MethodTag, QueryOptions>('qry');

/**
 * A method of an entity that returns its entry in a sorted list of all entities, or `undefined` to leave it out.
 * It runs at the end of every command, and can only read the state. If it throws, or its key or value is invalid,
 * the command fails with `CommandRejected`. A new or changed index is built while the old release serves. To list an
 * entity several times, as under each of its tags, return `{ keys, value }`.
 *
 * @example
 * ```ts
 * @index byStatus(): IndexEntry<[Status, number], { total: number }> {
 *   return { key: [this.status, this.placedAt], value: { total: this.total } };
 * }
 * // In a client:
 * await OrderClient.entities(cluster, 'orders').byStatus({ prefix: ['paid'], limit: 50 });
 * ```
 */
export const index = memberDecorator<MethodTag, IndexOptions>('index');

/**
 * A field that holds an {@link event}: clients subscribe to it, and the commands of a machine notify it. An event of
 * a service goes through no log, and only reaches the subscribers of its server. It takes only the option `roles`.
 *
 * @example
 * ```ts
 * @sub onKeyInserted = event<(key: string) => string>();
 * ```
 */
export const sub = memberDecorator<FieldTag, SubscriptionOptions>('sub');

/**
 * Renames a field: it receives the data of the field that earlier releases call `was`. Only the generator reads
 * the option, so it must be a literal. The decorator can be removed after the next release.
 *
 * @example
 * ```ts
 * @field({ was: 'price' }) private priceCents = 0;
 * ```
 */
export function field(_options: { readonly was: string }): FieldTag {
  return () => undefined;
}

/** A decorator that can be used bare (`@qry`) or called with options (`@qry({…})`). */
export type OptionalCallDecorator<Decorator, Options> = Decorator & ((options?: Options) => Decorator);

/**
 * Creates a decorator that only records a member's kind and options; see {@link getMemberTags}.
 *
 * @param fixed Names the member that they are for, if that is not the decorated one.
 */
export function memberDecorator<Decorator, Options>(
  kind: TagKind,
  fixed?: Pick<MemberTag, 'member'>,
): OptionalCallDecorator<Decorator, Options> {
  const decorator = (...args: unknown[]): unknown =>
    isCall(args)
      ? createTagDecorator({ kind, ...toOptions(kind, args[0]), ...fixed })
      : createTagDecorator({ kind, ...fixed })(...args);
  return decorator as OptionalCallDecorator<Decorator, Options>;
}

/** `@qry()` and `@qry({…})` pass at most one argument; both decorator conventions pass two or more. */
function isCall(args: readonly unknown[]): boolean {
  return args.length <= 1;
}

/** Standard decorators store tags on the class's metadata object; older engines lack its symbol. */
const METADATA: symbol = ((Symbol as { metadata?: symbol }).metadata ??= Symbol.for('Symbol.metadata'));

const TAGS = 'decoraft:tags';

/**
 * Picks the options that a node applies, and those needed to detect an outdated operation table.
 */
function toOptions(kind: TagKind, options: unknown): Omit<MemberTag, 'kind' | 'member'> {
  const given = Object(options) as Readonly<Record<string, unknown>>;
  const { creates, dropIfMissing, was, internal } = given;
  const { access } = given as IndexOptions;
  if (given['public'] === true) assertMayBePublic(kind, given);
  return {
    ...(given['public'] === true && { public: true }),
    // Rejects `undefined` too: a missing constant must not open a method to all callers.
    ...('roles' in given ? { roles: toRoles(given['roles'], 'the option roles') } : {}),
    ...(access && { access }),
    ...('input' in given ? { input: toInputSchemas(given['input']) } : {}),
    ...(typeof was === 'string' ? { was } : {}),
    ...(typeof internal === 'boolean' ? { internal } : {}),
    ...(typeof creates === 'boolean' ? { creates } : {}),
    ...(typeof dropIfMissing === 'boolean' ? { dropIfMissing } : {}),
  };
}

function assertMayBePublic(kind: TagKind, options: Readonly<Record<string, unknown>>): void {
  if (kind !== 'qry' && kind !== 'index') {
    const message = `@${kind} has the option public, but visitors may only call a @qry or an @index; use roles instead`;
    throw new DecoraftError('InvalidArgument', message);
  }
  const restriction = ['roles', 'access', 'internal'].find((name) => options[name]);
  if (!restriction) return;
  const message = `@${kind} has the option public, which admits every caller, and also ${restriction}; remove one of them`;
  throw new DecoraftError('InvalidArgument', message);
}

function createTagDecorator(tagOptions: Omit<MemberTag, 'member'>) {
  return (...args: unknown[]): void => {
    const [targetOrValue, memberOrContext] = args;
    const context = isStandardContext(memberOrContext) ? memberOrContext : undefined;
    const target = context ? context.metadata : targetOrValue;
    const member = String(context ? context.name : memberOrContext);
    addTag(target as object, { member, ...tagOptions });
  };
}

interface StandardContext {
  readonly kind: string;
  readonly name: string | symbol;
  readonly metadata: object;
}

function isStandardContext(value: unknown): value is StandardContext {
  return typeof value === 'object' && value !== null && 'kind' in value && 'metadata' in value;
}

function addTag(target: object, tag: MemberTag): void {
  // In a release, each call may apply a user's decorator again, and that decorator may call `@cmd` or `@qry`. The
  // class is frozen by then, and already has its tags.
  if (Object.isFrozen(target)) return;
  const own = ownTags(target);
  Reflect.defineMetadata(TAGS, [...own, tag], target);
}

function ownTags(target: object): readonly MemberTag[] {
  return (Reflect.getOwnMetadata(TAGS, target) as readonly MemberTag[] | undefined) ?? [];
}

/** Returns the tags of an instance's class, followed by those of each superclass. */
export function getMemberTags(instance: object): readonly (readonly MemberTag[])[] {
  const classes: (readonly MemberTag[])[] = [];
  for (let prototype = getPrototype(instance); prototype; prototype = getPrototype(prototype)) {
    const metadata = ownMetadata(prototype);
    classes.push([...ownTags(prototype), ...(metadata ? ownTags(metadata) : [])]);
  }
  return classes;
}

const renamedByClass = new WeakMap<object, readonly MemberTag[]>();

/** Returns the name that identifies an operation of a class in all builds. */
export function getFirstName(type: { readonly prototype: object }, member: string): string {
  let renamed = renamedByClass.get(type);
  if (!renamed) {
    const tags = getMemberTags(Object.create(type.prototype) as object).flat();
    renamedByClass.set(type, (renamed = tags.filter(({ was }) => was !== undefined)));
  }
  return renamed.find((tag) => tag.member === member)?.was ?? member;
}

/**
 * Returns the roles that a member or its class declares, if any.
 *
 * @throws DecoraftError `InvalidArgument` for invalid roles of the class.
 */
export function getRoles(instance: object, member: string): readonly string[] | undefined {
  const tags = listTags(instance, member);
  if (tags[0]?.public) return PUBLIC_ROLES;
  const tag = tags.find((each) => each.roles);
  const { access, name, roles } = instance.constructor as { name: string; access?: unknown; roles?: unknown };
  const indexTag = tags.find(({ kind }) => kind === 'index');
  if (indexTag && !indexTag.access) return tag?.roles ?? [BACKEND_ROLE];
  const implied = indexTag || (access !== undefined && access !== 'everybody') ? [EVERY_USER] : undefined;
  return tag?.roles ?? (roles === undefined ? implied : toRoles(roles, `${name}.roles`));
}

/** An override that is decorated again does not inherit `access`, because its keys may differ. */
export function findIndexTag(instance: object, member: string): MemberTag | undefined {
  return listTags(instance, member).find(({ kind }) => kind === 'index');
}

/** Returns the schemas that a member, or the member that it overrides, declares for its arguments. */
export function getInputSchemas(instance: object, member: string): InputSchemas | undefined {
  return listTags(instance, member).find(({ input }) => input)?.input;
}

/** Returns the tags of one member, followed by those of the members that it overrides. */
function listTags(instance: object, member: string): readonly MemberTag[] {
  const found: MemberTag[] = [];
  for (const tags of getMemberTags(instance))
    for (const tag of tags) if (tag.member === member) found.push(tag);
  return found;
}

function ownMetadata(prototype: object): object | undefined {
  const constructor: unknown = Object.hasOwn(prototype, 'constructor') ? prototype.constructor : undefined;
  if (typeof constructor !== 'function' || !Object.hasOwn(constructor, METADATA)) return undefined;
  return (constructor as unknown as Record<symbol, object | undefined>)[METADATA];
}

function getPrototype(value: object): object | null {
  return Object.getPrototypeOf(value) as object | null;
}
