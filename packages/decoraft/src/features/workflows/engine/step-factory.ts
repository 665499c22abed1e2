/** Implements the step methods of `Workflow`: checks their arguments, and turns them into requests. */
import { DecoraftError, getErrorMessageWithoutCode, rethrowFault } from '../../../toolkit/base/index.js';
import { getFirstName } from '../../../toolkit/state-machine/api/decorators.js';
import type { ValueCodec } from '../../../toolkit/state-machine/api/machine.js';
import { type ClassOf, completeAddress } from '../../../toolkit/state-machine/api/names.js';
import { checkReplySize } from '../../../toolkit/state-machine/supervision/replies.js';
import { StepLedger } from './step-ledger.js';
import {
  type Fork,
  type MachineRequest,
  type MachineSteps,
  parseServiceOptions,
  type Request,
  type ServiceStepOptions,
  type StepRequest,
  type Steps,
  type Undo,
  type WaitOptions,
  type WaitRequest,
  type Winner,
} from './steps.js';
import type { Semantics } from '../../../toolkit/state-machine/semantics/versions.js';

const MAX_SERVICE_NAME_LENGTH = 100;

type Parts = readonly Steps<unknown>[];

/** The object that a step method returns. `yield*` only needs an iterable, so it is not a whole generator. */
class SingleStep {
  readonly request: Request;
  readonly #ledger: StepLedger;

  constructor(request: Request, ledger: StepLedger) {
    this.request = request;
    this.#ledger = ledger;
  }

  get asSteps(): Steps<never> {
    return this as unknown as Steps<never>;
  }

  *[Symbol.iterator](): Steps<unknown> {
    this.#ledger.use(this.asSteps);
    this.#ledger.offer(this.request);
    return yield this.request;
  }

  withUndo(undo: Undo): this {
    const request = this.request as StepRequest;
    if (typeof undo !== 'function')
      this.#ledger.refuse('withUndo takes a function, as in withUndo(() => show.unlock(seats))');
    if (request.isCancellable)
      this.#ledger.refuse(`${request.name} has an undo, so its outcome must be known; remove isCancellable`);
    request.undo = undo;
    return this;
  }
}

/** Creates the steps of one replay. Each method throws a `Mistake` for an invalid argument. */
export class StepFactory {
  readonly ledger = new StepLedger();
  readonly #codec: ValueCodec;
  readonly #semantics: Semantics;
  /** Whether each request records the line that has created it. That is slow. */
  readonly #isTracing: boolean;

  constructor(codec: ValueCodec, semantics: Semantics, isTracing: boolean) {
    this.#codec = codec;
    this.#semantics = semantics;
    this.#isTracing = isTracing;
  }

  machines({ isForSystem }: Pick<MachineRequest, 'isForSystem'>): MachineSteps {
    const address =
      (kind: MachineRequest['kind']) =>
      (type: ClassOf<object>, ...given: readonly unknown[]) => {
        const [target, key] = this.#check('the receiver of a step', () => completeAddress(type, given));
        return this.#createStub(target, (name, member, args) => {
          if (key !== undefined && typeof key !== 'string')
            this.ledger.refuse(`the key of ${name} must be a string, got ${typeof key}`);
          const method = kind === 'child' ? 'start' : member;
          const firstName = getFirstName(type, method);
          return {
            kind,
            name,
            isCancellable: kind === 'query',
            target,
            method,
            args,
            key,
            firstName,
            isForSystem,
          };
        });
      };
    return { call: address('command'), query: address('query'), child: address('child') };
  }

  service(target: string, given: ServiceStepOptions | undefined): never {
    if (
      typeof target !== 'string' ||
      target.length > MAX_SERVICE_NAME_LENGTH ||
      target.startsWith('decoraft.')
    )
      this.ledger.refuse(
        `service takes the name of one of your services, with at most ${MAX_SERVICE_NAME_LENGTH} characters`,
      );
    const { serviceDefaults } = this.#semantics.workflows;
    const options = this.#check(`the options of ${target}`, () =>
      parseServiceOptions(given, serviceDefaults),
    );
    const { isCancellable } = options;
    return this.#createStub(target, (name, method, args) => ({
      kind: 'service',
      name,
      isCancellable,
      target,
      method,
      args,
      options,
    }));
  }

  wait(kind: WaitRequest['kind'], name: string, durationMs: number, options: WaitOptions): Steps<never> {
    if (typeof durationMs !== 'number' || Number.isNaN(durationMs))
      this.ledger.refuse(`the duration of ${name} must be a number of milliseconds, got ${durationMs}`);
    return this.#create({ kind, name, isCancellable: options.isCancellable !== false, durationMs });
  }

  all(parts: Parts, limit = this.#semantics.workflows.maxRunningParts): Steps<never> {
    const { maxRunningParts } = this.#semantics.workflows;
    if (!Number.isInteger(limit) || limit < 1 || limit > maxRunningParts)
      this.ledger.refuse(`the limit of all must be an integer from 1 to ${maxRunningParts}, got ${limit}`);
    return this.#fork({ kind: 'all', parts: [...parts], limit });
  }

  race(given: Parts | Readonly<Record<string, Steps<unknown>>>): Steps<unknown> {
    const parts = Object.values(given);
    const { maxRunningParts } = this.#semantics.workflows;
    if (parts.length === 0 || parts.length > maxRunningParts)
      this.ledger.refuse(`race takes 1 to ${maxRunningParts} steps, got ${parts.length}`);
    for (const part of parts) if (part instanceof SingleStep) this.#assertCanLose(part.request);
    const race = this.#fork({ kind: 'race', parts, limit: parts.length });
    const steps = this.track(readWinner(race, Array.isArray(given) ? undefined : Object.keys(given)));
    this.ledger.excuseParts([race]);
    return steps;
  }

  continueAsNew(args: readonly unknown[]): Steps<never> {
    return this.#create({ kind: 'continue', args: this.encode(args, 'the arguments of continueAsNew') });
  }

  /** Applies the rules of {@link StepLedger} to the generator of a helper method. */
  track(generator: Steps<unknown>): Steps<unknown> {
    this.ledger.add(generator);
    generator[Symbol.iterator] = () => {
      this.ledger.use(generator);
      return generator;
    };
    return generator;
  }

  /** @param description Names the value in the message of the mistake, such as `the result`. */
  encode(value: unknown, description: string): Uint8Array {
    return this.#check(description, () =>
      checkReplySize(this.#codec.encode(value), 'too large', this.#semantics),
    );
  }

  /** A call that loses a race still has its effect, and the workflow would never learn of it. */
  #assertCanLose(request: Request): void {
    if (request.kind !== 'command' && request.kind !== 'service') return;
    if (request.isCancellable || request.undo) return;
    const alternative = request.kind === 'service' ? ', or the option isCancellable' : '';
    this.ledger.refuse(`race cannot stop ${request.name}; give that step an undo${alternative}`);
  }

  #fork(fork: Fork): Steps<never> {
    if (new Set(fork.parts).size < fork.parts.length)
      this.ledger.refuse(`${fork.kind} takes each step only once`);
    this.ledger.excuseParts(fork.parts);
    return this.#create(fork);
  }

  /** Returns a stand-in for a machine or a service, each of whose methods returns a step for that call. */
  #createStub(
    target: string,
    toRequest: (name: string, method: string, args: Uint8Array) => StepRequest,
  ): never {
    const get =
      (_stub: object, method: string) =>
      (...args: unknown[]) => {
        const name = `${target}.${method}`;
        return this.#create(toRequest(name, method, this.encode(args, `the arguments of ${name}`)));
      };
    return new Proxy({}, { get }) as never;
  }

  #create(request: Request): Steps<never> {
    if (this.#isTracing && 'name' in request) request.site = new Error(request.name);
    const { asSteps } = new SingleStep(request, this.ledger);
    this.ledger.add(asSteps);
    return asSteps;
  }

  #check<Result>(description: string, check: () => Result): Result {
    try {
      return check();
    } catch (thrown) {
      rethrowFault(thrown);
      // A getter may have thrown an error of the JavaScript engine, whose text differs between replicas.
      const isStable = thrown instanceof DecoraftError && thrown.cause === undefined;
      const problem = isStable ? getErrorMessageWithoutCode(thrown) : 'not plain data';
      return this.ledger.refuse(`${description}: ${problem}`);
    }
  }
}

/** @param names The names of the parts, unless they were a list. */
function* readWinner(race: Steps<Winner>, names: readonly string[] | undefined): Steps<unknown> {
  const { at, value } = yield* race;
  return names ? { name: names[at], value } : value;
}
