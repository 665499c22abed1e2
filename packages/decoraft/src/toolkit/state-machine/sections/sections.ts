import { DecoraftError, getErrorMessageWithoutCode } from '../../base/index.js';
import {
  canonicalDecode,
  canonicalEncode,
  type MachineDefinition,
  type SessionId,
} from '../../protocol/index.js';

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
  /** In a feature: the name of the feature, a dot, and a name within it. */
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
  /** Converts {@link SectionData.head} for a group that is restored from a backup, at `index`. Default: no change. */
  convertForRestore?(head: Uint8Array, index: number): Uint8Array;
}

/** A state that is small enough for the head of a snapshot, and consists of plain data. */
interface DataSection<State> {
  readonly name: string;
  /** Returns `undefined` for the initial state. Maps and Sets lose their order, so return arrays. */
  save(): State | undefined;
  /** Throws if the state does not fit the rest of the snapshot. */
  verify?(state: State | undefined, snapshot: SectionContext): void;
  /** Must not throw. */
  restore(state: State | undefined): void;
  /** See {@link Section.convertForRestore}. */
  convertForRestore?(state: State, index: number): State;
}

/** Decodes a head that `canonicalEncode` has written. The result does not retain the snapshot. */
export const decodeSectionHead = (head: Uint8Array): unknown => canonicalDecode(new Uint8Array(head));

export function createSection<State>(section: DataSection<State>): Section {
  const decode = (head: Uint8Array) => decodeSectionHead(head) as State;
  return {
    name: section.name,
    save() {
      const state = section.save();
      return state === undefined ? undefined : { head: canonicalEncode(state) };
    },
    decode(data, snapshot) {
      const state = data && decode(data.head);
      section.verify?.(state, snapshot);
      return () => section.restore(state);
    },
    convertForRestore: (head, index) =>
      section.convertForRestore ? canonicalEncode(section.convertForRestore(decode(head), index)) : head,
  };
}

/** Whether a section name or an entry kind belongs to an optional feature. Only those contain a dot. */
export const isOfFeature = (name: string): boolean => name.includes('.');

/** @param name The name of the feature, or of one of its entries or sections. */
export function createMissingFeatureError(place: string, name: string): DecoraftError {
  const [feature] = name.slice(0, 40).split('.');
  const problem = `${place} needs the feature ${feature}, which this node lacks`;
  const remedy = `add it from decoraft/features/${feature} to the features of its RaftService, or upgrade Decoraft`;
  return new DecoraftError('SchemaMismatch', `${problem}; ${remedy}`);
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
  if (isOfFeature(name)) throw createMissingFeatureError('the snapshot', name);
  const message = `the snapshot has the unknown section ${JSON.stringify(name.slice(0, 40))}`;
  throw new DecoraftError('SchemaMismatch', `${message}; use the version of Decoraft that wrote it`);
}

/** @throws DecoraftError `Corrupted` naming the section, whatever `read` throws. */
export function readSection<Result>(name: string, read: () => Result): Result {
  try {
    return read();
  } catch (cause) {
    // `SchemaMismatch` means that this build cannot run the snapshot, so do not report the snapshot as damaged.
    if (cause instanceof DecoraftError && cause.code === 'SchemaMismatch') throw cause;
    const message = `cannot read the ${name} of the snapshot: ${getErrorMessageWithoutCode(cause)}`;
    throw new DecoraftError('Corrupted', message, { cause });
  }
}

/** @throws DecoraftError `Corrupted` */
export function assertUncorrupted(condition: boolean, message: string): asserts condition {
  if (!condition) throw new DecoraftError('Corrupted', message);
}
