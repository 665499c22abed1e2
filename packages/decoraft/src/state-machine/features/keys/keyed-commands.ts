import { ANONYMOUS, NO_BYTES, type Principal } from '../../../base/index.js';
import {
  type Call,
  KEYS_MACHINE,
  KEYS_NAME,
  ONCE,
  type OperationId,
  type Outcome,
  readKeyedCall,
  type SessionId,
} from '../../../protocol/index.js';
import { toErrorOutcome } from '../../replica/entry-result.js';
import type { RegisteredMachine } from '../../replica/machines/registration.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import type { Feature } from '../../replica/seams.js';
import { IdempotencyKeys } from './idempotency-keys.js';

/** Runs the commands that have an idempotency key. */
export class KeyedCommands implements Feature {
  readonly state = new IdempotencyKeys();
  readonly commands = { machine: KEYS_MACHINE, run: this.#runOnce.bind(this) };
  readonly #core: ReplicaCore;

  constructor(core: ReplicaCore) {
    this.#core = core;
    core.machines.register(KEYS_NAME, this.state);
  }

  /** Runs a command with an idempotency key, or returns the outcome that its first run had. */
  #runOnce(call: Call, session: SessionId | undefined, principal: Principal | undefined): Outcome {
    const { codec, machines } = this.#core;
    const position = this.#core.commands.nextPosition(session, principal, undefined);
    try {
      machines.resolve('cmd', call);
      const keyed = readKeyedCall(call, codec);
      const command = { ...keyed, principal: (principal ?? ANONYMOUS).id, time: position.time };
      this.change((keys) => keys.makeRoom(command), position);
      const first = this.state.find(command, codec);
      if (first) return first;
      const outcome = this.#core.commands.run(keyed.call, session, principal);
      this.change((keys) => keys.keep(command, outcome, codec), position);
      return outcome;
    } catch (thrown) {
      return toErrorOutcome(codec, thrown);
    }
  }

  /** Runs `change` as a transaction, which open snapshots do not see. The group must have activated the keys. */
  change(
    change: (keys: IdempotencyKeys) => void,
    position = this.#core.commands.nextPosition(undefined, undefined, undefined),
  ): void {
    const call = { machine: KEYS_MACHINE, operation: ONCE.id as OperationId, args: NO_BYTES };
    const { machine, name } = this.#core.machines.resolve('cmd', call);
    const run = ({ instance }: RegisteredMachine): Uint8Array => {
      change(instance as IdempotencyKeys);
      return NO_BYTES;
    };
    this.#core.commands.execute({ machine, name, observer: undefined, run }, NO_BYTES, position);
  }

  /** Whether a call has an idempotency key that the principal has used before. Throws for a malformed one. */
  hasKnownKey(call: Call, principal: Principal = ANONYMOUS): boolean {
    const { codec, machines } = this.#core;
    if (call.machine !== KEYS_MACHINE || !machines.activations.of(KEYS_MACHINE)) return false;
    return this.state.has({ key: readKeyedCall(call, codec).key, principal: principal.id });
  }
}
