import { ByteReader, ByteWriter } from '../../base/index.js';
import { type Code, type MachineId, type OperationTable, readMany } from '../../protocol/index.js';
import type { Section } from '../sections/sections.js';
import type { ActivatedOperations } from './machine-versions.js';

/** It has no operation tables, because the code of the release has them. */
export interface DeployedRelease extends Pick<Code, 'id' | 'release'> {
  readonly application: string;
  /** The log time of the switch to it; 0 if unknown. */
  readonly timeMs: number;
  /** The arguments of the constructor of each machine that has run it. */
  readonly arguments: Readonly<Record<MachineId, OperationTable['arguments']>>;
}

/** The last releases of each application that the group has run, so that an operator can return to one. Replicated. */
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
  };
  /** The last rollback, failed switch or removal of a machine. The next build may lack the code of the entries up to it. */
  retiredIndex = 0;
  #releases: readonly DeployedRelease[] = [];

  /** The oldest first. Empty until the second release. The last is active, unless it was rolled back. */
  list(application: string): readonly DeployedRelease[] {
    return this.#releases.filter((each) => each.application === application);
  }

  forget(application: string): void {
    this.#releases = this.#releases.filter((each) => each.application !== application);
  }

  /** Must be called when the group has switched an application to the build of its members. */
  add(before: DeployedRelease, after: DeployedRelease, maxKept: number): void {
    const own = this.list(after.application);
    const activeAt = own.findLastIndex(({ release }) => release === before.release);
    const timeMs = own[activeAt]?.timeMs ?? 0;
    if (before.release === after.release) {
      // Other arguments, or the next draft in development.
      this.#releases = this.#releases.map((each) => (each === own[activeAt] ? { ...after, timeMs } : each));
      return;
    }
    // The releases after the active one were rolled back. The next rollback must not return to them.
    const kept = [...own.filter((_, at) => at < activeAt), { ...before, timeMs }, after];
    this.forget(after.application);
    this.#releases = [...this.#releases, ...kept.slice(-maxKept)];
  }
}

/** @param tables A value of `ActivatedVersions.byApplication`. */
export function toDeployedRelease(tables: readonly ActivatedOperations[], timeMs = 0): DeployedRelease {
  const { application, code, release } = tables[0]!;
  const byMachine = tables.map((table) => [table.activated.machine, table.arguments ?? []] as const);
  return { application, id: code?.id ?? '', release, timeMs, arguments: Object.fromEntries(byMachine) };
}

function writeReleases(writer: ByteWriter, releases: readonly DeployedRelease[]): ByteWriter {
  writer.u32(releases.length);
  for (const { application, arguments: byMachine, id, release, timeMs } of releases)
    writer.text(application).text(id).u32(release).f64(timeMs).text(JSON.stringify(byMachine));
  return writer;
}

function readReleases(reader: ByteReader): readonly DeployedRelease[] {
  return readMany(reader, () => ({
    application: reader.text(),
    id: reader.text(),
    release: reader.u32(),
    timeMs: reader.f64(),
    arguments: JSON.parse(reader.text()) as DeployedRelease['arguments'],
  }));
}
