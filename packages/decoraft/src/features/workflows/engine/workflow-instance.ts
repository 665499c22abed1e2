/**
 * Creates the object on which the `@workflow` method runs. That object is not the entity of the run, for two
 * reasons. It has the class of the run's release, while the entity has the current class. And it has no
 * access to the running command, so the workflow cannot cause an effect that each replay would repeat.
 */
import {
  ANONYMOUS,
  copyPrincipal,
  DecoraftError,
  getActor,
  keyToBytes,
} from '../../../toolkit/base/index.js';
import {
  type CommandContext,
  getRunning,
  type Running,
  setKey,
  StateMachine,
} from '../../../toolkit/state-machine/api/machine.js';
import type { MachineClass } from '../../../toolkit/state-machine/machines/definition.js';
import type { Journal } from './journal.js';
import type { StepFactory } from './step-factory.js';
import type { Runnable, Steps } from './steps.js';
import { getSemantics } from '../../../toolkit/state-machine/semantics/versions.js';
import { instantiate } from '../../../toolkit/state-machine/realm/realm.js';
import { SeededSources, type Sources } from '../../../toolkit/state-machine/realm/sources.js';

type Helper = (this: StateMachine, ...args: unknown[]) => Steps<unknown>;

/** Takes the place of the running command. Its `context` has the same values in every replay. */
export class WorkflowContext implements Running {
  readonly steps: StepFactory;
  /** The end of the last step that the workflow has received, or else the start of its journal. */
  timeMs: number;
  /** The owner that the workflow has declared so far. `Execution` passes it to the command. */
  owner: string | undefined;
  readonly sources: Sources;
  readonly #constants: Pick<CommandContext, 'principal' | 'random' | 'randomUUID'>;

  constructor(steps: StepFactory, { createdMs, principal = ANONYMOUS, seed, semanticsVersion }: Journal) {
    const { createRandom } = getSemantics(semanticsVersion).commands;
    this.steps = steps;
    this.timeMs = createdMs;
    this.sources = new SeededSources({ seed: keyToBytes(seed), index: 0, ordinal: 0 }, () => this.timeMs);
    this.#constants = { principal: copyPrincipal(principal), ...createRandom(keyToBytes(seed), 0, 0) };
  }

  get context(): CommandContext {
    // The position in the log differs from replay to replay, so the workflow only sees zeros.
    return { index: 0, ordinal: 0, term: 0, time: this.timeMs, session: undefined, ...this.#constants };
  }

  get timers(): never {
    return this.refuseEffect();
  }

  destroy(): never {
    return this.refuseEffect();
  }

  declareOwner(owner: string): void {
    this.owner = owner;
  }

  refuseEffect(): never {
    return this.steps.ledger.refuse(
      'a workflow only acts through steps; use yield* with this.call(…) or this.sleep(…), and throw to end it',
    );
  }
}

export function createWorkflowInstance(type: MachineClass, id: string, journal: Journal): Runnable {
  const instance = instantiate(type as new () => Runnable);
  setKey(instance, id);
  // The getter `Workflow.startedBy` reads the journal, which this instance does not have.
  Object.defineProperty(instance, 'startedBy', { value: getActor(journal.principal) });
  return Object.defineProperties(instance, getTrackedHelpers(type));
}

/** @throws DecoraftError `InvalidArgument` unless the code of a run is using this instance. */
export function getStepFactory(instance: StateMachine): StepFactory {
  const running = getRunning(instance, 'call');
  if (running instanceof WorkflowContext) return running.steps;
  throw new DecoraftError(
    'InvalidArgument',
    'a signal cannot have steps; return a value for `run` to act on',
  );
}

/** Returns the fields that the user's class declares. Names of the engine begin with `$`. */
export function listUserFields(instance: StateMachine): [name: string, value: unknown][] {
  return Object.entries(instance).filter(([name]) => !name.startsWith('$'));
}

const helpersByClass = new WeakMap<MachineClass, PropertyDescriptorMap>();

/** Returns replacements for the generator methods of a class, whose generators must run exactly once. */
function getTrackedHelpers(type: MachineClass): PropertyDescriptorMap {
  const known = helpersByClass.get(type);
  if (known) return known;
  const helpers: PropertyDescriptorMap = {};
  const seen = new Set(['run']);
  for (let owner = type.prototype; owner instanceof StateMachine; owner = Object.getPrototypeOf(owner)) {
    for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(owner as object))) {
      const isGenerator = Object(value)[Symbol.toStringTag] === 'GeneratorFunction';
      if (isGenerator && !seen.has(name)) helpers[name] = { value: trackHelper(value) };
      seen.add(name);
    }
  }
  helpersByClass.set(type, helpers);
  return helpers;
}

function trackHelper(helper: Helper): Helper {
  return function (...args) {
    return getStepFactory(this).track(helper.apply(this, args));
  };
}
