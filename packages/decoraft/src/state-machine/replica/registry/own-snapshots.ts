/**
 * # Single machines with their own `snapshot()`
 *
 * The fields of such a machine may hold anything, so only its hooks show whether a state can be saved. One value that
 * they refuse would stop all snapshots of the group. There are two defences:
 *
 * 1. While the state is small, each command tests the hooks, as it does for an entity, and fails if they do.
 * 2. For a larger state, that would cost too much. If its `snapshot()` fails, the switch to the next release runs
 *    the `snapshot()` of that release instead: see `encodeWithClass`.
 */
import { ByteReader, ByteWriter, concatBytes, runUserCode, withoutLimits } from '../../../base/index.js';
import { type MachineId, readMany } from '../../../protocol/index.js';
import type { SemanticsSource } from '../../semantics/versions.js';
import {
  adoptState,
  encodeMachineState,
  openMachineState,
  resetMachineState,
} from '../../state/machine-state.js';
import type { LiveResults } from '../execution/live-queries.js';
import { isOwnMachine, type UserCalls } from '../execution/user-calls.js';
import { SUSPENDED } from '../common/entry-result.js';
import type { PausableWork } from '../common/pausable.js';
import type { MachineViews } from '../execution/machine-views.js';
import type { Section } from '../common/sections.js';
import { constructLike } from '../machines/definition.js';
import type { MachineRegistry } from './machine-registry.js';
import type { RegisteredMachine } from '../machines/registration.js';
import { testedStates } from '../machines/state-rescue.js';

interface Core extends SemanticsSource {
  readonly calls: UserCalls;
  readonly live: LiveResults;
  readonly machines: MachineRegistry;
  readonly views: MachineViews;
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
    const { calls } = this.#core;
    this.#keep(machine, undefined);
    if (!hasOwnSnapshot(machine)) return;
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
      if (state) this.#core.calls.digest.running.addBytes(state);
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
