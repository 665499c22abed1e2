import { stableHash } from '../../../../src/toolkit/base/index.js';
import {
  changeConfiguration,
  type Configuration,
  decodeConfigurationChange,
  type Entry,
  type Index,
  toIndex,
  type Term,
  toTerm,
} from '../../../../src/toolkit/raft/index.js';
import type { Snapshot } from './memory-log.js';
import { bytes, getText } from './words.js';

/** A snapshot of the applied state. */
export interface Image extends Snapshot {
  readonly entries?: readonly Entry[];
}

/** The state of a state machine after an entry. */
export interface MachineState {
  readonly index: Index;
  readonly term: Term;
  /** A hash of all entries so far. Two machines with the same hash have applied the same entries. */
  readonly hash: number;
  readonly configuration: Configuration;
}

/** A minimal state machine: its applied entries and a hash chain over them. */
export class Machine {
  #states: MachineState[];
  #entries: Entry[] = [];

  constructor(configuration: Configuration, image?: Image) {
    this.#states = [{ index: toIndex(0), term: toTerm(0), hash: 0, configuration }];
    if (image) this.restore(image);
  }

  get state(): MachineState {
    const state = this.#states.at(-1);
    if (!state) throw new Error('a machine has a state');
    return state;
  }

  /** All applied entries, including those of the snapshot from which it was restored. */
  get entries(): readonly Entry[] {
    return this.#entries;
  }

  /** The state after entry `at`; `undefined` before the restored snapshot. */
  stateAt(at: number): MachineState | undefined {
    const first = this.#states[0];
    return first && this.#states[at - first.index];
  }

  apply(entries: readonly Entry[]): void {
    for (const entry of entries) {
      const { configuration, hash, index: before } = this.state;
      if (entry.index !== before + 1)
        throw new Error(`broken: entry ${entry.index} was applied after ${before}`);
      this.#entries.push(entry);
      this.#states.push({
        index: entry.index,
        term: entry.term,
        hash: stableHash(`${hash} ${entry.term} ${entry.kind} ${getText(entry.data)}`),
        configuration: entry.kind === 'normal' ? configuration : changed(configuration, entry),
      });
    }
  }

  /** Takes a snapshot of the state at `at`, which must be known. */
  snapshot(at: number): Image {
    const state = this.stateAt(at);
    if (!state) throw new Error(`the state at ${at} is not known`);
    const { configuration, hash, index: reached, term: inTerm } = state;
    const entries = this.#entries.filter((entry) => entry.index <= at);
    return { index: reached, term: inTerm, configuration, data: bytes(String(hash)), entries };
  }

  restore({ configuration, data, entries = [], index: reached, term: inTerm }: Image): void {
    this.#states = [{ index: reached, term: inTerm, hash: Number(getText(data)), configuration }];
    this.#entries = [...entries];
  }
}

/** An invalid change has no effect, on any server. */
function changed(configuration: Configuration, { data }: Entry): Configuration {
  try {
    return changeConfiguration(configuration, decodeConfigurationChange(data));
  } catch {
    return configuration;
  }
}
