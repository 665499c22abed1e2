/** The states of runs, for an erasure and a dump. The texts in this file are part of the log's semantics. */
import { keyToBytes } from '../../../toolkit/base/index.js';
import {
  type EntityAddress,
  hasEnded,
  isWorkflow,
  type MachineId,
  type MessageError,
  operationId,
  RESUME,
} from '../../../toolkit/protocol/index.js';
import { decodeState, encodeState } from '../../../toolkit/state-machine/index.js';
import type { StoredRuns } from '../../../toolkit/state-machine/seams/seams.js';
import type { ReplicaCore } from '../../../toolkit/state-machine/replica/replica-core.js';
import type { Encoded, Journal } from './journal.js';
import type { RunRecord } from './run.js';

export function createStoredRuns(core: ReplicaCore): StoredRuns {
  return {
    read(machine, state) {
      const run = isWorkflow(machine.table) ? decodeFields(state).$run : undefined;
      if (!run) return undefined;
      const { journal } = run;
      return {
        hasStarted: journal !== undefined,
        principal: journal?.principal,
        parent: journal && getParentAddress(core, journal),
        senders: listSenders(run),
        failParent: (error) => journal && failParentStep(core, machine.id, journal, error),
      };
    },
    removeSenders(machine, state, isRemoved) {
      const fields = isWorkflow(machine.table) ? decodeFields(state) : {};
      if (!fields.$run || !listSenders(fields.$run).some(isRemoved)) return state;
      for (const { signals } of fields.$run.queues)
        for (const [at, { user, ...signal }] of signals.entries())
          if (user !== undefined && isRemoved(user)) signals[at] = signal;
      return encodeState(fields, 'a run');
    },
    describe: (state) => describeState(core, state),
  };
}

const decodeFields = (state: Uint8Array) => decodeState(state) as { readonly $run?: RunRecord };

function listSenders({ queues }: RunRecord): readonly string[] {
  return queues.flatMap(({ signals }) => signals.flatMap(({ user }) => user ?? []));
}

function getParentAddress({ machines }: ReplicaCore, { parent }: Journal): EntityAddress | undefined {
  if (!parent) return undefined;
  const { activations } = machines;
  // The workflow may have been renamed since.
  const found = activations.all.find(
    ({ machine, name }) =>
      name === parent.machine || activations.of(machine)?.names?.includes(parent.machine),
  );
  return found && { machine: found.machine, key: parent.id };
}

function failParentStep(core: ReplicaCore, machine: MachineId, journal: Journal, error: MessageError): void {
  const { codec, messages } = core;
  const { parent, principal, status } = journal;
  const receiver = getParentAddress(core, journal);
  if (!parent || !receiver || hasEnded(status)) return;
  const ticket = { uuid: parent.uuid, step: parent.step };
  const args = codec.encode([parent.id, ticket, 'error', new Uint8Array(codec.encode(error))]);
  const operation = operationId(RESUME);
  messages.send([{ ...receiver, operation, args, principal, reply: undefined }], {
    machine,
    key: undefined,
  });
}

/** Leaves out the seed of a run, from which its idempotency keys follow. */
function describeState({ codec }: ReplicaCore, state: unknown) {
  const { $run: run, ...fields } = Object(state) as { readonly $run?: RunRecord };
  if (!run) return { fields: state };
  const decode = (value: Encoded | undefined): unknown => value && codec.decode(keyToBytes(value));
  const steps = run.journal?.steps.map(({ args, call, name, outcome }) => ({
    name,
    args: decode(call?.args ?? args),
    outcome: decode(outcome?.data),
  }));
  const signals = run.queues.map(({ name, signals: kept }) => ({
    name,
    values: kept.map(({ value }) => decode(value)),
  }));
  return { fields, run: { args: run.journal?.args, status: run.journal?.status, steps, signals } };
}
