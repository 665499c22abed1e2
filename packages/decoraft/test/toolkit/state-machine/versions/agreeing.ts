import {
  type MachineDefinition,
  encodeProposal,
  machineId,
  type Proposal,
  type SessionId,
  encodeTimestampedProposal,
  encodeOperationTable,
} from '../../../../src/toolkit/protocol/index.js';
import { type Applied, Replica, type StateMachine } from '../../../../src/toolkit/state-machine/index.js';
import { call, jsonCodec } from '../fixtures.js';

/** The session opened by the second entry, {@link OPEN}; the first agrees on machines. */
export const session = 2 as SessionId;

/** A replica that runs this class. */
export function createReplica(machine: StateMachine): Replica {
  const replica = new Replica(jsonCodec);
  replica.register('ledger', machine);
  return replica;
}

/** The definition that a server with this class offers. Registers the instance. */
export function activated(machine: StateMachine, name = 'ledger'): MachineDefinition {
  const { table, version } = createReplica(machine).machines.find(machineId('ledger'))!.newest;
  return { machine: machineId(name), name, version, table: encodeOperationTable(table) };
}

const SYSTEM_MACHINES = new Replica(jsonCodec).upgrades.createFirstProposal().machines;

export const activate = (machine: StateMachine, onlyFirst = false): Proposal => ({
  kind: 'agree-machines',
  onlyFirst,
  machines: [activated(machine), ...(onlyFirst ? SYSTEM_MACHINES : [])],
});

export const OPEN: Proposal = { kind: 'open-session', timeoutMs: 60_000 };

let sequence = 0;
export const add = (...args: unknown[]): Proposal => command('add', ...args);

export function command(operation: string, ...args: unknown[]): Proposal {
  sequence += 1;
  return {
    kind: 'command',
    origin: { session, sequence, acknowledged: sequence - 1 },
    calls: [call('ledger', operation, ...args)],
  };
}

/** These tests name a session by the index of its entry. Its ID also has the offset, if the group had one by then. */
export function findSession(replica: Replica, index: SessionId): SessionId {
  return replica.sessions.get(index) ? index : ((index + replica.indexOffset.value) as SessionId);
}

function withSessionId(replica: Replica, proposal: Proposal): Proposal {
  if (proposal.kind === 'close-session')
    return { ...proposal, session: findSession(replica, proposal.session) };
  if (!('origin' in proposal)) return proposal;
  return {
    ...proposal,
    origin: { ...proposal.origin, session: findSession(replica, proposal.origin.session) },
  };
}

/** Applies the next entry of a log to a replica. */
export function apply(replica: Replica, proposal: Proposal, time?: number): Applied {
  const index = replica.appliedIndex + 1;
  return replica.apply({
    index,
    term: 1,
    data: encodeTimestampedProposal(time ?? index * 10, encodeProposal(withSessionId(replica, proposal))),
  });
}

export const applyAll = (replica: Replica, log: readonly Proposal[]): readonly Applied[] =>
  log.map((proposal) => apply(replica, proposal));

/** The value or error of an entry. */
export function said({ outcome }: Applied): unknown {
  if (outcome.kind === 'error') return `${outcome.code}: ${outcome.message}`;
  return jsonCodec.decode(outcome.value);
}

export function getSum(replica: Replica, ...args: unknown[]): unknown {
  const request = call('ledger', 'sum', ...args);
  const outcome = replica.query(request);
  return outcome.kind === 'error' ? `${outcome.code}: ${outcome.message}` : jsonCodec.decode(outcome.value);
}
