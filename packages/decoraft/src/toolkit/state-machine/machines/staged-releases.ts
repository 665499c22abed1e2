import { ByteReader, ByteWriter } from '../../base/index.js';
import {
  canonicalDecode,
  canonicalEncode,
  type MachineDefinition,
  type MachineId,
} from '../../protocol/index.js';
import type { Section } from '../sections/sections.js';
import { type ActivatedOperations, toActivatedOperations } from './machine-versions.js';
import type { RegisteredMachine } from './registration.js';

/** The definition and the class to which a machine will switch. */
export interface StagedMachine {
  readonly table: ActivatedOperations;
  readonly runnable: RegisteredMachine;
}

/** A release on which the group has agreed, and that does not run yet: see `../upgrades.ts`. */
export interface StagedRelease<Machine = StagedMachine> {
  readonly application: string;
  readonly machines: readonly Machine[];
  /** Whether an operator has chosen the release. A hold of upgrades does not delay it then. */
  readonly isRollback: boolean;
  /** The log time of the agreement. */
  readonly timeMs: number;
}

/** At most one staged release for each application. Replicated, with their order. */
export class StagedReleases {
  /** Whether something has happened that may allow a switch, or prevent one. */
  needsReview = false;
  readonly section: Section = {
    name: 'staged',
    save: () => (this.#all.length > 0 ? { head: this.#encode() } : undefined),
    decode: (data) => {
      const reader = data && new ByteReader(data.head);
      const needsReview = reader?.u8() === 1;
      const releases = reader ? this.#parse(reader.bytes()) : [];
      return () => {
        this.needsReview = needsReview;
        this.#replace(releases);
      };
    },
  };
  readonly #select: (table: ActivatedOperations) => RegisteredMachine;
  #all: readonly StagedRelease[] = [];
  #byMachine: ReadonlyMap<MachineId, StagedMachine> = new Map();

  /** @param select Throws if this build lacks the class. */
  constructor(select: (table: ActivatedOperations) => RegisteredMachine) {
    this.#select = select;
  }

  get all(): readonly StagedRelease[] {
    return this.#all;
  }

  get definitions(): readonly MachineDefinition[] {
    return Array.from(this.#byMachine.values(), ({ table }) => table.activated);
  }

  of(machine: MachineId): StagedMachine | undefined {
    return this.#byMachine.get(machine);
  }

  find(application: string): StagedRelease | undefined {
    return this.#all.find((release) => release.application === application);
  }

  /** Replaces an earlier release of the same application. */
  set(release: StagedRelease): void {
    this.#replace([...this.#all.filter(({ application }) => application !== release.application), release]);
  }

  delete(release: StagedRelease): void {
    this.#replace(this.#all.filter((other) => other !== release));
  }

  requestReview(): void {
    this.needsReview = this.#all.length > 0;
  }

  #replace(releases: readonly StagedRelease[]): void {
    const machines = releases.flatMap((release) => release.machines);
    this.#all = releases;
    this.#byMachine = new Map(machines.map((machine) => [machine.runnable.id, machine]));
    this.needsReview &&= releases.length > 0;
  }

  #encode(): Uint8Array {
    const saved = this.#all.map((release) => ({
      ...release,
      machines: release.machines.map(({ table }) => table.activated),
    }));
    return new ByteWriter().u8(Number(this.needsReview)).bytes(canonicalEncode(saved)).finish();
  }

  #parse(bytes: Uint8Array): readonly StagedRelease[] {
    return (canonicalDecode(bytes) as StagedRelease<MachineDefinition>[]).map((release) => {
      const tables = release.machines.map(toActivatedOperations);
      return { ...release, machines: tables.map((table) => ({ table, runnable: this.#select(table) })) };
    });
  }
}

/** Returns the table that has the number and the code of a staged release. A left-over machine has others. */
export function getMainTable({ machines }: StagedRelease): ActivatedOperations {
  return (machines.find(({ table }) => !table.isLeftOver) ?? machines[0]!).table;
}
