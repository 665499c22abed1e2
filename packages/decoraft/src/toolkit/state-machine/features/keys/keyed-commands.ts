import { ANONYMOUS, NO_BYTES, type LoggedPrincipal } from '../../../base/index.js';
import {
  type Call,
  type EntityAddress,
  KEYS_MACHINE,
  KEYS_NAME,
  mapKeyedCall,
  ONCE,
  type OperationId,
  type Outcome,
  readKeyedCall,
  type SessionId,
} from '../../../protocol/index.js';
import type { CommandPosition } from '../../entry/position.js';
import { SUSPENDED, toErrorOutcome } from '../../entry/entry-result.js';
import type { RegisteredMachine } from '../../machines/registration.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import type { CheckContext, GroupTable, ReplicaFeature, Holder, SystemCalls } from '../../seams/seams.js';
import { needsLease } from '../../sessions/sessions.js';
import { createKeysTable } from './keys-table.js';
import { KeptKeys, MAX_TRIVIAL_RESULT_BYTES } from './idempotency-keys.js';

/** Runs the commands that have an idempotency key. */
export class KeyedCommands implements ReplicaFeature {
  readonly state = new KeptKeys();
  readonly calls: SystemCalls = {
    machine: KEYS_MACHINE,
    run: (call, session, principal) => this.#runOnce(call, session, principal),
    check: (call, context) => this.#check(call, context),
    findFirstUse: (call, checkAccess) => this.#core.checker.findFirstUse(this.unwrap(call), checkAccess),
  };
  readonly holder: Holder = {
    getUsed: (user, holding) => (holding === 'keyBytes' ? this.state.getBytes(user) : 0),
    getTotal: (holding) => (holding === 'keyBytes' ? this.state.userBytes : 0),
    listUsers: () => this.state.listOwners(),
  };
  readonly groupTables: readonly GroupTable[];
  readonly #core: ReplicaCore;
  /** The position of a suspended command. It has made room, and must not remove further keys when it starts again. */
  #suspended: CommandPosition | undefined;

  constructor(core: ReplicaCore) {
    this.#core = core;
    this.groupTables = [createKeysTable(core, this.state, (change) => this.change(change))];
    core.register(KEYS_NAME, this.state);
  }

  /** Returns the command that a keyed call carries, or any other call itself. Throws for a malformed one. */
  unwrap(call: Call): Call {
    return call.machine === KEYS_MACHINE ? readKeyedCall(call, this.#core.codec).call : call;
  }

  /** Checks the command inside. A key needs no permission of its own. */
  #check<Checked extends Call>(call: Checked, context: CheckContext): Checked {
    const { checker, codec, dispatcher } = this.#core;
    const isApplied = context.isApplied || this.hasKnownKey(call, context.principal);
    const checked = mapKeyedCall(call, codec, (own) =>
      checker.check(own, { ...context, kind: 'cmd', isApplied }),
    );
    dispatcher.resolve(context.kind, call);
    return checked;
  }

  /** Runs a command with an idempotency key, or returns the outcome that its first run had. */
  #runOnce(call: Call, session: SessionId | undefined, principal: LoggedPrincipal | undefined): Outcome {
    const { codec, commands, dispatcher } = this.#core;
    const position = commands.nextPosition(session, principal);
    try {
      dispatcher.resolve('cmd', call);
      const keyed = readKeyedCall(call, codec);
      const quotas = principal?.quotas;
      const { semantics, time } = position;
      const command = { ...keyed, quotas, principal: (principal ?? ANONYMOUS).id, semantics, time };
      const isResumed =
        this.#suspended?.index === position.index && this.#suspended.ordinal === position.ordinal;
      if (!isResumed) this.change((keys) => keys.makeRoom(command), position);
      const first = this.state.find(command, codec);
      if (first) return first;
      const outcome = commands.run(keyed.call, session, principal);
      if (session !== undefined && needsLease(outcome, session)) return outcome;
      const entity = this.#findSource(keyed.call, outcome);
      this.change((keys) => keys.keep(command, outcome, codec, entity), position);
      return outcome;
    } catch (thrown) {
      if (thrown === SUSPENDED) this.#suspended = position;
      return toErrorOutcome(codec, thrown);
    }
  }

  /** Returns the entity whose data the result of a command may hold. */
  #findSource(call: Call, outcome: Outcome): EntityAddress | undefined {
    const { dispatcher, features } = this.#core;
    if (outcome.kind !== 'value' || outcome.value.length <= MAX_TRIVIAL_RESULT_BYTES) return undefined;
    if (features.calls.has(call.machine)) return undefined;
    const { instances, machine, read } = dispatcher.resolve('cmd', call);
    return instances.keys && { machine: machine.id, key: String(read(call.args)[0]) };
  }

  /** Runs `change` as a transaction, which open snapshots do not see. */
  change(change: (keys: KeptKeys) => void, position = this.#core.commands.nextPosition()): void {
    const call = { machine: KEYS_MACHINE, operation: ONCE.id as OperationId, args: NO_BYTES };
    const { machine, name, where } = this.#core.dispatcher.resolve('cmd', call);
    const run = ({ instance }: RegisteredMachine): Uint8Array => {
      change(instance as KeptKeys);
      return NO_BYTES;
    };
    const { commands } = this.#core;
    const method = { machine, name, where, observer: undefined, run };
    commands.execute(method, position);
  }

  /** Whether a call has an idempotency key that the principal has used before. Throws for a malformed one. */
  hasKnownKey(call: Call, principal: LoggedPrincipal = ANONYMOUS): boolean {
    if (call.machine !== KEYS_MACHINE) return false;
    return this.state.has({ key: readKeyedCall(call, this.#core.codec).key, principal: principal.id });
  }
}
