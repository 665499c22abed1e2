/**
 * Keeps an imported copy from repeating the work of its original, which may still run. Each machine that receives
 * timers, messages or jobs gets an ordinary pause before any data is stored.
 */
import { getErrorMessageWithoutCode } from 'decoraft/internal/base';
import type { ImportDestination } from 'decoraft/internal/features/dump';
import { DEFAULT_GROUP, type DumpedMessage, MESSAGES_TABLE, PAUSES_TABLE } from 'decoraft/internal/protocol';
import type { DumpedTable, Whole } from './import-file.js';
import { sendWhole } from './send-whole.js';

/** The collections that hand out work. The timers of the others only remove their own expired data. */
const WORK_CLASSES: readonly unknown[] = ['CronJobs', 'Queues'];
const WAYS_OUT =
  'pause it yourself with `decoraft machine pause`, or add --run-pending to let that work run at once';

interface Receiver {
  /** The group of the cluster. */
  readonly group: string;
  readonly machine: string;
  readonly dumped: DumpedTable;
  /** Whether an earlier import has stored this work, so that it needs no new pause. */
  readonly isStored: boolean;
}

const toId = (group: string, machine: string | undefined): string => JSON.stringify([group, machine]);

export class PendingWork {
  readonly #destination: ImportDestination;
  /** By {@link toId}. */
  readonly #receivers = new Map<string, Receiver>();
  readonly #pausedByDump = new Set<string>();
  readonly #planned: Receiver[] = [];

  constructor(destination: ImportDestination) {
    this.#destination = destination;
  }

  add(receiver: Receiver): void {
    // The cluster depends on the timers of its own machines.
    if (receiver.machine.startsWith('decoraft.')) return;
    const id = toId(receiver.group, receiver.machine);
    if (this.#receivers.get(id)?.isStored !== false) this.#receivers.set(id, receiver);
  }

  addWhole({ dumped, machine, name, whole }: Whole, group: string, isStored: boolean): void {
    if (name === PAUSES_TABLE) this.#pausedByDump.add(toId(group, machine));
    if (name === MESSAGES_TABLE && (whole as DumpedMessage[]).some(({ state }) => state === 'pending'))
      this.add({ group, machine: machine!, dumped, isStored });
    const fields = 'fields' in whole && WORK_CLASSES.includes(dumped.table.className) ? whole.fields : {};
    if (Object.values(fields).some((field) => field instanceof Map && field.size > 0))
      this.add({ group, machine: name, dumped, isStored });
  }

  /** Must follow the check of all sources. Changes nothing, and returns a problem for each machine that it must not pause. */
  async plan(): Promise<readonly string[]> {
    const problems: string[] = [];
    for (const [id, receiver] of this.#receivers) {
      if (this.#pausedByDump.has(id)) continue;
      const obstacle = await this.#planPause(receiver).catch(
        (thrown: unknown) => `the import cannot pause it (${getErrorMessageWithoutCode(thrown)})`,
      );
      if (obstacle)
        problems.push(`${receiver.machine}: the dump has pending work for it, but ${obstacle}; ${WAYS_OUT}`);
    }
    return problems;
  }

  /** Returns a line for each paused machine. */
  async pause(): Promise<readonly string[]> {
    for (const receiver of this.#planned) await this.#sendPause(receiver, { isTrial: false });
    return this.#planned.map(({ group, machine }) => {
      const command = `decoraft machine resume ${machine}${group === DEFAULT_GROUP ? '' : ` --group ${group}`}`;
      return `${machine} is paused, because the dump's cluster may run the same pending work. To run it here: ${command}`;
    });
  }

  /** Returns the obstacle, if there is one. */
  async #planPause(receiver: Receiver): Promise<string | undefined> {
    const { group, machine } = receiver;
    const hasPausedBefore = (await this.#sendPause(receiver, { isTrial: true })).unchanged !== undefined;
    if (await this.#destination.isPaused(group, machine)) {
      // A repeated import prints the command again.
      if (hasPausedBefore) this.#planned.push(receiver);
      return undefined;
    }
    if (hasPausedBefore || receiver.isStored) return undefined;
    if (await this.#destination.hasData(group, machine))
      return 'it already has data, whose work a pause would stop too';
    this.#planned.push(receiver);
    return undefined;
  }

  /** The group keeps a receipt, so a repeated import pauses nothing that the operator has resumed since. */
  #sendPause({ dumped, group, machine }: Receiver, { isTrial }: { readonly isTrial: boolean }) {
    const table = { ...dumped.table, machine: 'pending work' };
    const pause = {
      name: PAUSES_TABLE,
      group,
      machine,
      place: '',
      dumped: { ...dumped, table },
      whole: [{ machine }],
    };
    return sendWhole(this.#destination, pause, { group, isTrial, overwrites: false });
  }
}
