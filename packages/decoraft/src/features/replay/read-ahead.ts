import { beginRun, type CallPosition, DecoraftError, noopLogger } from '../../toolkit/base/index.js';
import { type DigestCheck, endDecided, Settlement } from '../../toolkit/host/index.js';
import type { Entry } from '../../toolkit/raft/index.js';
import { openProcessSandbox } from '../../toolkit/sandbox/index.js';
import {
  type CallSupervisor,
  type Decision,
  LocalSupervisor,
  type UserCall,
} from '../../toolkit/state-machine/index.js';
import type { Chain } from './history.js';

/** The time limit of the last calls of a chain. Generous, because the cluster's setting is not known here. */
const LIMIT_MS = 10_000;
const LARGE_LIMIT_MS = 100_000;

/**
 * Reads a chain ahead of its replay, because a verdict follows the call that it fails. The last entries of a chain may
 * have a verdict that the chain lacks. So their calls run with limits, and a fault ends the replay.
 */
export class ReadAhead implements CallSupervisor {
  /** The reason why a call was suspended. */
  failure: unknown;
  readonly #chain: Chain;
  readonly #check: DigestCheck | undefined;
  readonly #settlement = new Settlement();
  readonly #local = new LocalSupervisor();
  /** Ends the run of the current call. */
  #end = (): Decision => this.#local.end();

  /** @param check Receives the digests, which also follow their calls. */
  constructor(chain: Chain, check: DigestCheck | undefined) {
    this.#check = check;
    this.#chain = chain;
  }

  /** Like `Chain.entries`, but yields an entry only when all verdicts on it have been read. Call it once. */
  async *entries(first: number, last: number): AsyncGenerator<readonly Entry[]> {
    const settlement = this.#settlement;
    let waiting: Entry[] = [];
    for await (const entries of this.#chain.entries(first, this.#chain.end.index)) {
      for (const entry of entries) {
        settlement.read(entry);
        this.#check?.read(entry);
        if (entry.index <= last) waiting.push(entry);
      }
      const { settledIndex } = settlement;
      yield waiting.filter(({ index }) => index <= settledIndex);
      if (settledIndex >= last) return;
      waiting = waiting.filter(({ index }) => index > settledIndex);
      settlement.applied(settledIndex);
    }
    yield waiting;
  }

  begin(call: UserCall, position: CallPosition | undefined): Decision {
    if (!position) {
      this.#end = () => this.#local.end();
      return this.#local.begin(call);
    }
    const verdict = this.#settlement.findVerdict(position, call);
    if (verdict) return { kind: 'verdict', verdict };
    if (this.#settlement.isDecided(position)) {
      this.#end = () => endDecided(call, position);
      return beginRun();
    }
    const { group } = this.#chain;
    const limited = createLocalSupervisor(group, (problem) => {
      throw new DecoraftError(
        'ResourceExhausted',
        `the history of group ${group} ends before the cluster had decided entry ${position.index}; select the state ` +
          `before it with --group ${group} --before ${position.index}. ${problem}`,
      );
    });
    this.#end = () => limited.end();
    return limited.begin(call);
  }

  end(): Decision {
    try {
      return this.#end();
    } catch (thrown) {
      this.failure = thrown;
      return { kind: 'wait' };
    }
  }
}

/** For calls that no cluster has decided: runs each within the limits, and fails it after a fault. */
export function createLocalSupervisor(group: string, onFault?: (problem: string) => void): LocalSupervisor {
  const sandbox = openProcessSandbox({ group, directory: undefined, logger: noopLogger });
  return new LocalSupervisor(sandbox, ({ isLarge }) => (isLarge ? LARGE_LIMIT_MS : LIMIT_MS), onFault);
}
