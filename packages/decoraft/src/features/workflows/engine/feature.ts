/**
 * # Workflows
 *
 * A workflow is a generator method that calls machines and services in turn. One execution of it is a *run*, and each
 * call, sleep or wait for a signal is a *step*. A run must survive crashes, but a suspended generator cannot be stored.
 * So a run stores a *journal* of its steps and their outcomes. The generator can start again from its first line at
 * any time, receive the recorded outcomes, and continue to its next step. That is a *replay*.
 *
 * A run is an ordinary entity, and a replay is a part of an ordinary command. So snapshots, splits, restores, access
 * rules and quotas need no code here. The steps use existing parts too:
 *
 * - A command step is a message, whose reply calls the run's internal command `$resume`.
 * - A child run is a message that calls `start`. The child sends the reply when it ends.
 * - A sleep, and the timeout of a wait for a signal, use a timer that calls `$resume`.
 * - A service step needs I/O, which a command may not do. So the run only appears in the index `$calls`, which serves
 *   as a queue on disk. The leader reads that index, calls the service (`features/workflows/services/`), and logs the outcome as a
 *   `service-reply` entry, which calls `$resume`. A query step takes the same way.
 *
 * For example, a workflow charges a card and then sells a seat:
 *
 * 1. `start` creates the journal. The generator requests step 0, and the run enters `$calls`.
 * 2. The leader charges the card. `$resume` records the outcome of step 0, and sends the run the message `$advance`.
 * 3. In `$advance`, a new generator requests step 0 again, and receives that outcome without a second call. It then
 *    requests step 1, and the run sends the message `sell`. If the code has a bug here, the run pauses instead.
 * 4. The reply calls `$resume`, and a third generator receives both outcomes and returns. The run stores the result,
 *    and sets the timer that will remove the entity.
 *
 * Read the files in this order:
 *
 * 1. `workflow.ts`: the class that users extend. `step-factory.ts` creates the requests that `steps.ts` declares, and
 *    `step-ledger.ts` checks that each runs once.
 * 2. `journal.ts`: the stored state of a run, and its limits. `journal-codec.ts` encodes its values and errors.
 * 3. `run.ts`: the commands of a run, with `step-replies.ts`, `signals.ts`, `run-timer.ts` and `run-messages.ts`.
 * 4. `execution.ts`: runs the code. `step-starter.ts` begins its steps, and `waits.ts` chooses the next one to end.
 * 5. `playback.ts`: passes a journal to the object from `workflow-instance.ts`. `replay.ts` drives its generators,
 *    including `all`, `race` and undos.
 * 6. `intervention.ts` and `diagnosis.ts`: the tools of an operator.
 * 7. This file: connects workflows to the replica, and reads runs for the leader and the console.
 *    `step-query.ts` runs the query of a step for the leader.
 *
 * The error messages in this folder end up in the replicated state, so they can only change with a new version of the
 * semantics: see `semantics/versions.ts`.
 */
import { assertInvariant, DecoraftError, runUserCode } from '../../../toolkit/base/index.js';
import { type IndexPage, type IndexRange, type MachineId } from '../../../toolkit/protocol/index.js';
import type { RegisteredMachine } from '../../../toolkit/state-machine/machines/registration.js';
import type { ReplicaCore } from '../../../toolkit/state-machine/replica/replica-core.js';
import type {
  EntryHandlers,
  ReplicaFeature,
  StoredRuns,
} from '../../../toolkit/state-machine/seams/seams.js';
import { diagnose, type Diagnosis } from './diagnosis.js';
import { type Journal, RUN_PART } from './journal.js';
import { runStepQuery, type StepQuery } from './step-query.js';
import type { ServiceReplyProposal, StepReply } from './step-replies.js';
import { listUserFields } from './workflow-instance.js';
import { getJournal, getWorkflowClass, Workflow } from './workflow.js';
import { findRealm, runPure } from '../../../toolkit/state-machine/realm/realm.js';
import { createStoredRuns } from './stored-runs.js';

/** The names of the indexes that `Workflow` declares. */
type RunIndex = 'byState' | '$calls' | '$running';
type RunPage<Index extends RunIndex> = IndexPage<ReturnType<Workflow[Index]>>;
type RunItem<Index extends RunIndex> = RunPage<Index>['items'][number];

/** A run in the queue of service calls. */
export interface QueuedRun {
  readonly id: string;
  /** The user whose quotas apply to the run. `undefined` if the starter has no quotas. */
  readonly user: string | undefined;
}

/** The number of index entries that a scan reads at a time. */
const PAGE_SIZE = 256;

/** An ended run must stay long enough for a client to read its result, even if an election delays the client. */
const MIN_RETENTION_MS = 60_000;

export class Workflows implements ReplicaFeature {
  static readonly feature = 'workflows';

  readonly runs: StoredRuns;
  readonly entries: EntryHandlers<ServiceReplyProposal> = {
    'workflows.reply': (proposal) => this.#applyServiceReply(proposal),
  };
  /** The registered machines that are workflows. */
  readonly machines = new Set<MachineId>();
  readonly #core: ReplicaCore;

  constructor(core: ReplicaCore) {
    this.#core = core;
    this.runs = createStoredRuns(core);
  }

  /** Checks the registration of a workflow. Its runs are entities, so this feature holds no instances itself. */
  checkClass({ hasKeys, id, instance }: RegisteredMachine): void {
    if (!(instance instanceof Workflow)) return;
    const { name, retentionMs } = getWorkflowClass(instance);
    if (!hasKeys)
      throw new DecoraftError('InvalidArgument', `${name} is a workflow; register it with entities(${name})`);
    if (!Number.isFinite(retentionMs) || retentionMs < MIN_RETENTION_MS)
      throw new DecoraftError(
        'InvalidArgument',
        `${name}.retentionMs must be a finite number of at least 60,000, got ${retentionMs}`,
      );
    this.machines.add(id);
  }

  /**
   * Checks that this build has the code of every running run. A build that lacks some must fail when it is deployed,
   * and not weeks later when a sleeping run wakes.
   *
   * @throws DecoraftError `SchemaMismatch` if the code of a run is missing.
   */
  restored(): void {
    for (const machine of this.machines) {
      for (const { key } of this.#listFirstOfEachPrefix(machine, '$running')) {
        const [code, releaseId, release] = key;
        this.#core.pins.assertKept(machine, RUN_PART, { code, releaseId, release });
      }
    }
  }

  /**
   * Returns the journal of a run, or `undefined` if the run has not started or belongs to another group. The journal is
   * not a copy: the caller must not change it, and must not use it after the next entry has been applied.
   */
  findJournal(machine: MachineId, id: string): Journal | undefined {
    const { features, machines } = this.#core;
    if (!features.ownership.holds(machine, id)) return undefined;
    const { instance } = machines.getInstances(machine).read(id);
    return instance instanceof Workflow ? getJournal(instance) : undefined;
  }

  /**
   * Returns the line at which a run has paused; `undefined` unless it is paused. Replays the run on this node.
   *
   * @throws DecoraftError `ResourceExhausted` if the replay exceeds the limits of a call.
   */
  diagnose(machine: MachineId, id: string): Diagnosis | undefined {
    const { calls, codec, machines, pins } = this.#core;
    const journal = this.findJournal(machine, id);
    const active = machines.find(machine)?.active;
    if (!journal?.pause || !active) return undefined;
    const type = pins.load(machine, RUN_PART, journal);
    const call = { machine: active, method: `a replay of ${active.name}`, key: id };
    return calls.runLocal(call, () =>
      runPure(findRealm(type), () => runUserCode(() => diagnose(journal, { type, id, codec })), call.method),
    );
  }

  /**
   * Runs the query of a step on this replica, which must hold the receiver.
   *
   * @throws HopelessStep If no attempt can succeed. Any other error needs another attempt.
   */
  query(query: StepQuery): StepReply {
    return runStepQuery(this.#core, query);
  }

  /** Returns the user's fields of a run that {@link findJournal} has found. They are not copies. */
  listFields(machine: MachineId, id: string): readonly [name: string, value: unknown][] {
    return listUserFields(this.#core.machines.getInstances(machine).read(id).instance);
  }

  /** Whether an operator has stopped the runs of a workflow. */
  isPaused(machine: MachineId): boolean {
    return this.#core.features.pausedMachines.has(machine);
  }

  /** Returns a page of one of the indexes of `Workflow`. After a split, the page only has the runs of this group. */
  readPage<Index extends RunIndex>(machine: MachineId, index: Index, range: IndexRange): RunPage<Index> {
    const page: IndexPage<{ key: unknown }> = this.#getIndexes(machine).open(index, index).select(range)();
    return page as RunPage<Index>;
  }

  /** Yields the name of each service for which a run waits in the queue of service calls. */
  *listQueuedServices(machine: MachineId): Iterable<string> {
    for (const { key } of this.#listFirstOfEachPrefix(machine, '$calls')) {
      const [service] = key;
      yield service;
    }
  }

  /**
   * Yields the runs that wait for the leader to call this service, beginning with the run that has waited longest. A
   * run that waits for several calls is only listed under the service of the first, because an index has one key per run.
   */
  *listQueuedRuns(machine: MachineId, service: string): Iterable<QueuedRun> {
    for (const { entity, value } of this.#scan(machine, '$calls', { prefix: [service], limit: PAGE_SIZE }))
      yield { id: entity, user: value };
  }

  /** Yields the IDs of the runs with a step that has taken a minute longer than expected. */
  *listStuck(machine: MachineId, nowMs: number): Iterable<string> {
    for (const { key } of this.#listFirstOfEachPrefix(machine, '$running')) {
      const prefix = key.slice(0, -1);
      const range = { prefix, max: [...prefix, nowMs], limit: PAGE_SIZE };
      for (const { entity } of this.#scan(machine, '$running', range)) yield entity;
    }
  }

  /**
   * Passes the outcome of a service call to its run, within the entry that has logged it. The outcome must not travel
   * as a message: while that message waited in a mailbox, the leader would find the step ready and call the service
   * again.
   *
   * @throws DecoraftError If the run could not record it. The leader then proposes the same outcome again.
   */
  #applyServiceReply({ call }: ServiceReplyProposal): void {
    const { commands, features, machines, principal } = this.#core;
    features.ownership.assertNotFrozen();
    // An operator has removed the workflow during the call.
    if (!machines.activations.of(call.machine)) return;
    const outcome = commands.deliver({ principal, ...call });
    if (outcome.kind !== 'succeeded') throw new DecoraftError(outcome.error.code, outcome.error.message);
  }

  #getIndexes(machine: MachineId) {
    const indexes = this.#core.indexes.machines.get(machine);
    assertInvariant(indexes !== undefined, 'every workflow inherits indexes');
    return indexes;
  }

  /**
   * Yields one entry for each prefix in an index, and skips the others without reading them. The prefix of an entry is
   * its key without the last part, which is a time: the service in `$calls`, and the code in `$running`.
   */
  *#listFirstOfEachPrefix<Index extends RunIndex>(
    machine: MachineId,
    index: Index,
  ): Iterable<RunItem<Index>> {
    let [first] = this.#scan(machine, index, { limit: 1 });
    while (first) {
      yield first;
      // Strings sort after all numbers. So this key is greater than every key with the same prefix and a time.
      const min = [...first.key.slice(0, -1), ''];
      [first] = this.#scan(machine, index, { min, limit: 1 });
    }
  }

  /** Yields all entries in a range of an index. `range.limit` is the size of a page, and pages are read on demand. */
  *#scan<Index extends RunIndex>(
    machine: MachineId,
    index: Index,
    range: IndexRange,
  ): Iterable<RunItem<Index>> {
    let after: string | undefined;
    do {
      const page = this.readPage(machine, index, { after, ...range });
      yield* page.items;
      after = page.next;
    } while (after !== undefined);
  }
}
