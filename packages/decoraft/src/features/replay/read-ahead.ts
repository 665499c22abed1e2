import { type CallPosition, DecoraftError, noopLogger } from '../../toolkit/base/index.js';
import { type DigestCheck, runDecided, Settlement } from '../../toolkit/host/index.js';
import { describeFault } from '../../toolkit/protocol/index.js';
import type { Entry } from '../../toolkit/raft/index.js';
import { openProcessSandbox } from '../../toolkit/sandbox/index.js';
import {
  CallFailed,
  type CallSupervisor,
  type Finished,
  type LoggedResult,
  runAlone,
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
  readonly runLocal = runAlone;
  readonly #chain: Chain;
  readonly #check: DigestCheck | undefined;
  readonly #settlement = new Settlement();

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

  runLogged<Value>(call: UserCall, position: CallPosition, body: () => Value): LoggedResult<Value> {
    const settlement = this.#settlement;
    const verdict = settlement.findVerdict(position, call);
    if (verdict) return { kind: 'failed', verdict };
    try {
      return settlement.isDecided(position)
        ? runDecided(call, position, body)
        : this.#runLimited(call, position, body);
    } catch (thrown) {
      this.failure = thrown;
      return { kind: 'suspended' };
    }
  }

  #runLimited<Value>(call: UserCall, position: CallPosition, body: () => Value): LoggedResult<Value> {
    const { group } = this.#chain;
    const sandbox = openProcessSandbox({ group, directory: undefined, logger: noopLogger });
    const isLarge = call.isLarge === true;
    const result = sandbox.run(
      { call, position, isLarge, isSuspect: true, limitMs: isLarge ? LARGE_LIMIT_MS : LIMIT_MS },
      body,
    );
    if (result.kind !== 'fault') return result;
    throw new DecoraftError(
      'ResourceExhausted',
      `the history of group ${group} ends before the cluster had decided entry ${position.index}; select the state ` +
        `before it with --group ${group} --before ${position.index}. ${describeFault(call.method, result.fault)}`,
    );
  }
}

/** For calls that no cluster has decided: runs each within the limits, and fails it after a fault. */
export function createLocalSupervisor(group: string, onFault?: (problem: string) => void): CallSupervisor {
  const sandbox = openProcessSandbox({ group, directory: undefined, logger: noopLogger });
  const runLocal = <Value>(call: UserCall, body: () => Value): Finished<Value> => {
    const isLarge = call.isLarge === true;
    const limitMs = isLarge ? LARGE_LIMIT_MS : LIMIT_MS;
    const result = sandbox.run({ call, position: undefined, isLarge, isSuspect: true, limitMs }, body);
    if (result.kind !== 'fault') return result;
    onFault?.(describeFault(call.method, result.fault));
    return { kind: 'threw', thrown: new CallFailed(call.method, result.fault) };
  };
  return { runLocal, runLogged: (call, _position, body) => runLocal(call, body) };
}
