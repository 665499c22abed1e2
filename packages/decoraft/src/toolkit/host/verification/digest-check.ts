import {
  type CallsDiffered,
  encodeEngine,
  type FirstRun,
  formatEngine,
  readEntryApplied,
  readEntryFirstRun,
} from '../../protocol/index.js';
import type { Entry } from '../../raft/index.js';
import type { Replica } from '../../state-machine/index.js';
import { hasProposal } from '../containment/settlement.js';

/** A replica that lags keeps at most this many digests. It may drop them, because a later one covers their calls. */
const MAX_EXPECTED = 100_000;
const MAX_NAMED_METHODS = 10;

/** This process, as a `FirstRun.engine`. The simulator also runs in browsers. */
export const OWN_ENGINE = encodeEngine(globalThis.process?.versions?.node ?? '0');

/** The digest of this replica from one entry on, until the next entry that has changed it. */
interface OwnRun {
  readonly index: number;
  readonly digest: number;
  readonly methods: readonly string[];
}

/** Compares the digests of one replica with those of the first runs, whichever arrives first. For nodes and tools. */
export class DigestCheck {
  /** The first difference since the last {@link restart}. */
  difference: CallsDiffered | undefined;
  /** The last entry at which the digests were equal, or at which the check has started. */
  equalIndex = 0;
  /** The entry after which the check has started. This process has run all later ones. */
  startIndex = 0;
  /** The digest in the last entry that was read, or else that of the replica at the start. */
  loggedDigest: number;
  readonly #replica: Pick<Replica, 'appliedIndex' | 'digest'>;
  /** The first runs that the replica has not reached, by index. */
  readonly #expected = new Map<number, FirstRun>();
  /** Starts with the digest at {@link equalIndex}. The later ones have not been compared. */
  #own: OwnRun[] = [];
  #appliedIndex = 0;
  /** The index of the first run that has shown the {@link difference}. */
  #differingIndex = 0;
  /** See {@link discard}. */
  #discarded = { from: 0, to: 0 };

  constructor(replica: Pick<Replica, 'appliedIndex' | 'digest'>) {
    this.#replica = replica;
    this.loggedDigest = replica.digest.value;
    this.restart();
  }

  /** Whether the replica has yet to reach a known first run. Until then, its state may be wrong. */
  get isPending(): boolean {
    return this.#expected.size > 0;
  }

  /** Whether the replica has run calls since the last comparison. */
  get hasUncomparedCalls(): boolean {
    return this.#own.length > 1;
  }

  /** Takes the first run from a committed entry. */
  read(entry: Entry): void {
    const firstRun = hasProposal(entry) ? readEntryFirstRun(entry.data) : undefined;
    if (!firstRun) return;
    this.loggedDigest = firstRun.digest;
    this.expect(readEntryApplied(entry.data)!, firstRun);
  }

  /** Takes the digest that a leader had after the entry `index`. */
  expect(index: number, firstRun: FirstRun): void {
    if (this.#isDiscarded(index)) return;
    if (index <= this.#appliedIndex) return this.#compare(index, firstRun);
    if (this.#expected.size >= MAX_EXPECTED) this.#expected.clear();
    this.#expected.set(index, firstRun);
  }

  /** Must be called after each entry that the replica has applied. */
  applied(): void {
    const { appliedIndex: index, digest } = this.#replica;
    this.#appliedIndex = index;
    if (digest.value !== this.#own.at(-1)!.digest)
      this.#own.push({ index, digest: digest.value, methods: digest.methods });
    this.#compareExpected(index);
  }

  /** Must be called after the replica has restored a snapshot. */
  restart(): void {
    const { appliedIndex: index, digest } = this.#replica;
    this.difference = undefined;
    this.startIndex = index;
    this.equalIndex = index;
    this.#appliedIndex = index;
    this.#own = [{ index, digest: digest.value, methods: [] }];
    for (const expected of this.#expected.keys()) if (expected < index) this.#expected.delete(expected);
    this.#compareExpected(index);
  }

  /** Takes the state of the replica for right, and forgets all first runs so far. */
  accept(): void {
    this.#expected.clear();
    this.restart();
  }

  /** Ignores the first runs from one entry until before another, and a difference that they have shown. */
  discard(from: number, to: number): void {
    const earlier = this.#discarded;
    this.#discarded = { from: from <= earlier.to ? Math.min(from, earlier.from) : from, to };
    for (const index of this.#expected.keys()) if (this.#isDiscarded(index)) this.#expected.delete(index);
    if (this.#isDiscarded(this.#differingIndex)) this.difference = undefined;
  }

  #isDiscarded(index: number): boolean {
    return this.#discarded.from <= index && index < this.#discarded.to;
  }

  #compareExpected(index: number): void {
    const firstRun = this.#expected.get(index);
    if (!firstRun) return;
    this.#expected.delete(index);
    this.#compare(index, firstRun);
  }

  #compare(index: number, firstRun: FirstRun): void {
    if (this.difference || index < this.equalIndex) return;
    const at = this.#own.findLastIndex((own) => own.index <= index);
    if (this.#own[at]!.digest === firstRun.digest) {
      this.equalIndex = index;
      if (at > 0) this.#own.splice(0, at);
      return;
    }
    const suspects = this.#own.slice(1, at + 1);
    this.#differingIndex = index;
    this.difference = {
      kind: 'calls-differed',
      firstIndex: suspects[0]?.index ?? index,
      index: suspects.at(-1)?.index ?? index,
      methods: [...new Set(suspects.flatMap(({ methods }) => methods))].slice(0, MAX_NAMED_METHODS),
      firstEngine: formatEngine(firstRun.engine),
      engine: formatEngine(OWN_ENGINE),
    };
  }
}
