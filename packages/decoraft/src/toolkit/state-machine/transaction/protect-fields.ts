/**
 * Restores the fields of a machine after a command has thrown: with the undo log, or else with a checkpoint
 * from just before that command. Both methods give the same state.
 */
import { rethrowFault } from '../../base/index.js';
import type { MethodProof } from '../../protocol/index.js';
import type { Digest } from '../fields/digest.js';
import { adoptState } from '../fields/machine-state.js';
import { Checkpoint, type WriteObserver } from '../fields/object-graph.js';
import type { ProxyCache } from '../fields/proxies/proxy-cache.js';
import { UndoLog } from '../fields/undo-log.js';
import { digestFields } from '../fields/value-digest.js';
import type { RegisteredMachine } from '../machines/registration.js';
import type { CopyOnWrite } from '../machines/machine-views.js';
import type { CommandMeter } from '../seams/seams.js';
import type { WriteSet } from '../live/reads.js';

/** The parts of a node that follow the changes of a single machine. */
export interface ChangeObservers {
  /** Set if the machine has live queries. */
  readonly writes?: WriteSet | undefined;
  /** Set while a snapshot reads the machine. */
  readonly views?: CopyOnWrite | undefined;
  /** Set if a user pays for the fields. It may refuse the command. */
  readonly meter?: CommandMeter | undefined;
  /** Set in place of the meter, if the command will be undone. */
  readonly rehearsal?: WriteObserver;
}

/** The fields of one instance during one run. The methods are in the order of their calls. */
export interface ProtectedFields {
  /** `undefined` unless an undo log records the changes. It must be opened before the first. */
  readonly log?: UndoLog;
  /** Checks and copies the stored values. Throws for a value that is not data. */
  prepare(method: string): void;
  /** Returns the objects that the fields hold, or have held during the run, as the command sees them. Omits proxies. */
  listObjects(): readonly object[];
  /** Makes the changes final. Cannot fail. */
  commit(): void;
  /** Adds the stored values to a digest. */
  addChangesTo(digest: Digest): void;
  /** May take the place of any step, but must not follow {@link commit}. */
  rollBack(): void;
}

/** For Decoraft's own machines without rollback, and for the copy of a rehearsal. */
export const UNPROTECTED: ProtectedFields = {
  prepare() {},
  listObjects: () => [],
  commit() {},
  addChangesTo() {},
  rollBack() {},
};

export class LoggedFields implements ProtectedFields {
  readonly log: UndoLog;

  constructor(
    machine: RegisteredMachine,
    observers: ChangeObservers,
    cache?: ProxyCache,
    proof?: MethodProof,
  ) {
    const { meter, rehearsal, views, writes } = observers;
    this.log = new UndoLog(
      machine,
      combineObservers(combineObservers(writes, views), meter?.observer ?? rehearsal),
      cache,
      proof,
    );
    if (writes) writes.isComplete = true;
  }

  prepare(): void {
    this.log.prepare();
  }

  listObjects(): readonly object[] {
    return this.log.listObjects();
  }

  commit(): void {
    this.log.commit();
  }

  addChangesTo(digest: Digest): void {
    this.log.addWritesTo(digest);
  }

  rollBack(): void {
    this.log.rollBack();
  }
}

/** For a command whose changes the undo log cannot record. Costs two copies of the state. */
export class CheckpointedFields implements ProtectedFields {
  readonly #machine: RegisteredMachine;
  readonly #checkpoint: Checkpoint;
  #adopted: readonly object[] = [];

  constructor(machine: RegisteredMachine, { meter, views, writes }: ChangeObservers, cache: ProxyCache) {
    cache.invalidate(machine.instance);
    if (writes) writes.isComplete = false;
    views?.settle();
    meter?.beforeCheckpoint();
    machine.footprint?.grow(Infinity);
    this.#machine = machine;
    this.#checkpoint = new Checkpoint(machine.instance);
    rethrowFault();
  }

  prepare(method: string): void {
    this.#adopted = adoptState(this.#machine, `${this.#machine.name}.${method}`);
  }

  listObjects(): readonly object[] {
    return this.#checkpoint.listObjects().concat(this.#adopted);
  }

  commit(): void {}

  addChangesTo(digest: Digest): void {
    digestFields(digest, this.#machine);
  }

  rollBack(): void {
    this.#checkpoint.restore();
  }
}

/** Passes the changes of a command to both observers. */
function combineObservers(
  one: WriteObserver | undefined,
  other: WriteObserver | undefined,
): WriteObserver | undefined {
  return one && other ? notifyAll([one, other]) : (one ?? other);
}

/** A function of its own, because each call of a function with closures allocates their scope. */
function notifyAll(observers: readonly WriteObserver[]): WriteObserver {
  return {
    write: (target, key) => observers.forEach((observer) => observer.write(target, key)),
    replace: (...change) => observers.forEach((observer) => observer.replace?.(...change)),
  };
}

/** Calls `run` once and returns a function that repeats its result or error. */
export function memoizeOutcome<Result>(run: () => Result): () => Result {
  try {
    const result = run();
    return () => result;
  } catch (thrown) {
    return () => {
      throw thrown;
    };
  }
}
