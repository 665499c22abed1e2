import {
  type Access,
  amendError,
  createRefusal,
  DecoraftError,
  getErrorMessage,
  hash128,
  type Logger,
  onAbort,
  hasCode,
  ThrottledLogger,
  withoutRetryAdvice,
} from '../../toolkit/base/index.js';
import type { Cluster, MachineCall, ServiceCall } from '../../toolkit/client/index.js';
import {
  API_PATH,
  type ApiOperation,
  type ApiTarget,
  type Call,
  canonicalEncode,
  checkArguments,
  type Contract,
  createArgumentsContract,
  checkEntityKey,
  createOpenApi,
  DEFAULT_GROUP,
  getHttpMethods,
  type GroupLimits,
  IDEMPOTENCY_KEY,
  isWorkflow,
  KEYS_NAME,
  isIndex,
  LIST_ENTITIES,
  spreadRange,
  listApiOperations,
  machineId,
  MAX_IDEMPOTENCY_KEY_LENGTH,
  ONCE,
  type Operation,
  type OperationId,
  operationId,
  type OperationKind,
  type PropertySchema,
  toApiJson,
  toEntityOperation,
  toKeyedArguments,
} from '../../toolkit/protocol/index.js';
import { encodeValue } from '../../toolkit/rpc/index.js';
import {
  type ApiRequest,
  type ApiResponse,
  type Intake,
  isLocalRequest,
  LAST_BODY_MS,
  NodeRequest,
  type Pass,
  type RpcServer,
  RunningWork,
  serveFetch,
  serveNode,
} from '../../toolkit/rpc/server/index.js';
import { REFLECTION_SERVICE } from '../../toolkit/service/standard/index.js';
import { estimateHeapBytes, quote, readJson, readQuery } from './arguments.js';
import { Bodies } from './bodies.js';
import type { LedGroup } from './call-window.js';
import { type Caller, Callers, type CallersOptions } from './callers.js';
import { HttpError, toProblemResponse } from './problems.js';
import { awaitResult } from './runs.js';
import { followQuery, followServiceEvents, openStream, type StreamOptions, toMessages } from './streams.js';
import { followEvents } from './subscriptions.js';

/**
 * The HTTP API of a node, to mount in a server of your own at `/api`. It works without the option `http`, and
 * checks tokens, roles and quotas like the node's port. TLS is left to your server. If the node has neither
 * authentication nor `insecure: true`, `listener` responds with 403 unless the request comes directly from this
 * computer, and `fetch` always does, because it cannot see the sender.
 */
export interface HttpHandlers {
  /** For Hono, Next.js and others that use the Fetch standard. Never rejects. */
  readonly fetch: (request: Request) => Promise<Response>;
  /**
   * For `node:http`, Express and Fastify: takes an `IncomingMessage` and its `ServerResponse`. Never throws.
   */
  readonly listener: (request: object, response: object) => void;
}

export interface ServedTarget extends ApiTarget {
  /** The group of a machine. */
  readonly group?: LedGroup & { readonly group: string; readonly limits: GroupLimits };
  /** The earlier names of a machine, whose URLs stay valid. The oldest first. */
  readonly formerNames?: readonly string[];
  /** The ID of a service. */
  readonly id?: number;
  /** Returns the roles that an operation declares. */
  readonly getAccess: (operation: ApiOperation) => Access;
  /** Whether a call of a machine ties something to the session of its caller. */
  readonly needsSession?: (operation: ApiOperation, args: readonly unknown[]) => boolean;
}

export interface HttpApiOptions extends CallersOptions {
  /** Returns the same array while nothing has changed. The first target with a name is the default. */
  readonly getTargets: () => readonly ServedTarget[];
  readonly origins: readonly string[];
  /** Whether the `Host` of a request cannot be a name of an attacker, and no proxy has hidden it. */
  readonly isOwnHost: (request: ApiRequest) => boolean;
  readonly logger: Logger;
}

/** An operation as a URL names it. */
interface Route {
  readonly target: ServedTarget;
  readonly operation: ApiOperation;
  readonly methods: readonly string[];
  readonly access: Access;
  /** The query `status` of a workflow, if the response waits for the end of the run. */
  readonly awaited?: ApiOperation;
  /** See {@link createRouteContract}. */
  readonly contract: Contract | undefined;
}

interface Match {
  readonly route: Route;
  readonly entity: string | undefined;
}

/** A request that the gate has counted. */
interface Exchange {
  /** Set when a command or the method of a service is about to start. */
  mayHaveEffect: boolean;
  readonly request: ApiRequest;
  readonly bodies: Bodies;
  readonly pass: Pass;
  readonly caller: Caller;
  readonly cluster: Cluster;
}

/** A request whose operation and arguments are known. */
interface ApiCall extends Exchange, Route {
  readonly args: readonly unknown[];
  /** The key of the entity, which is also the first argument. */
  readonly entity: string | undefined;
}

const JSON_HEADERS = { 'content-type': 'application/json', 'cache-control': 'no-store' };
const PREFLIGHT_HEADERS = {
  'access-control-allow-headers':
    'authorization, content-type, decoraft-group, idempotency-key, last-event-id',
  'access-control-max-age': '600',
};
/** The kernel takes a smaller response at once, so it is not counted. */
const SMALL_BODY_LENGTH = 16_384;
/** Longer than an election, and than the retries of a subscription. */
const OPEN_MS = 15_000;
/** A service may take any time until its first item, but refuses a call at once. */
const SERVICE_OPEN_MS = 1_000;

export class HttpApi implements HttpHandlers {
  readonly #options: HttpApiOptions;
  readonly #callers: Callers;
  readonly #logger: Logger;
  readonly #bodies: Bodies;
  /** The requests whose response has not been sent. A stream only counts until it is open. */
  readonly #requests = new RunningWork();
  /** The open streams on the program's own servers, for whose responses a signal waits. */
  readonly #mountedStreams = new Set<ApiRequest>();
  #routes: Routes | undefined;

  constructor(options: HttpApiOptions) {
    this.#options = options;
    this.#callers = new Callers(options);
    this.#bodies = new Bodies(options.clock);
    this.#logger = new ThrottledLogger(options.logger, options.clock);
  }

  readonly fetch = (request: Request): Promise<Response> => serveFetch(this.#handleMounted, request);

  readonly listener = (request: object, response: object): void => {
    const incoming = request as ConstructorParameters<typeof NodeRequest>[0];
    const outgoing = response as Parameters<typeof serveNode>[2];
    serveNode(this.#handleMounted, new NodeRequest(incoming, outgoing), outgoing);
  };

  /** Handles a request on the node's own port. */
  readonly handle = (request: ApiRequest): Promise<ApiResponse> => this.#handle(request, false);

  readonly #handleMounted = (request: ApiRequest): Promise<ApiResponse> => this.#handle(request, true);

  get hasCallers(): boolean {
    return this.#callers.size > 0 || this.#requests.count > 0;
  }

  get requestCount(): number {
    return this.#requests.count;
  }

  /** Ends the requests that may never end by themselves, such as streams and those with an unfinished body. */
  endStreams(): void {
    this.#callers.endStreams();
    this.#bodies.stop();
    if (this.#mountedStreams.size === 0) return;
    // A client that no longer reads would never take the last event.
    this.#options.clock.after(LAST_BODY_MS, () => {
      for (const request of this.#mountedStreams) request.disconnect?.();
    });
  }

  /** Refuses new requests, and resolves when the others have their responses. */
  finish(): Promise<void> {
    this.#callers.refuseRequests();
    return this.#requests.whenIdle();
  }

  /** See {@link Callers.close}. */
  close(): Promise<void> {
    return this.#callers.close();
  }

  async #handle(request: ApiRequest, isMounted: boolean): Promise<ApiResponse> {
    const origin = getHeader(request, 'origin');
    const isListed = origin !== undefined && this.#options.origins.includes(origin);
    let response: ApiResponse;
    this.#requests.count += 1;
    try {
      this.#checkSender(request, isListed, isMounted);
      response =
        isListed && request.method === 'OPTIONS'
          ? { status: 200, headers: PREFLIGHT_HEADERS, body: '' }
          : await this.#serve(request, this.#callers.get(request));
    } catch (thrown) {
      response = toProblemResponse(this.#toPublicError(thrown));
    }
    this.#followResponse(request, response, isMounted);
    if (!isListed) return response;
    const cors = {
      'access-control-allow-origin': origin,
      'access-control-allow-credentials': 'true',
      'access-control-expose-headers': 'retry-after',
    };
    return { ...response, headers: { ...response.headers, ...cors, vary: 'origin' } };
  }

  /** Records what remains to be sent, for a shutdown. */
  #followResponse(request: ApiRequest, { body }: ApiResponse, isMounted: boolean): void {
    const isLarge = typeof body === 'string' && body.length > SMALL_BODY_LENGTH;
    if (isLarge && !request.ended.aborted) onAbort(request.ended, () => this.#requests.end());
    else this.#requests.end();
    if (typeof body === 'string' || !isMounted || request.ended.aborted) return;
    this.#mountedStreams.add(request);
    onAbort(request.ended, () => this.#mountedStreams.delete(request));
  }

  /** Keeps web pages from using the network position or the certificate of their reader. */
  #checkSender(request: ApiRequest, isListed: boolean, isMounted: boolean): void {
    const { isOwnHost, origins, server } = this.#options;
    const origin = getHeader(request, 'origin');
    const host = getHeader(request, 'host') ?? '';
    const isSameOrigin = isMounted && origin?.replace(/^https?:\/\//, '') === host;
    if (origin !== undefined && !isListed && !isSameOrigin)
      throw createRefusal(
        'PermissionDenied',
        `the origin ${quote(origin)} is not in this node's \`origins\``,
      );
    if (!isListed && getHeader(request, 'sec-fetch-site') === 'cross-site')
      throw createRefusal('PermissionDenied', "the page of this request is not in this node's `origins`");
    if (server.authenticates) return;
    if (isMounted) return checkIsLocal(request, server);
    // Check the Host against DNS rebinding, because the GET requests of such a page have no Origin.
    if (isOwnHost(request)) return;
    if (origins.some((each) => new URL(each).host === host)) return;
    const message = `without authentication, this node serves no proxy and no foreign host, got ${quote(host)}; set a secret, or add it to \`origins\``;
    throw createRefusal('PermissionDenied', message);
  }

  #toPublicError(thrown: unknown): DecoraftError {
    if (thrown instanceof DecoraftError) return thrown;
    this.#logger.log('error', `an HTTP request failed: ${getErrorMessage(thrown)}`, { err: thrown });
    const message = "the request failed; see the server's log for the reason";
    return new DecoraftError('Internal', message, { mayHaveHappened: true });
  }

  async #serve(request: ApiRequest, caller: Caller): Promise<ApiResponse> {
    const cluster = await caller.connected;
    const pass = await caller.begin();
    const exchange: Exchange = { request, bodies: this.#bodies, pass, caller, cluster, mayHaveEffect: false };
    let end = (): void => caller.end(pass);
    let response: ApiResponse;
    try {
      if (request.seat) pass.occupy(request.seat);
      // The body is only read in the user's turn.
      await pass.work(() => undefined);
      response = await this.#respond(exchange);
    } catch (thrown) {
      // The log does not need a caller that has disconnected.
      const hasLeft = request.ended.aborted && thrown === request.ended.reason;
      const error = hasLeft
        ? new DecoraftError('Cancelled', 'the caller has left')
        : this.#toPublicError(thrown);
      response = toProblemResponse(explainCancellation(error, caller));
    }
    try {
      const { body } = response;
      if (typeof body === 'string' && body.length <= SMALL_BODY_LENGTH) return response;
      if (typeof body === 'string') holdResponse(exchange, body.length);
      // A stream or a large body counts until it is sent.
      if (request.ended.aborted) return response;
      onAbort(request.ended, end);
      end = () => undefined;
      return response;
    } finally {
      end();
    }
  }

  async #respond(exchange: Exchange): Promise<ApiResponse> {
    const { cluster, pass, request } = exchange;
    if (request.path === `${API_PATH}/openapi.json`) {
      checkMethod(request, ['GET']);
      // The document needs the permission of the service that lists the same.
      await cluster.service(REFLECTION_SERVICE).call('list');
      return { status: 200, headers: JSON_HEADERS, body: this.#getRoutes().document };
    }
    const match = this.#getRoutes().find(request);
    if (!match) throw createPathError(request.path);
    const { entity, route } = match;
    const { access, methods, operation, target } = route;
    checkMethod(request, methods);
    const kind = target.group || operation.kind === 'sub' ? (operation.kind as OperationKind) : 'rpc';
    const intake = pass.admitHead(access, { kind, target: target.name, method: operation.name });
    let args = await (isIndex(operation) ? readRange : readArguments)(exchange, route, intake);
    // Requests share a session, in which each refused command makes all later ones repeat.
    if (kind === 'cmd')
      pass.measure(() => checkArguments(operation, target.types, args, `${target.name}.${operation.name}`));
    checkNeedsNoSession(route, args);
    if (operation === LIST_ENTITIES) args = [args[0] ?? '', args[1] ?? ''];
    if (entity !== undefined) args = [entity, ...args];
    const group = cluster.group(target.group?.group ?? DEFAULT_GROUP);
    const call = { ...exchange, ...route, cluster: group, args, entity };
    if (isStream(call)) return openStream(this.#describeStream(call));
    exchange.mayHaveEffect = kind === 'cmd' || kind === 'rpc';
    // Starting a call encodes its arguments.
    const start = async () =>
      pass.work(() => (call.awaited ? callAndAwait(call, call.awaited) : callOnce(call)));
    // A service or a workflow may take any time without an overload. Users are already limited by their quotas.
    const hasWindow = target.group && !call.awaited && !pass.account;
    const result = await (hasWindow
      ? exchange.caller.getWindow(route).run(request, target.group, start)
      : start());
    // A decoded result is not counted, so it must not wait.
    return { status: 200, headers: JSON_HEADERS, body: pass.measure(() => toApiJson(result, 'reveal')) };
  }

  #getRoutes(): Routes {
    const targets = this.#options.getTargets();
    return this.#routes?.targets === targets ? this.#routes : (this.#routes = new Routes(targets));
  }

  #describeStream(call: ApiCall): StreamOptions {
    const { caller, cluster, entity, operation, pass, request, target } = call;
    const { clock } = this.#options;
    const common = { caller, pass, clock, ended: request.ended, openMs: OPEN_MS };
    if (operation.kind === 'qry')
      return {
        ...common,
        keepsValue: true,
        open: (signal) => followQuery(cluster.live(toMachineCall(call)), clock, signal),
      };
    if (!target.group && operation.kind === 'sub') {
      return {
        ...common,
        open: (signal) =>
          followServiceEvents(getServices(call).subscribe(toServiceCall(call), { signal }), signal),
      };
    }
    if (!target.group) {
      const open = (signal: AbortSignal) =>
        toMessages(getServices(call).stream(toServiceCall(call), { signal }));
      return { ...common, openMs: SERVICE_OPEN_MS, serviceMethod: `${target.name}.${operation.name}`, open };
    }
    const { group, limits } = target.group;
    const lastEventId = getHeader(request, 'last-event-id') || undefined;
    const subscription = { caller, clock, group, limits, call: encodeCall(call), entity, lastEventId };
    return { ...common, open: (signal) => followEvents(subscription, signal) };
  }
}

/** Finds operations by their paths. */
class Routes {
  readonly targets: readonly ServedTarget[];
  /** By the name of the target, then by the name or ID of the operation. The list of entities has neither. */
  readonly #byName = new Map<string, { target: ServedTarget; routes: ReadonlyMap<unknown, Route> }[]>();
  #document: string | undefined;

  constructor(targets: readonly ServedTarget[]) {
    this.targets = targets;
    for (const target of targets) {
      const toRoute = (operation: ApiOperation) => ({
        target,
        operation,
        methods: getHttpMethods(isIndex(operation) ? spreadRange(operation) : operation, target.types),
        access: target.getAccess(operation),
        contract: createRouteContract(target, operation),
      });
      const routes = new Map<unknown, Route>();
      for (const each of listApiOperations(target))
        routes.set(each.name, toRoute(each)).set(each.id, toRoute(each));
      if (target.kind === 'entities') routes.set(undefined, toRoute(LIST_ENTITIES));
      if (isWorkflow(target)) {
        const status = routes.get('status')!;
        routes.set('run', { ...routes.get('start')!, awaited: status.operation });
        routes.set('result', { ...status, awaited: status.operation });
      }
      for (const name of [target.name, ...(target.formerNames ?? [])])
        this.#byName.set(name, [...(this.#byName.get(name) ?? []), { target, routes }]);
    }
  }

  get document(): string {
    const isDefault = (target: ServedTarget) => this.#byName.get(target.name)?.[0]?.target === target;
    this.#document ??= JSON.stringify(createOpenApi(this.targets.filter(isDefault).map(omitSessionCalls)));
    return this.#document;
  }

  /** Returns `undefined` for an unknown target. @throws DecoraftError `NotFound`, `InvalidArgument` */
  find(request: ApiRequest): Match | undefined {
    const { path } = request;
    const [name = '', ...others] = path.startsWith(`${API_PATH}/`)
      ? splitPath(path.slice(API_PATH.length + 1))
      : [];
    const group = getHeader(request, 'decoraft-group');
    const found = this.#byName
      .get(name)
      ?.find(({ target }) => group === undefined || target.group?.group === group);
    if (!found) return undefined;
    const entity = found.target.kind === 'entities' && others.length === 2 ? others.shift() : undefined;
    const routes = others.length <= 1 ? found.routes : undefined;
    // The ID of a renamed operation is that of its first name, so that URL stays valid.
    const route = routes?.get(others[0]) ?? routes?.get(operationId(others[0] ?? ''));
    const needsEntity =
      found.target.kind === 'entities' && others.length === 1 && !(route && isIndex(route.operation));
    if (!route || needsEntity !== (entity !== undefined)) {
      const base = `${API_PATH}/${name}`;
      const hint = found.target.kind === 'entities' ? `use ${base}/KEY/METHOD or ${base}/INDEX, or ` : '';
      throw createPathError(path, hint);
    }
    if (entity !== undefined) checkEntityKey(name, entity);
    return { route, entity };
  }
}

/** The port of a node without authentication is on loopback, but the program's own server may listen anywhere. */
function checkIsLocal(request: ApiRequest, { options }: RpcServer): void {
  if (options.insecure || isLocalRequest(request)) return;
  throw createRefusal(
    'PermissionDenied',
    'without authentication, `node.http` serves only requests that it can trace to this computer, which excludes ' +
      'proxies and `node.http.fetch`; set DECORAFT_SECRET, or `insecure: true` if your server checks its callers',
  );
}

/** Leaves the calls that {@link checkNeedsNoSession} refuses out of the OpenAPI document. */
function omitSessionCalls(target: ServedTarget): ApiTarget {
  const operations = target.operations.filter((each) => !target.needsSession?.(each, []));
  const types = { ...target.types };
  // An option that needs a session, such as `ephemeral` of a map, can only be false.
  for (const operation of operations) {
    for (const [at, { schema }] of operation.parameters.entries()) {
      if (schema.kind !== 'reference') continue;
      const options = types[schema.name];
      if (options?.kind !== 'object') continue;
      const properties = options.properties.map((option): PropertySchema => {
        const args = [...Array.from({ length: at }), { [option.name]: true }];
        const isRefused = option.schema.kind === 'boolean' && target.needsSession?.(operation, args);
        return isRefused ? { ...option, schema: { kind: 'literal', value: false } } : option;
      });
      types[schema.name] = { ...options, properties };
    }
  }
  return { ...target, operations, types };
}

/** All requests with the same credentials share a session, so two callers would own the same thing. */
function checkNeedsNoSession({ operation, target }: Route, args: readonly unknown[]): void {
  if (!target.needsSession?.(operation, args)) return;
  throw createRefusal(
    'InvalidArgument',
    `this call of ${target.name}.${operation.name} depends on the session of its caller, but HTTP requests ` +
      'share a session that ends without notice; call it with the TypeScript client, or use a command that ' +
      'names the owner in an argument and ends the ownership with a timer or a TTL',
  );
}

function createPathError(path: string, hint = ''): DecoraftError {
  return createRefusal(
    'NotFound',
    `nothing is served at ${quote(path)}; ${hint}see ${API_PATH}/openapi.json`,
  );
}

function splitPath(path: string): string[] {
  try {
    return path.includes('%') ? path.split('/').map(decodeURIComponent) : path.split('/');
  } catch {
    throw createRefusal('InvalidArgument', `the path ${quote(path)} is not valid UTF-8 in percent-encoding`);
  }
}

function getHeader({ headers }: ApiRequest, name: string): string | undefined {
  return headers[name]?.toString();
}

function checkMethod({ method, path }: ApiRequest, methods: readonly string[]): void {
  if (methods.includes(method)) return;
  const message = `${quote(path)} takes ${methods.join(' or ')}, got ${method}`;
  throw new HttpError(405, 'Unimplemented', message, { allow: methods.join(', ') });
}

async function readArguments(
  { bodies, pass, request }: Exchange,
  { operation, target: { types } }: Route,
  intake: Intake,
): Promise<readonly unknown[]> {
  const parse = (input: string | Uint8Array, read: () => readonly unknown[]) =>
    pass.work(() => {
      if (pass.account) intake.hold(estimateHeapBytes(input));
      return pass.decode(read);
    });
  if (request.method === 'GET') return parse(request.query, () => readQuery(request.query, operation, types));
  if (request.query !== '') throw createRefusal('InvalidArgument', 'POST takes its arguments in the body');
  const isTooLarge = Number(getHeader(request, 'content-length')) > intake.maxBytes;
  const bytes = isTooLarge ? undefined : await bodies.read(request, intake);
  if (!bytes) {
    const message = `the body has more than ${intake.maxBytes} bytes; send less, or raise quotas.argumentBytes for a user`;
    throw new HttpError(413, 'InvalidArgument', message);
  }
  const contentType = getHeader(request, 'content-type') ?? '';
  return parse(bytes, () => readJson({ bytes, contentType }, operation, types));
}

/** Returns the only argument of an index. A range refuses filters that are `undefined`, so those are left out. */
async function readRange(exchange: Exchange, route: Route, intake: Intake): Promise<readonly unknown[]> {
  const operation = spreadRange(route.operation);
  const values = await readArguments(exchange, { ...route, operation }, intake);
  const options = operation.parameters.map(({ name }, at) => [name, values[at]] as const);
  return [Object.fromEntries(options.filter(([, value]) => value !== undefined))];
}

/** A client that has not requested a stream would wait forever for its end. */
function isStream({ awaited, operation: { kind, name }, request }: ApiCall): boolean {
  if (awaited || kind === 'cmd' || kind === 'unary') return false;
  const isAccepted = getHeader(request, 'accept')?.includes('text/event-stream') === true;
  if (isAccepted || kind === 'qry') return isAccepted;
  throw new HttpError(406, 'InvalidArgument', `${name} is a stream; send Accept: text/event-stream`);
}

function callOnce(call: ApiCall): Promise<unknown> {
  const { cluster, operation, request } = call;
  // The requests of a user share one connection, although HTTP gives them no order.
  if (operation.kind === 'qry') return cluster.query(toMachineCall(call), { overtakeCommands: true });
  const key = getHeader(request, 'idempotency-key');
  if (operation.kind === 'cmd')
    return key === undefined ? cluster.command(toMachineCall(call)) : runKeyed(call, key);
  // An HTTP client names no deadline, and disconnects when it no longer waits.
  if (key === undefined)
    return getServices(call).call(
      { ...toServiceCall(call), hasNoTimeLimit: true },
      { signal: request.ended },
    );
  throw createRefusal(
    'InvalidArgument',
    `${operation.name} is a method of a service, but only commands take an Idempotency-Key`,
  );
}

async function callAndAwait(call: ApiCall, status: ApiOperation): Promise<unknown> {
  if (call.operation !== status) await callOnce(call);
  const query = toMachineCall({ ...call, operation: status, contract: undefined, args: [call.entity] });
  return awaitResult(call, query);
}

async function runKeyed(call: ApiCall, key: string): Promise<unknown> {
  if (!IDEMPOTENCY_KEY.test(key)) {
    const message = `Idempotency-Key must have 1 to ${MAX_IDEMPOTENCY_KEY_LENGTH} printable ASCII characters, got ${quote(key)}`;
    throw createRefusal('InvalidArgument', message);
  }
  const args = toKeyedArguments({
    key,
    call: encodeCall(call),
    fingerprint: hash128(canonicalEncode(call.args)),
  });
  const once = {
    machine: KEYS_NAME,
    operation: ONCE.id,
    name: ONCE.name,
    args,
    key: call.entity,
    keyMachine: getFirstName(call.target),
  };
  return call.cluster.command(once).catch((thrown: unknown) => {
    // The session belongs to this node, not to the caller, and the key makes a repetition safe.
    if (!hasCode(thrown, 'SessionExpired')) throw thrown;
    return call.cluster.command(once);
  });
}

/** During a rolling update, the leader may only have the first name of a renamed machine. */
function getFirstName({ formerNames, name }: ServedTarget): string {
  return formerNames?.[0] ?? name;
}

/**
 * Returns the types of this node's build for a call of a machine. A group that runs another release then refuses a
 * property that it lacks, and does not drop it.
 */
function createRouteContract({ kind, types }: ServedTarget, given: ApiOperation): Contract | undefined {
  if (kind === 'service' || given === LIST_ENTITIES || isIndex(given)) return undefined;
  const operation = kind === 'entities' ? toEntityOperation(given as Operation) : (given as Operation);
  return createArgumentsContract(operation, types);
}

function toMachineCall({ args, contract, entity, operation, target }: ApiCall): MachineCall {
  const { id, name } = operation;
  return {
    machine: getFirstName(target),
    operation: id,
    name,
    args,
    key: entity,
    isIndex: isIndex(operation),
    contract,
  };
}

function encodeCall({ args, operation, target }: ApiCall): Call {
  return {
    machine: machineId(getFirstName(target)),
    operation: operation.id as OperationId,
    args: encodeValue(args),
  };
}

function getServices({ caller, cluster }: ApiCall) {
  return cluster.services.at({ getAddress: () => caller.address });
}

function toServiceCall({ args, operation, target }: ApiCall): ServiceCall {
  return { service: { name: target.name, id: target.id! }, method: operation.id, name: operation.name, args };
}

/** @throws DecoraftError `Overloaded`; `Indeterminate` if the call has had its effect by now. */
function holdResponse({ mayHaveEffect, pass, request }: Exchange, bytes: number): void {
  try {
    pass.hold(bytes);
  } catch (thrown) {
    const prefix = `no room for a response of ${bytes} bytes: `;
    const error = amendError(DecoraftError.from(thrown), { prefix });
    throw mayHaveEffect ? withoutRetryAdvice(error, quote(request.path)) : error;
  }
}

/** The client inside the node was closed, not the request. */
function explainCancellation(error: DecoraftError, caller: Caller): DecoraftError {
  if (error.code !== 'Cancelled' || !caller.hasEnded) return error;
  const cause = 'the node is stopping, or the token is no longer valid';
  return error.mayHaveHappened
    ? new DecoraftError(
        'Indeterminate',
        `${cause}; the call may have run, so check its effect before you repeat it`,
      )
    : new DecoraftError('Unavailable', `${cause}; retry`);
}
