import type { Principal, StateMachine } from 'decoraft';
import type { CheckAccess, LoggedPrincipal } from 'decoraft/internal/base';
import {
  encodeProposal,
  encodeTimestampedProposal,
  getOpenedSession,
  machineId,
  type Outcome,
  type Proposal,
  type SessionId,
} from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import type { LogEntry, Replica, ReplicaOptions } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { FullReplica } from '../../../support/replicas.js';
import { createCall } from '../../../features/split/group-log.js';
import { Member, Office, Purse, Sheet, Team } from './generated/operations.js';

export const createEntities = () => ({
  purses: entities(Purse),
  members: entities(Member),
  teams: entities(Team),
  sheets: entities(Sheet),
});

export const createOffice = () => ({ office: new Office(), ...createEntities() });

export const toUser = (id: string): Principal => ({ id, roles: [] });

export function createReplica(machines: Record<string, StateMachine>, options: ReplicaOptions = {}): Replica {
  const replica = new FullReplica({ encode: encodeValue, decode: decodeValue }, options);
  for (const [name, machine] of Object.entries(machines)) replica.register(name, machine);
  return replica;
}

/** Lets small queries reach the limits of nested calls. */
export function lowerLimits(replica: Replica, limits: Partial<Replica['semantics']['nestedCalls']>): void {
  const { semantics } = replica;
  const nestedCalls = { ...semantics.nestedCalls, ...limits };
  Object.defineProperty(replica, 'semantics', { value: { ...semantics, nestedCalls } });
}

/** Returns the result, or the code of the error. */
export const unwrap = (outcome: Outcome): unknown =>
  outcome.kind === 'value' ? decodeValue(outcome.value) : outcome.code;

/** @param target `machine.method` */
export function toCall(target: string, args: readonly unknown[]) {
  const [machine = '', method = ''] = target.split('.');
  return createCall(method, args, machineId(machine));
}

/** Starts a live query of a user. Like a node, the viewer only runs its query again after a notification. */
export function view(replica: Replica, user: string, target: string, args: readonly unknown[]) {
  const principal = toUser(user);
  const checkAccess: CheckAccess = Object.assign(() => principal, { principal });
  let isOutdated = true;
  let value: unknown;
  const onChange = (): void => void (isOutdated = true);
  const read = (): unknown => {
    if (isOutdated) value = unwrap(replica.watch(toCall(target, args), onChange, checkAccess).outcome);
    isOutdated = false;
    return value;
  };
  read();
  return { read, leave: () => replica.live.unwatch(onChange) };
}

/** One log, which several replicas apply. The first one gives the results. */
export class SharedLog {
  readonly replicas: readonly Replica[];
  session: SessionId;
  principal: LoggedPrincipal | undefined;
  /** Called before each replica applies an entry. */
  beforeApply: ((replica: Replica, entry: LogEntry) => void) | undefined;
  #sequence = 0;
  #timeMs = 1_000;

  /** @param firstLeader Its releases become active. */
  constructor(replicas: readonly Replica[], principal?: LoggedPrincipal, firstLeader = replicas[0]!) {
    this.replicas = replicas;
    this.principal = principal;
    this.append(firstLeader.upgrades.createFirstProposal());
    this.session = this.openSession();
  }

  get replica(): Replica {
    return this.replicas[0]!;
  }

  /** Continues with a new session of the current principal. */
  openSession(): SessionId {
    this.#sequence = 0;
    return (this.session = getOpenedSession(
      this.append({ kind: 'open-session', timeoutMs: 60_000 }),
      decodeValue,
    ));
  }

  call(target: string, ...args: readonly unknown[]): unknown {
    const origin = { session: this.session, acknowledged: this.#sequence, sequence: ++this.#sequence };
    return unwrap(this.append({ kind: 'command', origin, calls: [toCall(target, args)] }).outcome);
  }

  query(target: string, ...args: readonly unknown[]): unknown {
    return unwrap(this.replica.query(toCall(target, args)));
  }

  /** Lets ten seconds pass, in which timers and their retries run. */
  settle(): void {
    for (let left = 10; left > 0; left--) {
      this.#timeMs += 1_000;
      this.append({ kind: 'advance-time' });
    }
  }

  append(proposal: Proposal) {
    const data = encodeTimestampedProposal(this.#timeMs, encodeProposal(proposal), this.principal);
    const entry = { index: this.replica.appliedIndex + 1, term: 1, data };
    const results = this.replicas.map((replica) => {
      this.beforeApply?.(replica, entry);
      return replica.apply(entry);
    });
    return results[0]!;
  }
}
