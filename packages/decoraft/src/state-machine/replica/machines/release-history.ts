import { ByteReader, ByteWriter } from '../../../base/index.js';
import {
  isSystemMachine,
  type MachineDefinition,
  type MachineId,
  readMachineDefinition,
  readMany,
  writeMachineDefinition,
} from '../../../protocol/index.js';
import type { Section } from '../common/sections.js';
import { type ActivatedOperations, toActivatedOperations } from './machine-versions.js';

export interface DeployedRelease {
  readonly table: ActivatedOperations;
  /** The log time of the switch to it, which is equal for all machines of one deployment; 0 if unknown. */
  readonly timeMs: number;
}

/** The last releases that the group has run, so that an operator can return to one. Replicated. */
export class ReleaseHistory {
  readonly section: Section = {
    name: 'releases',
    save: () => {
      if (this.#releases.length === 0 && this.retiredIndex === 0) return undefined;
      return { head: writeReleases(new ByteWriter().u53(this.retiredIndex), this.#releases).finish() };
    },
    decode: (data) => {
      const reader = data && new ByteReader(data.head);
      const retiredIndex = reader?.u53() ?? 0;
      const releases = reader ? readReleases(reader) : [];
      return () => {
        this.retiredIndex = retiredIndex;
        this.#releases = releases;
      };
    },
    convertForRestore: (head) => head,
  };
  /** The last rollback or removal of a machine. The next build may lack the code of the entries before it. */
  retiredIndex = 0;
  #releases: readonly DeployedRelease[] = [];

  /** The oldest first. Empty until the machine's second release. The last is active, unless it was rolled back. */
  list(machine: MachineId): readonly DeployedRelease[] {
    return this.#releases.filter(({ table }) => table.activated.machine === machine);
  }

  /** Must be called when the entry at `index` removes a machine. */
  forget(machine: MachineId, index: number): void {
    this.retiredIndex = index;
    this.#releases = this.#releases.filter(({ table }) => table.activated.machine !== machine);
  }

  /** Must be called when the group has switched to the build of its members. */
  add(before: ActivatedOperations, after: ActivatedOperations, timeMs: number, maxKept: number): void {
    const { machine } = after.activated;
    if (before.release === after.release || isSystemMachine(machine)) return;
    const own = this.list(machine);
    const activeAt = own.findLastIndex(({ table }) => table.release === before.release);
    // The releases after the active one were rolled back. The next rollback must not return to them.
    const kept = [
      ...own.filter((_, at) => at < activeAt),
      { table: before, timeMs: own[activeAt]?.timeMs ?? 0 },
      { table: after, timeMs },
    ];
    this.#releases = [...this.#releases.filter((each) => !own.includes(each)), ...kept.slice(-maxKept)];
  }
}

/** Whether an operator has rolled this code back, so that the group must not switch to it by itself. */
export function isWithdrawn(
  active: MachineDefinition | undefined,
  { code }: Pick<ActivatedOperations, 'code'>,
): boolean {
  const withdrawn = active?.rollback?.withdrawn ?? [];
  return withdrawn.some(({ id, release }) => id === code?.id && release === code.release);
}

function writeReleases(writer: ByteWriter, releases: readonly DeployedRelease[]): ByteWriter {
  writer.u32(releases.length);
  for (const { table, timeMs } of releases) writeMachineDefinition(writer.f64(timeMs), table.activated);
  return writer;
}

function readReleases(reader: ByteReader): readonly DeployedRelease[] {
  return readMany(reader, () => ({
    timeMs: reader.f64(),
    table: toActivatedOperations(readMachineDefinition(reader)),
  }));
}
