/** Calls that a node makes to its own services, for work that it has accepted earlier. */
import {
  CALL_METADATA,
  type Clock,
  DecoraftError,
  NO_METADATA,
  type Principal,
  rejectOnAbort,
  runWithoutContext,
  withTimeout,
} from '../../base/index.js';
import { type CallContext, type InputMeter } from '../service.js';
import type { WorkScheduler } from '../work-scheduler.js';
import type { ServiceDrain } from './service-drain.js';
import type { ServiceRegistry } from './service-registry.js';

export interface LocalCall {
  readonly service: string;
  readonly method: string;
  readonly payload: Uint8Array;
  /** The handler sees this principal. Its roles and quotas are not checked. */
  readonly principal: Principal;
  readonly idempotencyKey: string;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
  /** Receives the result of a handler that succeeds after the call has rejected. Must not throw. */
  readonly onLateResult: (data: Uint8Array) => void;
}

interface LocalScope {
  readonly clock: Clock;
  readonly drain: ServiceDrain;
  readonly registry: ServiceRegistry;
  readonly scheduler: WorkScheduler;
  readonly handlerWrapper: (<Result>(handle: () => Result) => Result) | undefined;
}

const CONNECTION = { id: 0, remoteAddress: 'local', maxResultBytes: Infinity };
const NO_METER: InputMeter = { account: undefined, decode: (read) => read(), release() {}, setIdle() {} };

/**
 * Runs a unary method with its interceptors. Rejects with the handler's own error, which may contain secrets; with
 * `DeadlineExceeded`; with the reason of the signal; and with `Unimplemented` or `Overloaded` if it has not run.
 */
export async function callLocally(
  { clock, drain, handlerWrapper, registry, scheduler }: LocalScope,
  call: LocalCall,
): Promise<Uint8Array> {
  const { idempotencyKey, payload, principal, signal, timeoutMs } = call;
  // A refusal would count as a failed attempt. The signal aborts when this node, which is closing, stops leading.
  if (drain.stage === 'nothing') return rejectOnAbort(new Promise<never>(() => undefined), signal);
  const { duration, fullName, method, readsContext, serviceLimiter } = registry.resolve(
    registry.getId(call.service),
    registry.getMethodId(call.service, call.method),
  );
  if (method.kind !== 'unary') throw new DecoraftError('Unimplemented', `${fullName} is not a unary method`);
  const startedMs = clock.monotonicMs();
  const ended = new AbortController();
  const context: CallContext = {
    get signal() {
      return ended.signal;
    },
    get isAwaited() {
      return !ended.signal.aborted;
    },
    get remainingMs() {
      return Math.max(0, startedMs + timeoutMs - clock.monotonicMs());
    },
    metadata: NO_METADATA,
    connection: CONNECTION,
    principal,
    caller: undefined,
    idempotencyKey,
    pass: NO_METER,
    server: { clock, scheduler },
    abort: (reason) => ended.abort(reason),
  };
  const handle = async (): Promise<Uint8Array> => {
    serviceLimiter?.acquire();
    try {
      return await method.handle(payload, context);
    } finally {
      serviceLimiter?.release(startedMs);
      duration?.record(clock.monotonicMs() - startedMs);
    }
  };
  const start = (): Promise<Uint8Array> => {
    ended.signal.throwIfAborted();
    const running = readsContext
      ? runWithoutContext(() => CALL_METADATA.run(NO_METADATA, () => handlerWrapper?.(handle) ?? handle()))
      : handle();
    scheduler.followMicrotasks(running);
    return running;
  };
  const result = Promise.resolve(scheduler.run('local calls', principal.id, start));
  const createError = () =>
    new DecoraftError(
      'DeadlineExceeded',
      `${fullName} did not respond within ${timeoutMs} ms; if it needs more, raise timeoutMs`,
    );
  drain.local.count += 1;
  try {
    return await withTimeout(clock, timeoutMs, result, createError, signal);
  } catch (thrown) {
    ended.abort(thrown);
    result.then(call.onLateResult, () => undefined);
    throw thrown;
  } finally {
    drain.local.end();
  }
}
