import { concatBytes } from '../../../base/index.js';
import type { RegisteredMachine } from '../../replica/machines/registration.js';
import { openMachineState } from '../../fields/machine-state.js';

/** After a comparison, a method skips one call per 16 KiB of state, so none for a smaller state. */
const BYTES_PER_SKIP = 16 * 1024;
/** A method that has been compared this often counts as busy. */
const BUSY_COMPARISONS = 100;
/** Replaces {@link BYTES_PER_SKIP} for a busy method. */
const BUSY_BYTES_PER_SKIP = 1024;
/** States above this size are not compared. */
const MAX_COMPARED_BYTES = 1024 * 1024;
/** How many calls to skip after a state was found to be too large. */
const TOO_LARGE_SKIPS = 10_000;

/** The sampling of one method of one machine or entity. */
interface MethodSampling {
  comparisons: number;
  /** How many calls to skip before the next comparison. */
  skips: number;
}

/**
 * Decides when to compare the state of a machine before and after a call, in development.
 *
 * A comparison encodes the whole state several times, so large states are compared less often. Even 16 KiB
 * take milliseconds, which would limit an import or a replay of the log to a few hundred commands per second.
 * So busy methods are compared less often too. Each method counts for itself: a busy method must not hide the
 * calls of a rare one.
 */
export class StateComparisonSampler {
  /** By the instance of a machine, and by the name of its method. */
  readonly #samplings = new WeakMap<object, Map<string, MethodSampling>>();

  /** Returns the encoded state, or `undefined` if this call is skipped. */
  maybeEncode(machine: RegisteredMachine, method: string): Uint8Array | undefined {
    const sampling = this.#getSampling(machine.instance, method);
    if (sampling.skips > 0) {
      sampling.skips--;
      return undefined;
    }
    const state = encodeForComparison(machine);
    sampling.comparisons++;
    const bytesPerSkip = sampling.comparisons < BUSY_COMPARISONS ? BYTES_PER_SKIP : BUSY_BYTES_PER_SKIP;
    sampling.skips = state ? Math.floor(state.length / bytesPerSkip) : TOO_LARGE_SKIPS;
    return state;
  }

  #getSampling(instance: object, method: string): MethodSampling {
    const methods = this.#samplings.get(instance) ?? new Map<string, MethodSampling>();
    const sampling = methods.get(method) ?? { comparisons: 0, skips: 0 };
    this.#samplings.set(instance, methods.set(method, sampling));
    return sampling;
  }
}

/** Returns the encoded state, or `undefined` if it is too large or invalid. */
export function encodeForComparison(machine: RegisteredMachine): Uint8Array | undefined {
  const pieces: Uint8Array[] = [];
  try {
    const source = openMachineState(machine);
    let size = 0;
    for (let piece = source.next(); piece; piece = source.next()) {
      pieces.push(piece);
      size += piece.length;
      if (size > MAX_COMPARED_BYTES) {
        source.close();
        return undefined;
      }
    }
  } catch {
    // Snapshots report states that cannot be encoded.
    return undefined;
  }
  return concatBytes(pieces);
}
