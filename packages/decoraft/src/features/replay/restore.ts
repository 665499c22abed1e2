import { DecoraftError, type Random, systemRandom } from '../base/index.js';
import {
  BOOTSTRAP_TERM,
  createRestoredClusterId,
  createRestoredSnapshot,
  readNodeSnapshot,
} from '../host/index.js';
import type { PlacementTable } from '../placement/index.js';
import {
  DEFAULT_GROUP,
  getRootGroup,
  getSuccessorPrefix,
  isChildGroup,
  memberRecord,
} from '../protocol/index.js';
import { createConfiguration, nodeId, toIndex, toTerm } from '../raft/index.js';
import { verifySnapshot } from '../state-machine/index.js';
import { createChildSnapshot } from '../state-machine/features/split/index.js';
import {
  assertDirectoryIsUnused,
  beginWithSnapshot,
  durableStorage,
  getGroupDirectory,
  makeDirectory,
  METADATA_FILE,
  MIN_SEGMENT_BYTES,
  nodeDisk,
  type ObjectStore,
} from '../storage/index.js';
import type { CutState } from './cut.js';
import { ErasureRepeater, type RestoredErasures } from './erase-again.js';
import { findStart } from './history.js';
import { findMachines, hasPlacement, type NodeMachines } from './machines.js';
import { chooseIndexes, fitTogether, selectAll } from './plan-restore.js';
import { findTable, readHead, toRelations, type WithReplay } from './relations.js';
import { countBytes, Replay } from './replay.js';
import { openSource, type Selection, type SourceOptions } from './sources.js';

/** The machines are needed unless a snapshot has exactly the chosen state, and no placement table. */
export interface RestoreOptions extends Selection, SourceOptions, NodeMachines {
  /** The URL, store or path of a backup, or the path of a data directory. */
  readonly from: string | ObjectStore;
  /** Data directory for the first node of the new cluster. Missing, empty, or a new volume. */
  readonly directory: string;
  readonly id: string;
  /** Future address of the node, `host:port`. */
  readonly address: string;
  /** Groups to leave out with all their parts, such as those created after the moment. They start empty. */
  readonly skip?: readonly string[] | undefined;
  /**
   * Pauses the timers, messages and runs of all machines, until `ClusterAdmin.resume` or `decoraft machine resume`.
   */
  readonly paused?: boolean | undefined;
  /**
   * The location of the continuous backup, if `from` is another backup or a data directory. The erasures that
   * either has recorded are repeated, which needs the machines.
   */
  readonly erasures?: string | ObjectStore | undefined;
  /**
   * Declares that the cluster of the backup is gone for good. The new cluster then deletes that backup, once its
   * own in the same location reaches back for `retentionMs`. Never set it for a drill or a copy.
   */
  readonly replacesSource?: boolean | undefined;
  /** Continues if the replayed state differs from the hashes that the cluster has logged. */
  readonly ignoresHashes?: boolean | undefined;
  /** Writes only `group`, whether or not it fits the others. Only to verify it: never start the result. */
  readonly ignoresOtherGroups?: boolean | undefined;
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

/**
 * Creates the first node of a NEW cluster from a backup, with all its groups, one member and a new cluster
 * ID. Start it as usual; others join it with empty disks. The old cluster is not changed, and the two
 * clusters ignore each other's members.
 *
 * Restores the state `at` a log time, `before` an entry, or the latest. Other groups than that of the entry
 * are restored to just before its time. The parts of a split group then go back to the latest states that fit
 * together, so that no entity, message or event between them is lost or repeated.
 *
 * Sessions are not restored. The log of the new cluster starts beyond every index that the old one can reach.
 * A client of the old cluster that reaches the new one, even at the same address, receives `SessionExpired`
 * for every request in its session. So no command is executed by both clusters, and no subscription continues
 * with a gap. Its queries are answered from the restored state.
 *
 * The directory is created completely and flushed, or not at all.
 *
 * @throws DecoraftError `InvalidArgument` if the directory is not empty, `from` is not a backup, machines are
 *   missing, or several clusters could be meant; `NotFound` if the backup does not include the moment or
 *   a group, or has no states of the parts of a split group that fit together;
 *   `SchemaMismatch` if the machines cannot replay it, or reach another state than the cluster; `Corrupted`
 *   for a damaged backup, `Unauthenticated` for a wrong key, `Unimplemented` for a backup in another format;
 *   `DiskFull`, `PermissionDenied`, `DiskFailed`, `Unavailable`; the signal's reason.
 */
export async function restoreBackup(options: RestoreOptions): Promise<RestoreResult> {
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
    const prefix = options.replacesSource ? getSuccessorPrefix(mainHistory.id) : '';
    const clusterId = prefix + createRestoredClusterId(history.id, random);
    const groups: RestoredGroup[] = [];
    const recorder = options.erasures === undefined ? undefined : await openSource(options.erasures, options);
    const repeater = await ErasureRepeater.open(source, recorder, position.timeMs);
    await makeDirectory(directory, METADATA_FILE, async (temporary) => {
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

function prepareReplays(scratchDirectory: string, options: RestoreOptions): WithReplay {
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
  readonly cut: Cut;
  readonly repeater: ErasureRepeater;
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
  options: RestoreOptions,
): Promise<void> {
  const { address, id, onProgress, paused: isPaused = false, signal } = options;
  // The node chooses the size of its further segments.
  const storage = durableStorage(target.directory, { segmentBytes: MIN_SEGMENT_BYTES });
  const log = await storage.open({ nodeId: nodeId(id) });
  try {
    const member = { ...memberRecord({ id, address }), disk: log.diskId };
    const read = (onRead?: (bytes: number) => void): AsyncIterable<Uint8Array> =>
      countBytes(createRestoredSnapshot(state.read(), { ...target, member }, { isPaused }), onRead, signal);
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
