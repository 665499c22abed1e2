/**
 * # Single machines with their own `snapshot()`
 *
 * The fields of such a machine may hold anything, so only its hooks show whether a state can be saved. One value that
 * they refuse would stop all snapshots of the group. There are two defences:
 *
 * 1. While the state is small, each command tests the hooks, as it does for an entity, and fails if they do.
 * 2. For a larger state, that would cost too much. If its `snapshot()` fails, the switch to the next release runs
 *    the `snapshot()` of that release instead: see {@link encodeWithClass}.
 */
import {
  ByteReader,
  ByteWriter,
  concatBytes,
  DecoraftError,
  runUserCode,
  withoutLimits,
} from '../../../base/index.js';
import { type MachineId, readMany } from '../../../protocol/index.js';
import { isEvent } from '../../api/event.js';
import type { StateMachine } from '../../api/machine.js';
import type { SemanticsSource } from '../../semantics/versions.js';
import { hasLibraries } from '../../state/evaluations.js';
import {
  adoptState,
  encodeMachineState,
  isData,
  openMachineState,
  resetMachineState,
} from '../../state/machine-state.js';
import { evaluateForOldObjects } from '../../state/source-lines.js';
import type { LiveResults } from '../calls/live-queries.js';
import { isOwnMachine, type UserCalls } from '../calls/user-calls.js';
import { SUSPENDED } from '../entry-result.js';
import type { PausableWork } from '../pausable.js';
import type { MachineViews } from '../snapshot/replica-view.js';
import type { Section } from '../snapshot/sections.js';
import { constructAsRecorded, constructLike, getArguments, type MachineClass } from './definition.js';
import type { MachineRegistry } from './machine-registry.js';
import type { RegisteredMachine } from './registration.js';

interface Core extends SemanticsSource {
  readonly calls: UserCalls;
  readonly live: LiveResults;
  readonly machines: MachineRegistry;
  readonly views: MachineViews;
}

/** The encoded state of each tested machine, as its last successful command has left it. */
const testedStates = new WeakMap<RegisteredMachine, Uint8Array>();

/** Must be called when a machine switches its class, or is restored. */
export function forgetTestedState(machine: RegisteredMachine): void {
  testedStates.delete(machine);
}

/** Whether a machine of the user is a single one with its own `snapshot()`. */
export function hasOwnSnapshot(machine: RegisteredMachine): boolean {
  return machine.instance.snapshot !== undefined && !machine.entityOptions && !isOwnMachine({ machine });
}

export class OwnSnapshots {
  readonly section: Section = {
    name: 'own-snapshots',
    save: () => {
      const writer = new ByteWriter().u32(this.#tested.size);
      for (const id of this.#tested) writer.u32(id);
      return this.#tested.size > 0 ? { head: writer.finish() } : undefined;
    },
    decode: (data) => {
      const reader = data && new ByteReader(data.head);
      const ids = reader ? readMany(reader, () => reader.u32() as MachineId) : [];
      return () => (this.#tested = new Set(ids));
    },
    convertForRestore: (head) => head,
  };
  readonly #core: Core;
  /** The machines whose commands test the hooks. Replicated, because learning the size of a state costs a snapshot. */
  #tested = new Set<MachineId>();

  constructor(core: Core) {
    this.#core = core;
  }

  /** Decides whether the commands of a machine test its hooks. Must follow each change of its code or of the semantics. */
  *examine(machine: RegisteredMachine): PausableWork {
    const { calls, semantics } = this.#core;
    this.#keep(machine, undefined);
    if (semantics.ownSnapshots.maxTestedBytes === 0 || !hasOwnSnapshot(machine)) return;
    this.#keep(machine, yield* trySnapshot(calls, machine, () => this.#testHooks(machine)));
  }

  /** Must be called when the replica is restored. Throws like `encodeMachineState`. */
  restored(): void {
    for (const machine of this.#core.machines.active()) {
      if (this.#tested.has(machine.id)) testedStates.set(machine, encodeMachineState(machine));
    }
  }

  /** Must follow each successful command, within its call. If a hook fails, this undoes the command's fields and throws. */
  verify(machine: RegisteredMachine): void {
    if (!this.#tested.has(machine.id)) return;
    try {
      const state = this.#testHooks(machine);
      this.#keep(machine, state);
      if (state) this.#core.calls.digest.running?.addBytes(state);
    } catch (thrown) {
      // `restore()` changes objects that open snapshots and live queries have read.
      this.#core.views.settle(machine.id);
      this.#core.live.find(machine.id)?.invalidateAll();
      withoutLimits(() => resetMachineState(machine, testedStates.get(machine)!));
      throw thrown;
    }
  }

  #keep(machine: RegisteredMachine, state: Uint8Array | undefined): void {
    if (state) {
      this.#tested.add(machine.id);
      testedStates.set(machine, state);
    } else {
      this.#tested.delete(machine.id);
      testedStates.delete(machine);
    }
  }

  /** Saves the state, and restores a copy from it. Returns the saved state, or `undefined` if that is too large. */
  #testHooks(machine: RegisteredMachine): Uint8Array | undefined {
    const state = encodeUpTo(machine, this.#core.semantics.ownSnapshots.maxTestedBytes);
    if (!state) return undefined;
    const copy = { ...machine, instance: runUserCode(() => constructLike(machine.instance)) };
    adoptState(copy, machine.name);
    resetMachineState(copy, state);
    // A restored replica must be able to take a snapshot too.
    encodeMachineState(copy);
    return state;
  }
}

/** Runs `encode` as a step of the entry. Returns `undefined` if it fails, on all replicas alike. */
export function trySnapshot(
  calls: UserCalls,
  machine: RegisteredMachine,
  encode: () => Uint8Array | undefined,
): PausableWork<Uint8Array | undefined> {
  return calls.step(() => {
    try {
      return calls.runLogged({ machine, method: `${machine.name}.snapshot`, isLarge: true }, encode);
    } catch (thrown) {
      if (thrown === SUSPENDED) throw thrown;
      return undefined;
    }
  });
}

function encodeUpTo(machine: RegisteredMachine, maxBytes: number): Uint8Array | undefined {
  const source = openMachineState(machine);
  const pieces: Uint8Array[] = [];
  let bytes = 0;
  for (let piece = source.next(); piece; piece = source.next()) {
    pieces.push(piece);
    bytes += piece.length;
    if (bytes > maxBytes) break;
  }
  source.close();
  return bytes > maxBytes ? undefined : concatBytes(pieces);
}

/**
 * Encodes the fields of `holder` with the `snapshot()` of the class of `encoder`. Changes neither.
 *
 * @throws DecoraftError `InvalidArgument` if that class has further fields; like `encodeMachineState`.
 */
export function encodeWithClass(holder: RegisteredMachine, encoder: RegisteredMachine): Uint8Array {
  const type = withoutLimits(() => evaluateForOldObjects(encoder.instance.constructor as MachineClass));
  const { encoded } = getArguments(encoder.instance);
  const instance = runUserCode(() => constructAsRecorded(type, encoded, encoder.instance));
  // The new code might save the initial value of a renamed field, instead of the state.
  const [added] = Object.keys(readFields(instance))
    .filter((field) => !Object.hasOwn(holder.instance, field))
    .toSorted();
  if (added !== undefined) {
    const problem = `the active snapshot() of ${holder.name} fails, and the new class has the further field ${added}`;
    throw new DecoraftError(
      'InvalidArgument',
      `${problem}; first deploy a release that only corrects snapshot()`,
    );
  }
  return encodeMachineState({ ...encoder, instance: Object.assign(instance, readFields(holder.instance)) });
}

/** Encodes a machine whose code is discarded. Runs that code only if its objects hold the one copy of the state. */
export function encodeDiscarded(machine: RegisteredMachine): Uint8Array {
  const { instance } = machine;
  const tested = testedStates.get(machine);
  if (tested) return tested;
  const fields = readFields(instance);
  if (!hasLibraries(instance.constructor) || !isData(fields)) return encodeMachineState(machine);
  return encodeMachineState({ ...machine, instance: Object.assign(constructLike(instance), fields) });
}

function readFields(instance: StateMachine): Record<string, unknown> {
  return Object.fromEntries(Object.entries(instance).filter(([, value]) => !isEvent(value)));
}
