/**
 * # Workflows
 *
 * A run is an entity with a journal of its steps. Each reply runs the generator again within one ordinary command. So
 * snapshots, splits, restores, access and quotas need no code here.
 *
 * - `workflow.ts` is the class that users extend, and `steps.ts` the requests that its generator yields.
 * - `run.ts` handles the commands of a run, and records them in the journal (`journal.ts`).
 * - `execution.ts` passes the journal to the generators (`replay.ts`) of the release that the run began with, and
 *   begins the new steps. A command is a message that replies; a sleep is a timer.
 * - A service step is an entry in an index. That queue is on disk, and moves with the run in a split.
 *   `server/workflows/` works through it on the leader.
 *
 * The numbers and texts in this folder are part of the log's semantics: a change needs a new `SEMANTICS_VERSION`.
 *
 * Not implemented: awaiting another run, which can send a signal instead; and a race of calls, whose losers would
 * still have their effects.
 */
import { DecoraftError, type KeyPart } from '../../../base/index.js';
import {
  type IndexPage,
  type IndexRange,
  type MachineId,
  mergePages,
  type ServiceReplyProposal,
} from '../../../protocol/index.js';
import type { VersionedMachine } from '../../replica/machines/versioned-machine.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import type { EntryHandlers, Feature } from '../../replica/seams.js';
import type { EntityIndexes } from '../indexes/feature.js';
import { type Journal, RUN_PART } from './journal.js';
import { getJournal, Workflow } from './workflow.js';

type Core = ReplicaCore & { readonly indexes: EntityIndexes };
type RunIndex = 'byState' | '$calls' | '$running';
type Item = IndexPage['items'][number] & { readonly key: readonly KeyPart[] };

const PAGE_SIZE = 256;

export class Workflows implements Feature {
  readonly entries: EntryHandlers = { 'service-reply': (proposal) => this.#reply(proposal) };
  /** The registered machines that are workflows. */
  readonly machines = new Set<MachineId>();
  readonly #core: Core;

  constructor(core: Core) {
    this.#core = core;
  }

  /** Must precede that of the indexes, whose error would be less clear. */
  host({ id, newest: { entityOptions, instance } }: VersionedMachine): undefined {
    if (!(instance instanceof Workflow)) return;
    const { name, retentionMs } = instance.constructor as typeof Workflow;
    if (!entityOptions)
      throw new DecoraftError('InvalidArgument', `${name} is a workflow; register it with entities(${name})`);
    // A client must have the time to read the result, also through an election.
    if (!Number.isFinite(retentionMs) || retentionMs < 60_000)
      throw new DecoraftError(
        'InvalidArgument',
        `${name}.retentionMs must be a finite number of at least 60,000, got ${retentionMs}`,
      );
    this.machines.add(id);
  }

  /** A build that lacks the code of a sleeping run must fail when it is deployed, not when the run wakes. */
  restored(): void {
    for (const machine of this.machines) {
      // An index cannot be read during its build. Each run still checks its code when it wakes.
      if (this.#core.indexes.machines.get(machine)!.isBuilding) continue;
      for (const [code, release] of this.#listPrefixes(machine, '$running'))
        this.#core.pins.load(machine, RUN_PART, { code: code!, release: release! });
    }
  }

  /** Returns the journal of a run of this group, if any. Valid until the next entry, and must not be changed. */
  findJournal(machine: MachineId, id: string): Journal | undefined {
    const { features, machines } = this.#core;
    return features.ownership.holds(id)
      ? getJournal(machines.getInstances(machine).read(id).instance as Workflow)
      : undefined;
  }

  /** Returns a page of an index of `Workflow`, with the runs of this group. */
  readPage(machine: MachineId, index: RunIndex, range: IndexRange): IndexPage {
    const { codec, indexes } = this.#core;
    return mergePages([indexes.machines.get(machine)!.open(index, range, index)()], range, (value) =>
      codec.decode(value),
    );
  }

  /** Yields the services that have calls in the queue. */
  *listServices(machine: MachineId): Iterable<string> {
    for (const [service] of this.#listPrefixes(machine, '$calls')) yield service!;
  }

  /** Yields the runs whose first ready call is for this service, the oldest call first. */
  *listCallers(
    machine: MachineId,
    service: string,
  ): Iterable<{ readonly id: string; readonly user: string | undefined }> {
    for (const { entity, value } of this.#scan(machine, '$calls', { prefix: [service], limit: PAGE_SIZE }))
      yield { id: entity, user: value as string | undefined };
  }

  /** Yields the IDs of the runs with a step that has taken a minute longer than it should. */
  *listStuck(machine: MachineId, nowMs: number): Iterable<string> {
    for (const prefix of this.#listPrefixes(machine, '$running'))
      for (const { entity } of this.#scan(machine, '$running', {
        prefix,
        max: [...prefix, nowMs],
        limit: PAGE_SIZE,
      }))
        yield entity;
  }

  /** Not a message: while that waited, the leader would find the step ready, and call the service again. */
  #reply({ call }: ServiceReplyProposal): void {
    const { commands, principal } = this.#core;
    const outcome = commands.deliver({ principal, ...call });
    if (!(outcome instanceof Uint8Array)) throw new DecoraftError(outcome.error.code, outcome.error.message);
  }

  /** Yields the distinct keys of an index without their last part, a number. Reads one entry for each. */
  *#listPrefixes(machine: MachineId, index: RunIndex): Iterable<readonly string[]> {
    for (let min: readonly string[] | undefined; ;) {
      const [first] = this.#scan(machine, index, { min, limit: 1 });
      if (!first) return;
      const prefix = first.key.slice(0, -1) as string[];
      yield prefix;
      // Strings sort after all numbers.
      min = [...prefix, ''];
    }
  }

  *#scan(machine: MachineId, index: RunIndex, range: IndexRange): Iterable<Item> {
    let after: string | undefined;
    do {
      const page = this.readPage(machine, index, { after, ...range });
      yield* page.items as Item[];
      after = page.next;
    } while (after !== undefined);
  }
}
