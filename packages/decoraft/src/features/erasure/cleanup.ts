/** Calls `beforeErasure()`. No outcome of that method stops an erasure. */
import type { Principal } from '../../toolkit/base/index.js';
import {
  type EntityAddress,
  type FailedCleanup,
  type MachineId,
  type MessageError,
} from '../../toolkit/protocol/index.js';
import { hashString } from '../../toolkit/rows/index.js';
import type { Replica } from '../../toolkit/state-machine/index.js';
import { callHook } from '../../toolkit/state-machine/instances/operation.js';
import type { CommandMethod } from '../../toolkit/state-machine/instances/command-method.js';
import { toErrorOutcome } from '../../toolkit/state-machine/entry/entry-result.js';
import type { RegisteredMachine } from '../../toolkit/state-machine/machines/registration.js';
import type { PausableWork } from '../../toolkit/state-machine/entry/pausable.js';
import type { ReplicaFeature } from '../../toolkit/state-machine/seams/seams.js';
import { createSection } from '../../toolkit/state-machine/sections/sections.js';
import { findStore } from './search.js';

/** Not the operator, whose rights would pass to runs with arguments that the erased user has chosen. */
const ERASURE: Principal = { id: 'decoraft:erasure', roles: [] };

const SKIPPED: MessageError = {
  code: 'ResourceExhausted',
  message:
    'beforeErasure() was skipped, because it has just exceeded a limit in another entity of this machine',
};

const EARLIER = "beforeErasure() has failed in an earlier attempt; the leader's log has the error";

export type CleanupFailures = readonly Omit<FailedCleanup, 'group'>[];

export class Cleanups implements ReplicaFeature {
  readonly section = createSection<readonly [hash: string, code: string][]>({
    name: 'erasure.cleanups',
    save: () => (this.#errorCodes.size > 0 ? [...this.#errorCodes] : undefined),
    restore: (codes) => void (this.#errorCodes = new Map(codes)),
  });
  readonly #replica: Replica;
  /**
   * The latest failures, by the hash of their entity, the oldest first. A slow cleanup makes the operator's client
   * repeat its request. The entity is gone by then, but the response must still report the failure.
   */
  #errorCodes = new Map<string, string>();

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  *run(entities: readonly EntityAddress[]): PausableWork<CleanupFailures> {
    const replica = this.#replica;
    const failures: CleanupFailures[number][] = [];
    // Each endless loop pauses the group for the whole time limit of a call.
    const faulty = new Set<MachineId>();
    for (const { key, machine } of entities) {
      const store = findStore(replica, machine);
      if (!store?.machine.instance.beforeErasure) continue;
      const { name } = store.machine;
      const hash = hashString(`${machine}/${key}`);
      if (!replica.features.ownership.holds(machine, key) || !store.readRecord(key)) {
        const code = this.#errorCodes.get(hash);
        if (code) failures.push({ machine: name, key, error: `${code}: ${EARLIER}` });
        continue;
      }
      const error = faulty.has(machine)
        ? SKIPPED
        : yield* replica.calls.step(() => runHook(replica, store.machine, key));
      this.#record(hash, name, error);
      if (error) failures.push({ machine: name, key, error: `${error.code}: ${error.message}` });
      if (error?.code === 'ResourceExhausted') faulty.add(machine);
      yield;
    }
    return failures;
  }

  #record(hash: string, machine: string, error: MessageError | undefined): void {
    const { effects, semantics, visibleIndex: index } = this.#replica;
    this.#errorCodes.delete(hash);
    if (!error) return;
    const { code, message } = error;
    effects.addEffects([{ kind: 'cleanup-failed', index, machine, code, message }]);
    this.#errorCodes.set(hash, code);
    const [oldest] = this.#errorCodes.keys();
    if (this.#errorCodes.size > semantics.erasures.maxFailedCleanups) this.#errorCodes.delete(oldest!);
  }
}

function runHook(replica: Replica, machine: RegisteredMachine, key: string): MessageError | undefined {
  const { codec, commands, dispatcher } = replica;
  const name = 'beforeErasure';
  const method: CommandMethod = {
    machine,
    name,
    where: `${machine.name}.${name}`,
    observer: dispatcher.findObserver('cmd', machine, name),
    run(self) {
      callHook(self, name, []);
      return codec.encode(undefined);
    },
  };
  const position = commands.nextPosition(undefined, ERASURE, 'erasure');
  try {
    commands.execute(method, position, key);
    return undefined;
  } catch (thrown) {
    return toErrorOutcome(codec, thrown);
  }
}
