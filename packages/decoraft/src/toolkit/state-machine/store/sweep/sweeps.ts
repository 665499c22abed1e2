/**
 * # The sweep
 *
 * After a switch, stored data may need a migration, or have entries of removed indexes. The *sweep* of a machine visits
 * its instances in the order of their keys. For each, it first rewrites the rows of the tables, and then migrates the
 * record of the entity. No call waits for that: old data is migrated whenever it is read.
 *
 * Before a switch, the same kind of pass builds new indexes: see `builds.ts`. The sweep of that machine rests meanwhile.
 *
 * A sweep runs in *rounds* of limited size. Each round is part of applying a log entry, so all replicas do the same work
 * at the same index.
 */
import { ByteReader, ByteWriter } from '../../../base/index.js';
import { isTableIndexPart, type MachineId } from '../../../protocol/index.js';
import type { PausableWork } from '../../entry/pausable.js';
import type { Section } from '../../sections/sections.js';
import type { ActivatedOperations } from '../../machines/machine-versions.js';
import type { IndexBuilds } from './builds.js';
import { type Pass, runRound, type SweptGroup } from './round.js';

interface Sweep extends Pass {
  /** Identifies the version and the indexes of the entities. A release that keeps them does not restart the sweep. */
  readonly goal: string;
  /** Whether rows of tables may need a rewrite. */
  readonly hasRows: boolean;
  /** Whether entities that could not wake wait for another try. */
  readonly isRetry: boolean;
  /** Whether an entity needs another visit. The sweep continues with the later ones first. */
  mustRepeat: boolean;
}

interface Core extends SweptGroup {
  readonly builds: IndexBuilds;
}

export class Sweeps {
  /** The sweeps in progress. Replicated, with their order. */
  running = new Map<MachineId, Sweep>();
  readonly section: Section = {
    name: 'sweeps',
    save: () =>
      this.running.size > 0
        ? { head: new ByteWriter().text(JSON.stringify([...this.running])).finish() }
        : undefined,
    decode: (data) => {
      const saved = data ? (JSON.parse(new ByteReader(data.head).text()) as [MachineId, Sweep][]) : [];
      return () => (this.running = new Map(saved));
    },
  };
  readonly #core: Core;

  constructor(core: Core) {
    this.#core = core;
  }

  get nextDueMs(): number {
    let nextDueMs = Infinity;
    for (const [machine, { dueMs }] of this.running)
      if (!this.#core.builds.has(machine)) nextDueMs = Math.min(nextDueMs, dueMs);
    return nextDueMs;
  }

  /** Whether rows of a machine's tables may still need a rewrite. */
  hasRows(machine: MachineId): boolean {
    return this.running.get(machine)?.hasRows === true;
  }

  /** Called when the group has activated other code of a machine. */
  switched(before: ActivatedOperations, after: ActivatedOperations): void {
    const { machine } = after.activated;
    const { entities, tables } = this.#core;
    // Any new code may repair a row or an entity that has failed, even if the version and the indexes are the same.
    const hasFailedRows = Boolean(tables.findStore(machine)?.summary.failedTables);
    const hasRows = hasFailedRows || describeRowFormat(before) !== describeRowFormat(after);
    const hasNewCode = before.behaviour !== after.behaviour;
    const isRetry = hasNewCode && entities.stores.get(machine)?.hasFailures(before.behaviour);
    if (hasNewCode || hasRows) this.maybeBegin(machine, { hasRows, isRetry });
  }

  /**
   * Starts a sweep if the data of a machine needs one. A sweep in progress starts again if it has new work.
   *
   * `followsBuild` means that a build has just ended. A sweep then starts again even if its goal is the same, because
   * a cancelled build has left its entries in the entities that the sweep had already passed.
   */
  maybeBegin(machine: MachineId, { hasRows = false, isRetry = false, followsBuild = false }): void {
    const { entities, tables } = this.#core;
    const records = entities.stores.get(machine);
    const earlier = this.running.get(machine);
    const goal = records ? `${records.version}/${records.indexer.id}` : '';
    const hasNewRows = hasRows && Boolean(tables.findStore(machine)?.summary.tablesByVersion.size);
    if (goal === earlier?.goal && !hasNewRows && !isRetry && !followsBuild) return;
    const sweep = {
      goal,
      hasRows: hasNewRows || earlier?.hasRows === true,
      isRetry: isRetry || earlier?.isRetry === true || earlier?.mustRepeat === true,
      mustRepeat: false,
      after: '',
      dueMs: 0,
    };
    if (sweep.hasRows || sweep.isRetry || records?.needsSweep) this.running.set(machine, sweep);
    else this.running.delete(machine);
  }

  /** Runs one round of each sweep that is due. */
  *runDue(): PausableWork {
    for (const [machine, sweep] of this.running)
      if (sweep.dueMs <= this.#core.time && !this.#core.builds.has(machine))
        yield* this.#runRound(machine, sweep);
  }

  *#runRound(machine: MachineId, sweep: Sweep): PausableWork {
    const { semantics, tables } = this.#core;
    const { fast, slow } = semantics.sweeps;
    const hasEnded = yield* runRound(this.#core, machine, sweep, {
      pace: sweep.hasRows || sweep.isRetry ? fast : slow,
      visitRows: sweep.hasRows ? (key, budget) => tables.rewrite(machine, key, budget) : undefined,
      *visitEntity(store, key) {
        if (!(yield* store.migrate(key))) sweep.mustRepeat = true;
      },
    });
    if (!hasEnded) return;
    if (sweep.mustRepeat)
      this.running.set(machine, { ...sweep, hasRows: false, isRetry: true, mustRepeat: false, after: '' });
    else this.running.delete(machine);
  }
}

/** Returns the parts of a release on which the rows of tables depend: its version, and the code of their indexes. */
function describeRowFormat({ activated, code }: ActivatedOperations): string {
  const indexes = Object.entries(code?.fingerprint ?? {}).filter(([part]) => isTableIndexPart(part));
  return JSON.stringify([activated.version, indexes]);
}
