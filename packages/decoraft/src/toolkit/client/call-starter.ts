import { copyData, DecoraftError, type Resolvers, runOutsideHolders } from '../base/index.js';
import type { ChannelPool } from '../rpc/index.js';
import type { CallTracker } from './connection/call-tracker.js';
import { type PendingCall, settleWith } from './connection/call-tracker.js';
import type { MachineCall } from './connection/group-call.js';
import {
  applyInterceptors,
  type ClientHandler,
  type ClientRequest,
  type Interceptor,
} from './connection/interceptors.js';
import type { Login } from './connection/login.js';
import { addUser, type CallOptions, checkCallOptions, encodeUser } from './connection/options.js';
import type { Epoch } from './epoch.js';
import type { Fences } from './fences.js';
import type { UserEpochs } from './user-epochs.js';

/** Starts a call in its {@link Epoch}: the connection's state for one user and one cluster. */
export type StartCall = (request: ClientRequest, resolvers: Resolvers, epoch: Epoch) => void;

interface StarterParts {
  readonly calls: CallTracker;
  readonly interceptors: readonly Interceptor[];
  readonly fences: Fences;
  readonly users: UserEpochs;
  readonly pool: ChannelPool;
  readonly login: Login | undefined;
  readonly closed: AbortSignal;
  readonly getEpoch: () => Epoch;
}

/** Takes each call of a connection through its steps before the network, such as the login and interceptors. */
export class CallStarter {
  readonly #parts: StarterParts;

  constructor(parts: StarterParts) {
    this.#parts = parts;
  }

  /** Runs a call of the application to a machine or a service. */
  run(request: ClientRequest, start: StartCall, isService = false): Promise<unknown> {
    const { kind, method, options, target } = request;
    // An empty name keeps a call out of `Cluster.waiting`: service methods may run for any length of time.
    const what = isService ? '' : `${target}.${method}`;
    const begin = (call: PendingCall): void => {
      const { pool } = this.#parts;
      if (call.sinceMs >= pool.staleAtMs) pool.releaseStale();
      const user = encodeUser(options);
      let send = start;
      if (user !== undefined) send = isService ? callServiceAs(user, start) : this.#startAs(user, start);
      // Calls wait for a running `refreshToken()`, except live queries: a change of user restarts them.
      const held = kind === 'live' ? undefined : this.#parts.login?.heldCalls;
      // A held or intercepted call may be encoded later, when the caller has changed its objects.
      const mayWait = held !== undefined || this.#parts.interceptors.length > 0;
      const own = mayWait ? { ...request, args: copyData(request.args) } : request;
      if (held) this.#parts.calls.hold(call, options, held, () => this.#intercept(own, call, send));
      else this.#intercept(own, call, send);
    };
    // Leave the context of any lock holder: the sockets and timers that this call creates outlive its work.
    return runOutsideHolders(() => this.#parts.calls.run(options, begin, what, kind));
  }

  /** Makes `start` throw if the caller has lost a lock or a similar resource. See `Cluster.createFence`. */
  addFences(start: StartCall): StartCall {
    const checkFences = this.#parts.fences.createCheck();
    if (!checkFences) return start;
    return (request, resolvers, epoch) => {
      checkFences(`${request.target}.${request.method}`);
      // If the process was frozen, `checkFences` may have just aborted the signal of a lock.
      request.options.signal?.throwIfAborted();
      start(request, resolvers, epoch);
    };
  }

  /** Runs a call of the connection itself, such as `info`. It passes no interceptor. */
  runOwn<Result>(options: CallOptions, work: () => Promise<Result>): Promise<Result> {
    return this.#parts.calls.run(options, (resolvers) => {
      if (options.actAs)
        throw new DecoraftError('InvalidArgument', 'actAs only applies to machines and services; remove it');
      this.#parts.pool.releaseStale();
      this.#assertUsable(this.#parts.getEpoch());
      settleWith(resolvers, work());
    }) as Promise<Result>;
  }

  /** Makes `start` run in the separate epoch, and so the separate session, of the user that `actAs` names. */
  #startAs(user: string, start: StartCall): StartCall {
    return (request, resolvers) => {
      // An interceptor may have delayed the call.
      this.#parts.closed.throwIfAborted();
      const lease = this.#parts.users.lease(user);
      const result = new Promise((resolve, reject) => start(request, { resolve, reject }, lease.epoch));
      settleWith(resolvers, result.finally(lease.release));
    };
  }

  /** Passes a call through all interceptors, which may delay or repeat it, but not beyond the current epoch. */
  #intercept(request: ClientRequest, resolvers: Resolvers, start: StartCall): void {
    const epoch = this.#parts.getEpoch();
    if (this.#parts.interceptors.length === 0) {
      this.#assertUsable(epoch);
      return start(request, resolvers, epoch);
    }
    const handle: ClientHandler = (changed) => {
      if (changed.options !== request.options) checkChangedOptions(request.options, changed.options);
      return new Promise((resolve, reject) => {
        this.#assertUsable(epoch);
        start(changed, { resolve, reject }, epoch);
      });
    };
    settleWith(resolvers, Promise.resolve(applyInterceptors(this.#parts.interceptors, handle)(request)));
  }

  #assertUsable(epoch: Epoch): void {
    const refusal = epoch.error ?? this.#parts.login?.refusal;
    if (refusal) throw refusal;
  }
}

/** Puts the `actAs` user in the metadata. A service call has no session or batch, so the user needs no `Epoch`. */
function callServiceAs(user: string, start: StartCall): StartCall {
  return (request, resolvers, epoch) => {
    const options = { ...request.options, metadata: addUser(user, request.options.metadata)! };
    start({ ...request, options }, resolvers, epoch);
  };
}

/** Forbids interceptors to change `actAs`: equal live queries are shared per user before interceptors run. */
function checkChangedOptions(original: CallOptions, changed: CallOptions): void {
  checkCallOptions(changed);
  if (!changed.actAs || encodeUser(changed) === encodeUser(original)) return;
  throw new DecoraftError(
    'InvalidArgument',
    'an interceptor cannot set actAs; pass it to the generated client',
  );
}

/** Returns the call with the arguments that an interceptor may have replaced. */
export function withArguments(call: MachineCall, { args }: ClientRequest): MachineCall {
  if (args === call.args) return call;
  // The key of an operator's call is not its first argument.
  const startsWithKey = call.key !== undefined && call.key === call.args[0];
  return { ...call, args, key: startsWithKey ? (args[0] as string) : call.key };
}

export function createRequest(
  kind: ClientRequest['kind'],
  { args, machine, name }: MachineCall,
  options: CallOptions,
): ClientRequest {
  return { kind, target: machine, method: name, args, options };
}
