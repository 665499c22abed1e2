import { DecoraftError, type Random, systemRandom } from '../../toolkit/base/index.js';
import {
  BOOTSTRAP_TERM,
  createRestoredClusterId,
  createRestoredSnapshot,
  readNodeSnapshot,
} from '../../toolkit/host/index.js';
import { findTable, type PlacementTable } from '../placement/index.js';
import {
  continueLine,
  DEFAULT_GROUP,
  getRootGroup,
  getSuccessorPrefix,
  isChildGroup,
  memberRecord,
} from '../../toolkit/protocol/index.js';
import { createConfiguration, nodeId, toIndex, toTerm } from '../../toolkit/raft/index.js';
import { verifySnapshot } from '../../toolkit/state-machine/index.js';
import type { ReplicaSnapshotHeader } from '../../toolkit/state-machine/snapshot/replica-snapshot.js';
import { createChildSnapshot } from '../split/index.js';
import {
  assertDirectoryIsUnused,
  beginWithSnapshot,
  durableStorage,
  excludeFromGit,
  getGroupDirectory,
  makeDirectory,
  METADATA_FILE,
  MIN_SEGMENT_BYTES,
  nodeDisk,
  type ObjectStore,
} from '../../toolkit/storage/index.js';
import { countBytes } from '../backup/index.js';
import { restoreFiles } from '../files/index.js';
import { pauseSnapshot } from '../pauses/index.js';
import type { CutState } from './cut.js';
import { findStart } from './history.js';
import { findMachines, hasPlacement, type NodeCode, type NodeMachines } from './machines.js';
import { chooseIndexes, fitTogether, selectAll } from './plan-restore.js';
import { readHead, toRelations, type WithReplay } from './relations.js';
import { Replay } from './replay.js';
import { openSource, type Selection, type SourceOptions } from './sources.js';
import { openRepeater, type Repeater, type RestoredErasures, type ToolParts } from './tools.js';

/**
 * Options of `restoreBackup`. The machines are needed unless a snapshot has exactly the chosen state, and no
 * placement table.
 */
export interface RestoreOptions extends Selection, SourceOptions, NodeMachines {
  /** The URL, store or path of a backup, or the path of a data directory. */
  readonly from: string | ObjectStore;
  /** Data directory for the first node of the new cluster. Missing, empty, or a new volume. */
  readonly directory: string;
  /** ID of the first node of the new cluster. */
  readonly id: string;
  /** Future address of the node, `host:port`. */
  readonly address: string;
  /** Groups to leave out with all their parts, such as those created after the moment. They start empty. */
  readonly skip?: readonly string[] | undefined;
  /** Pauses the timers, messages and runs of all machines until `decoraft machine resume`, even with `replacesSource`. */
  readonly paused?: boolean | undefined;
  /**
   * The location of the cluster's continuous backup, or `'none'` if nothing was erased since. Required unless `from` is
   * a continuous backup. The erasures that either has recorded for this cluster and its successors are repeated, which
   * needs the machines.
   */
  readonly erasures?: string | ObjectStore | undefined;
  /**
   * Declares that the cluster of the backup is gone for good. The new cluster then continues its work at once, and
   * deletes that backup once its own in the same location reaches back for `retentionMs`. Never set it for a drill.
   *
   * Without it, the new cluster is a held copy: it serves clients, but runs no timer, message or workflow, gives workers
   * no work and no lock, and uploads no backup, until `decoraft machine resume --all`.
   */
  readonly replacesSource?: boolean | undefined;
  /** Continues if the replayed state differs from the hashes that the cluster has logged. */
  readonly ignoresHashes?: boolean | undefined;
  /** Writes only `group`, whether or not it fits the others. Only to verify it: never start the result. */
  readonly ignoresOtherGroups?: boolean | undefined;
  /** @internal For a verification, which checks the files of `sendFile` without storing them. */
  readonly skipsFiles?: boolean | undefined;
  readonly onProgress?: (progress: RestoreProgress) => void;
  readonly random?: Random;
}

/** Each group passes through the steps in this order. With several groups, all are read and replayed once before. */
export interface RestoreProgress {
  readonly group: string;
  readonly step: 'reading' | 'replaying' | 'writing';
  /** Entries while replaying, and bytes otherwise. */
  readonly done: number;
  readonly total: number;
}

export interface RestoreResult {
  /** ID of the new cluster. */
  readonly clusterId: string;
  /** ID of the cluster that was backed up, as the option `cluster` takes it. */
  readonly sourceClusterId: string;
  readonly groups: readonly RestoredGroup[];
  readonly erasures: RestoredErasures;
}

export interface RestoredGroup {
  readonly group: string;
  /** The last entry of the old cluster that the state includes; 0 for a new part that starts empty. */
  readonly sourceIndex: number;
  /** Up to this entry, a snapshot, hash or digest proves the state. Later ones rely on the machines being the same. */
  readonly verifiedIndex: number;
  /** The log time of `sourceIndex`, in milliseconds since 1970. After `takeBackup`, when that ran. */
  readonly timeMs: number;
  /** Index after which the log of the new cluster starts. */
  readonly index: number;
  /** Set if a part of a split group went back from the log time `fromMs`, to fit the state of `group`. */
  readonly setback?: { readonly group: string; readonly fromMs: number };
}

/** See `restoreBackup`. */
export async function restore(options: RestoreOptions & NodeCode): Promise<RestoreResult> {
  const {
    directory,
    from,
    group: first = DEFAULT_GROUP,
    ignoresOtherGroups,
    random = systemRandom,
    signal,
  } = options;
  try {
    options.skip?.forEach((group) => assertSkippable(group, first));
    await assertDirectoryIsUnused(directory);
    const source = await openSource(from, options);
    const selected = await selectAll(source, options, ignoresOtherGroups ? [] : source.groups);
    const { history, position } = [...selected.values()][0]!;
    if (position.timeMs === 0) {
      const message = `group ${first} had no state yet after entry ${position.index}; choose a later moment`;
      throw new DecoraftError('NotFound', message);
    }
    if (!ignoresOtherGroups && !selected.has(DEFAULT_GROUP)) {
      const message = `${source.name} has no backup of group main, which every cluster needs; choose another backup`;
      throw new DecoraftError('NotFound', message);
    }
    const mainHistory = selected.get(DEFAULT_GROUP)?.history ?? history;
    const newId = createRestoredClusterId(history.id, random);
    const clusterId = options.replacesSource
      ? continueLine(getSuccessorPrefix(mainHistory.id) + newId, mainHistory.clusterId)
      : newId;
    const groups: RestoredGroup[] = [];
    const restored = { source, history: mainHistory, restoredMs: position.timeMs };
    const repeater = await openRepeater(options.parts, restored, options);
    await makeDirectory(directory, METADATA_FILE, async (temporary) => {
      await excludeFromGit(temporary);
      const withReplay = prepareReplays(`${temporary}/scratch`, options);
      const cut: Cut =
        hasPlacement(options) && !ignoresOtherGroups
          ? await fitTogether(source, selected, withReplay)
          : new Map(
              Array.from(selected, ([group, one]) => [group, { ...toRelations(), position: one.position }]),
            );
      for (const [group, index] of await chooseIndexes(source, cut, random)) {
        const target = { clusterId, index, directory: getGroupDirectory(temporary, group) };
        const verifiedIndex = await restoreGroup(group, target, { ...options, cut, repeater, withReplay });
        const { position: { index: sourceIndex = 0, timeMs = 0 } = {}, setback } = cut.get(group)!;
        groups.push({ group, sourceIndex, verifiedIndex, timeMs, index, ...(setback && { setback }) });
      }
      // The latest state of an idle cluster may be older than the deletion of a file.
      const filesMs = options.at?.getTime() ?? (options.before === undefined ? Infinity : position.timeMs);
      if (mainHistory.files && !options.skipsFiles) await restoreFiles(mainHistory.files, filesMs, temporary);
      await nodeDisk.removeDirectory?.(`${temporary}/scratch`);
    });
    return { clusterId, sourceClusterId: history.id, groups, erasures: repeater.result };
  } catch (thrown) {
    if (signal?.aborted) throw signal.reason;
    throw DecoraftError.from(thrown);
  }
}

function assertSkippable(group: string, selected: string): void {
  const refuse = (reason: string) => new DecoraftError('InvalidArgument', `cannot skip ${group}: ${reason}`);
  if (getRootGroup(group) === DEFAULT_GROUP) throw refuse('every cluster needs main, with all its parts');
  if (isChildGroup(group)) throw refuse(`it is a part of ${getRootGroup(group)}; skip that group, or none`);
  if (group === getRootGroup(selected)) throw refuse('--group selects it; select another group');
}

function prepareReplays(scratchDirectory: string, options: RestoreOptions & NodeCode): WithReplay {
  const { ignoresHashes, onProgress, signal } = options;
  return async (chain, work) => {
    const replay = await Replay.open({
      ...findMachines(options, chain.group),
      chain,
      scratchDirectory,
      verifies: !ignoresHashes,
      ignoresDigests: ignoresHashes,
      signal,
      onProgress: (progress) => onProgress?.({ group: chain.group, ...progress }),
    });
    try {
      return await work(replay);
    } finally {
      await replay.close();
    }
  };
}

type Cut = ReadonlyMap<string, CutState>;

interface Restore extends RestoreOptions {
  readonly parts: ToolParts;
  readonly cut: Cut;
  readonly repeater: Repeater;
  readonly withReplay: WithReplay;
}

interface Target {
  readonly directory: string;
  readonly clusterId: string;
  readonly index: number;
}

/** The state of a replica, which can be read repeatedly. */
interface State {
  readonly term: number;
  readonly read: () => AsyncIterable<Uint8Array>;
}

/** @returns See {@link RestoredGroup.verifiedIndex}. */
async function restoreGroup(group: string, target: Target, options: Restore): Promise<number> {
  const { cut, ignoresOtherGroups, onProgress, repeater, signal, withReplay } = options;
  const { position } = cut.get(group)!;
  if (!position) {
    const empty = createChildSnapshot(cut.get(DEFAULT_GROUP)!.parents!.get(group)!, target.index);
    await writeGroup(group, { term: BOOTSTRAP_TERM, read: () => countBytes([empty]) }, target, options);
    return 0;
  }
  const { chain, index } = position;
  const start = findStart(chain, index);
  const erasures = ignoresOtherGroups ? [] : await repeater.read(group, position.timeMs);
  if (erasures.length === 0 && start.open && start.index === index && !(await readHead(start))?.hasTable) {
    const snapshot = await start.open();
    const onRead = (done: number): void =>
      onProgress?.({ group, step: 'reading', done, total: snapshot.dataBytes });
    // Finds damage by the checksum, before anything is decoded.
    for await (const _ of countBytes(snapshot.chunks(), onRead, signal)) void _;
    async function* read(): AsyncGenerator<Uint8Array> {
      yield* (await readNodeSnapshot(snapshot.chunks())).replica;
    }
    await writeGroup(group, { term: snapshot.term, read }, target, options);
    return index;
  }
  return withReplay(chain, async (replay) => {
    await replay.startAt(start);
    await replay.runTo(index);
    await repeater.repeat(group, replay.replica, erasures);
    const table = findTable(replay);
    if (table && !ignoresOtherGroups) resetTable(table, options);
    const read = (): AsyncIterable<Uint8Array> =>
      verifySnapshot(replay.replica.view().chunks(), replay.replica.sections);
    await writeGroup(group, { term: replay.term, read }, target, options);
    return Math.max(replay.equalIndex, replay.verifiedIndex);
  });
}

/** @throws DecoraftError `NotFound` if a group would lose its data unnoticed. */
function resetTable(table: PlacementTable, { address, cut, groups = {}, id, skip = [] }: Restore): void {
  const missing = table
    .view()
    .groups.filter(({ name, split }) => !split && table.isFounded(name) && Object.hasOwn(groups, name))
    .flatMap(({ name }) => (cut.has(name) || skip.includes(name) ? [] : name));
  if (missing.length > 0) {
    const message = `the backup lacks groups of the cluster: ${missing.join(', ')}; add their folders, or let them start empty with --skip ${[...skip, ...missing].join(',')}`;
    throw new DecoraftError('NotFound', message);
  }
  table.resetTo({ id, address }, cut);
}

/** Writes a log that begins with the state, as if a leader had sent it. */
async function writeGroup(
  group: string,
  state: State,
  target: Target,
  options: RestoreOptions & NodeCode,
): Promise<void> {
  const { address, id, onProgress, paused, replacesSource, signal } = options;
  const isCopy = !replacesSource;
  // The node chooses the size of its further segments.
  const storage = durableStorage(target.directory, { segmentBytes: MIN_SEGMENT_BYTES });
  const log = await storage.open({ nodeId: nodeId(id) });
  try {
    const member = { ...memberRecord({ id, address }), disk: log.diskId };
    const convertHead = (head: ReplicaSnapshotHeader) =>
      paused || isCopy ? pauseSnapshot(head, { clusterId: target.clusterId, isCopy }) : head;
    const read = (onRead?: (bytes: number) => void): AsyncIterable<Uint8Array> =>
      countBytes(
        createRestoredSnapshot(state.read(), { ...target, member }, options.parts.features, convertHead),
        onRead,
        signal,
      );
    const index = toIndex(target.index);
    const term = toTerm(state.term);
    const metadata = { index, term, configuration: createConfiguration({ voters: [nodeId(id)] }) };
    await beginWithSnapshot(log, metadata, (total) =>
      read(total === undefined ? undefined : (done) => onProgress?.({ group, step: 'writing', done, total })),
    );
  } finally {
    await log.close();
  }
}
