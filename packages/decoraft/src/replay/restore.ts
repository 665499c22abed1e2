import {
  DecoraftError,
  getErrorMessageWithoutCode,
  hasCode,
  type Random,
  systemRandom,
} from '../base/index.js';
import {
  chooseRestoredIndex,
  createRestoredClusterId,
  createRestoredSnapshot,
  readNodeSnapshot,
} from '../host/index.js';
import { INDEX_JUMP, PLACEMENT_NAME, type PlacementTable } from '../placement/index.js';
import { DEFAULT_GROUP, getRootGroup, isChildGroup, memberRecord } from '../protocol/index.js';
import { createConfiguration, nodeId, toIndex, toTerm } from '../raft/index.js';
import { readSnapshotHead, verifySnapshot } from '../state-machine/index.js';
import { readSplitState, type SplitState } from '../state-machine/features/split/index.js';
import {
  assertDirectoryIsUnused,
  beginWithSnapshot,
  durableStorage,
  getGroupDirectory,
  makeDirectory,
  MIN_SEGMENT_BYTES,
  type ObjectStore,
} from '../storage/index.js';
import { assertSplitsFit, listChildren, type ListedChild } from './check-splits.js';
import { type ChosenHistory, findRelatedHistory } from './choose-history.js';
import { findStart, locate, type Position } from './history.js';
import { findMachines, hasPlacement, type NodeMachines } from './machines.js';
import { countBytes, Replay } from './replay.js';
import { openSource, select, type Selection, type Source, type SourceOptions } from './sources.js';

/** The machines are needed unless a snapshot has exactly the chosen state, as after `takeBackup`. */
export interface RestoreOptions extends Selection, SourceOptions, NodeMachines {
  /** The URL, store or path of a backup, or the path of a data directory. */
  readonly from: string | ObjectStore;
  /** Data directory for the first node of the new cluster. Must be missing or empty. */
  readonly directory: string;
  readonly id: string;
  /** Future address of the node, `host:port`. */
  readonly address: string;
  /** Groups to leave out, such as those that were created after the moment. */
  readonly skip?: readonly string[] | undefined;
  /** Continues if the replayed state differs from the hashes that the cluster has logged. */
  readonly ignoresHashes?: boolean | undefined;
  /** Accepts parts of a split group that do not fit together. Only to verify them: never start the result. */
  readonly ignoresSplits?: boolean | undefined;
  readonly onProgress?: (progress: RestoreProgress) => void;
  readonly random?: Random;
}

/** Each group passes through the steps in this order. */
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
}

export interface RestoredGroup {
  readonly group: string;
  /** The last entry of the old cluster that the state includes. */
  readonly sourceIndex: number;
  /** Up to this entry, a snapshot or hash proves the state. Later ones rely on the machines being the same. */
  readonly verifiedIndex: number;
  /** The log time of `sourceIndex`, in milliseconds since 1970. After `takeBackup`, when that ran. */
  readonly timeMs: number;
  /** Index after which the log of the new cluster starts. */
  readonly index: number;
}

/**
 * Creates the first node of a NEW cluster from a backup, with all its groups, one member and a new cluster
 * ID. Start it as usual; others join it with empty disks. The old cluster is not changed, and the two
 * clusters ignore each other's members.
 *
 * Restores the state `at` a log time, `before` an entry, or the latest. Other groups than that of the entry
 * are restored to just before its time: groups have separate logs, so there is no exact cut across them.
 *
 * Sessions are not restored. The log of the new cluster starts beyond every index that the old one can reach.
 * A client of the old cluster that reaches the new one, even at the same address, receives `SessionExpired`
 * for every request in its session. So no command is executed by both clusters, and no subscription continues
 * with a gap. Its queries are answered from the restored state.
 *
 * The directory is created completely and flushed, or not at all.
 *
 * @throws DecoraftError `InvalidArgument` if the directory is not empty, `from` is not a backup, machines are
 *   missing, or several clusters could be meant; `NotFound` if the backup does not include the moment, or
 *   the parts of a split group do not fit together at it;
 *   `SchemaMismatch` if the machines cannot replay it, or reach another state than the cluster; `Corrupted`
 *   for a damaged backup, `Unauthenticated` for a wrong key, `Unimplemented` for a backup of a newer release;
 *   `DiskFull`, `PermissionDenied`, `DiskFailed`, `Unavailable`; the signal's reason.
 */
export async function restoreBackup(options: RestoreOptions): Promise<RestoreResult> {
  const { directory, from, random = systemRandom, signal } = options;
  try {
    await assertDirectoryIsUnused(directory);
    const { positions, sourceClusterId } = await planRestore(await openSource(from, options), options);
    const clusterId = createRestoredClusterId(sourceClusterId, random);
    const groups: RestoredGroup[] = [];
    await makeDirectory(directory, async (temporary) => {
      const splits = new Map<string, SplitState | undefined>();
      let listed: ReadonlyMap<string, ListedChild> = new Map();
      for (const position of positions.toSorted((left, right) => getRank(left) - getRank(right))) {
        const { chain, index: sourceIndex, timeMs } = position;
        // A child stays far above its ancestors: it receives their session IDs and event positions.
        const earlier = groups.findLast(({ group }) => getRootGroup(group) === getRootGroup(chain.group));
        const minIndex = earlier ? earlier.index + INDEX_JUMP : 0;
        const index = Math.max(minIndex, chooseRestoredIndex(sourceIndex, random));
        const own = getGroupDirectory(temporary, chain.group);
        const target = { clusterId, index, directory: own, scratchDirectory: `${temporary}/scratch` };
        const { children, split, verifiedIndex } = await restoreGroup(position, target, options);
        groups.push({ group: chain.group, sourceIndex, verifiedIndex, timeMs, index });
        splits.set(chain.group, split);
        listed = children ?? listed;
      }
      if (!options.ignoresSplits) assertSplitsFit(splits, listed);
    });
    return { clusterId, sourceClusterId, groups };
  } catch (thrown) {
    if (signal?.aborted) throw signal.reason;
    throw DecoraftError.from(thrown);
  }
}

/** Sorts parents before their children, which have higher numbers. */
function getRank({ chain: { group } }: Position): number {
  return isChildGroup(group) ? Number(group.split('--').at(-1)) : 0;
}

/** Finds the state of every group, so that a moment that is missing in one is reported before any work. */
async function planRestore(
  source: Source,
  options: RestoreOptions,
): Promise<{ readonly positions: readonly Position[]; readonly sourceClusterId: string }> {
  const { at, before, cluster = [], group = DEFAULT_GROUP, skip = [] } = options;
  const { history, others, position } = await select(source, options);
  if (position.timeMs === 0) {
    const message = `group ${group} had no state yet after entry ${position.index}; choose a later moment`;
    throw new DecoraftError('NotFound', message);
  }
  const cutMs = position.nextTimeMs === undefined ? position.timeMs : position.nextTimeMs - 1;
  const moment = before === undefined ? { at } : { at: new Date(cutMs) };
  let reference: ChosenHistory = { history, others };
  const positions = [position];
  const missing = new Map<string, unknown>();
  for (const other of source.groups) {
    if (other === group || skip.includes(other)) continue;
    const candidates = await source.readHistories(other);
    try {
      const chosen = await findRelatedHistory(candidates, reference, moment, [...cluster, history.id]);
      if (!chosen) continue;
      // The main group comes first, and every cluster has one.
      if (other === DEFAULT_GROUP)
        reference = { history: chosen, others: candidates.histories.filter((one) => one !== chosen) };
      // The state of its parent tells whether the child is needed.
      if (isChildGroup(other) && moment.at && +moment.at < chosen.chains[0]!.starts[0].timeMs) continue;
      const found = await locate(chosen, moment);
      if (found.timeMs > 0) positions.push(found);
    } catch (thrown) {
      if (!hasCode(thrown, 'NotFound')) throw thrown;
      missing.set(other, thrown);
    }
  }
  if (missing.size === 0) return { positions, sourceClusterId: history.id };
  const [cause] = missing.values();
  const message = `${getErrorMessageWithoutCode(cause)}; or leave out groups with --skip ${[...skip, ...missing.keys()].join(',')}`;
  throw new DecoraftError('NotFound', message, { cause });
}

interface Target {
  readonly directory: string;
  readonly scratchDirectory: string;
  readonly clusterId: string;
  readonly index: number;
}

/** The state of a replica, which can be read repeatedly. */
interface State {
  readonly term: number;
  readonly read: () => AsyncIterable<Uint8Array>;
}

interface WrittenGroup extends Pick<RestoredGroup, 'verifiedIndex'> {
  readonly split: SplitState | undefined;
  /** Set for the group with the placement table. */
  readonly children?: ReadonlyMap<string, ListedChild> | undefined;
}

async function restoreGroup(
  { chain, index }: Position,
  target: Target,
  options: RestoreOptions,
): Promise<WrittenGroup> {
  const { ignoresHashes, onProgress, signal } = options;
  const { group } = chain;
  const start = findStart(chain, index);
  const hasTable = group === DEFAULT_GROUP && hasPlacement(options) && !!options.machines;
  if (start.open && start.index === index && !hasTable) {
    const snapshot = await start.open();
    const onRead = (done: number): void =>
      onProgress?.({ group, step: 'reading', done, total: snapshot.dataBytes });
    // Finds damage by the checksum, before anything is decoded.
    for await (const _ of countBytes(snapshot.chunks(), onRead, signal)) void _;
    async function* read(): AsyncGenerator<Uint8Array> {
      yield* (await readNodeSnapshot(snapshot.chunks())).replica;
    }
    await writeGroup(group, { term: snapshot.term, read }, target, options);
    return { verifiedIndex: index, split: readSplitState(await readSnapshotHead(read())) };
  }
  const code = findMachines(options, group);
  const replay = await Replay.open({
    ...code,
    chain,
    scratchDirectory: target.scratchDirectory,
    verifies: !ignoresHashes,
    signal,
    onProgress: (progress) => onProgress?.({ group, ...progress }),
  });
  try {
    await replay.startAt(start);
    await replay.runTo(index);
    const read = (): AsyncIterable<Uint8Array> =>
      verifySnapshot(replay.replica.view().chunks(), replay.replica.features.sections);
    await writeGroup(group, { term: replay.term, read }, target, options);
    const { hasNeighbours, state } = replay.replica.split;
    const children = hasTable ? listChildren(code.machines[PLACEMENT_NAME] as PlacementTable) : undefined;
    return { verifiedIndex: replay.equalIndex, split: hasNeighbours ? state : undefined, children };
  } finally {
    await replay.close();
  }
}

/** Writes a log that begins with the state, as if a leader had sent it. */
async function writeGroup(
  group: string,
  state: State,
  target: Target,
  options: RestoreOptions,
): Promise<void> {
  const { address, id, onProgress, signal } = options;
  // The node chooses the size of its further segments.
  const storage = durableStorage(target.directory, { segmentBytes: MIN_SEGMENT_BYTES });
  const log = await storage.open({ nodeId: nodeId(id) });
  try {
    const member = { ...memberRecord({ id, address }), disk: log.diskId };
    const read = (onRead?: (bytes: number) => void): AsyncIterable<Uint8Array> =>
      countBytes(createRestoredSnapshot(state.read(), { ...target, member }), onRead, signal);
    const [index, term] = [toIndex(target.index), toTerm(state.term)];
    const metadata = { index, term, configuration: createConfiguration({ voters: [nodeId(id)] }) };
    await beginWithSnapshot(log, metadata, (total) =>
      read(total === undefined ? undefined : (done) => onProgress?.({ group, step: 'writing', done, total })),
    );
  } finally {
    await log.close();
  }
}
