import { DecoraftError, getErrorMessageWithoutCode } from '../../../base/index.js';
import type { MachineDefinition, SessionId } from '../../../protocol/index.js';

/** The state of a feature at one index. Equal states must give equal bytes. */
export interface SectionData {
  /** Stored in the head of the snapshot, which is encoded at once. Keep it small. */
  readonly head: Uint8Array;
  /** The rest, in chunks of about 32 KiB. Later entries are applied while a snapshot reads them. */
  readonly chunks?: Iterable<Uint8Array> | undefined;
  /** Further chunks, which replicas do not compare: the texts of errors may depend on the platform. */
  readonly texts?: Iterable<Uint8Array>;
}

export type ChunksBySection = ReadonlyMap<string, readonly Uint8Array[]>;

/** The members of `ReplicaSnapshotHeader` with which sections are decoded and validated. */
export interface SectionContext {
  readonly index: number;
  readonly sessions: readonly { readonly id: SessionId }[];
  readonly activated: readonly MachineDefinition[];
  readonly sections: ReadonlyMap<string, Uint8Array>;
}

/** Saves and restores the replicated state of a feature, under a name in every snapshot. */
export interface Section {
  readonly name: string;
  /** Returns `undefined` for the initial state, which snapshots omit. */
  save(): SectionData | undefined;
  /**
   * Validates a state without changing anything, and throws if it is invalid. A snapshot that is only verified
   * comes without chunks.
   *
   * @returns Installs the state, after the machines and before the subscriptions. Must not throw.
   */
  decode(data: SectionData | undefined, snapshot: SectionContext): () => void;
  /** Converts {@link SectionData.head} for a group that is restored from a backup, at `index`. */
  convertForRestore(head: Uint8Array, index: number): Uint8Array;
}

/**
 * Validates the sections of a snapshot, and returns the functions that install them.
 *
 * @throws DecoraftError `Corrupted`; like {@link getSection}.
 */
export function decodeSections(
  sections: readonly Section[],
  snapshot: SectionContext,
  chunks?: ChunksBySection,
): readonly (() => void)[] {
  for (const name of snapshot.sections.keys()) getSection(sections, name);
  return sections.map((section) => {
    const head = snapshot.sections.get(section.name);
    const data = head && { head, chunks: chunks?.get(section.name) };
    return readSection(section.name, () => section.decode(data, snapshot));
  });
}

/** @throws DecoraftError `SchemaMismatch` if no feature has the section: its state would be lost. */
export function getSection(sections: readonly Section[], name: string): Section {
  const section = sections.find((other) => other.name === name);
  if (section) return section;
  const message = `the snapshot has the unknown section ${JSON.stringify(name.slice(0, 40))}`;
  throw new DecoraftError('SchemaMismatch', `${message}; use the version of Decoraft that wrote it`);
}

/** @throws DecoraftError `Corrupted` naming the section, whatever `read` throws. */
export function readSection<Result>(name: string, read: () => Result): Result {
  try {
    return read();
  } catch (cause) {
    // The build is at fault, so the snapshot must not count as damaged.
    if (cause instanceof DecoraftError && cause.code === 'SchemaMismatch') throw cause;
    const message = `cannot read the ${name} of the snapshot: ${getErrorMessageWithoutCode(cause)}`;
    throw new DecoraftError('Corrupted', message, { cause });
  }
}

/** @throws DecoraftError `Corrupted` */
export function assertUncorrupted(condition: boolean, message: string): asserts condition {
  if (!condition) throw new DecoraftError('Corrupted', message);
}
