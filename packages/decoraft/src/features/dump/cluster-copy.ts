import { DecoraftError, hasCode } from '../../toolkit/base/index.js';
import {
  DEFAULT_GROUP,
  type DeliverProposal,
  encodeProposal,
  encodeTimestampedProposal,
  type ErasureRecord,
  getClusterLine,
  getPartNumber,
  getRootGroup,
  isChildGroup,
  type Proposal,
} from '../../toolkit/protocol/index.js';
import { listMessagesInFlight, Split, type SplitState } from '../split/index.js';
import { CacheBudget, type Message, type Replica } from '../../toolkit/state-machine/index.js';
import {
  assertWhole,
  type Chain,
  createPartialCopyError,
  createLocalSupervisor,
  findLine,
  findMachines,
  findStart,
  fitTogether,
  formatTime,
  hasPlacement,
  type History,
  type NodeCode,
  openRepeater,
  openSource,
  type Relations,
  type Repeater,
  Replay,
  type ReplayOptions,
  type RestoreOptions,
  selectAll,
  type Selection,
  type Source,
  type WithReplay,
} from '../replay/index.js';

/** Each entity is used once, so a larger cache would only take memory. */
const CACHE_BYTES = 16 * 2 ** 20;

export interface CopyOptions extends Selection, Pick<ReplayOptions, 'mayBePartial' | 'mostlyReads'> {
  /** A backup or a data directory. */
  readonly from: RestoreOptions['from'];
  /** See `RestoreOptions.erasures`. A `laterBackup` of the same line makes it optional. */
  readonly erasures?: string | undefined;
  /** A later backup. If it is of the same line of clusters, the erasures that its state remembers apply too. */
  readonly laterBackup?: string | undefined;
  /** Returns a new directory, which the caller removes in the end. */
  readonly createDirectory: () => Promise<string>;
  readonly signal: AbortSignal;
  readonly onProgress: (progress: { group: string; step: string; done: number; total: number }) => void;
}

type Position = NonNullable<Relations['position']>;

/** One consistent moment of a cluster, in which all known erasures have happened. */
export class ClusterCopy {
  readonly #node: NodeCode;
  readonly #options: CopyOptions;
  readonly #cache = new CacheBudget(CACHE_BYTES);
  /** By the name of the part. Each parent precedes its children. */
  readonly #positions = new Map<string, Position>();
  /** The queues and children of the parts that were opened. */
  readonly #splits = new Map<string, SplitState>();
  /** The history of `main`. */
  #history!: History;
  #repeater!: Repeater;
  #later: ClusterCopy | undefined;

  /** Throws like `restoreBackup`. */
  static async open(node: NodeCode, options: CopyOptions): Promise<ClusterCopy> {
    const copy = new ClusterCopy(node, options);
    const source = await openSource(options.from, options);
    const selected = await selectAll(source, options, source.groups);
    const cut = hasPlacement(node) ? await copy.#fitTogether(source, selected) : selected;
    for (const part of [...cut.keys()].toSorted((one, other) => getPartNumber(one) - getPartNumber(other))) {
      const { position } = cut.get(part)!;
      if (position) copy.#positions.set(part, position);
    }
    copy.#history = (selected.get(DEFAULT_GROUP) ?? [...selected.values()][0]!).history;
    copy.#later = await copy.#openLater(source);
    const erasures = options.erasures ?? (copy.#later && 'none');
    const restored = { source, history: copy.#history, restoredMs: copy.timeMs };
    copy.#repeater = await openRepeater(node.parts, restored, { ...options, erasures });
    return copy;
  }

  private constructor(node: NodeCode, options: CopyOptions) {
    this.#node = node;
    this.#options = options;
  }

  /** The latest log time of any group. */
  get timeMs(): number {
    return Math.max(...Array.from(this.#positions.values(), ({ timeMs }) => timeMs));
  }

  /** The names that users know, `main` first. */
  get groups(): readonly string[] {
    const others = [...this.#positions.keys()].filter(
      (part) => !isChildGroup(part) && part !== DEFAULT_GROUP,
    );
    return [DEFAULT_GROUP, ...others.toSorted()];
  }

  /** Yields the parts of a group that hold keys, the root first. The caller must close each. */
  async *openParts(group: string): AsyncGenerator<Replay> {
    const laterErasures = await this.#readLaterErasures(group);
    for (const [part, { chain, index, timeMs }] of this.#positions) {
      if (getRootGroup(part) !== group) continue;
      const parent = [...this.#splits.values()].find(({ children }) =>
        children.some((child) => child.group === part),
      );
      // Until its hand-over, a child only has copies.
      if (isChildGroup(part) && !parent) continue;
      const replay = await this.#openReplay(chain);
      const { replica } = replay;
      try {
        await replay.startAt(findStart(chain, index));
        await replay.runTo(index);
        replica.calls.supervisor = createLocalSupervisor(part);
        if (parent && !replica.features.ownership.isReady) finishHandOver(replica, part, parent);
        await this.#repeater.repeat(part, replica, [
          ...(await this.#repeater.read(part, timeMs)),
          ...laterErasures,
        ]);
      } catch (thrown) {
        await replay.close();
        throw thrown;
      }
      this.#splits.set(part, replica.get(Split).state);
      yield replay;
    }
  }

  /**
   * Returns the messages between the parts of a group. Must follow {@link openParts}. Returns `undefined` if they may
   * contain erased data, because an erasure cannot search the queues.
   */
  listMessagesInFlight(group: string): readonly Message[] | undefined {
    if (this.#repeater.result.incompleteGroups.some((part) => getRootGroup(part) === group)) return undefined;
    const parts = [...this.#splits].filter(([part]) => getRootGroup(part) === group);
    return parts.flatMap(([part, { links }]) =>
      links.flatMap((link) => {
        const opposite = this.#splits
          .get(link.group)
          ?.links.find((one) => one.group === part && one.lane === link.lane);
        return listMessagesInFlight(link, opposite);
      }),
    );
  }

  /** A partial copy has no entries, so its parts only fit if they have sent each other nothing between their snapshots. */
  async #fitTogether(
    source: Source,
    selected: Parameters<typeof fitTogether>[1],
  ): ReturnType<typeof fitTogether> {
    try {
      return await fitTogether(source, selected, this.#withReplay);
    } catch (thrown) {
      const isMisfit = this.#options.mayBePartial && hasCode(thrown, 'NotFound');
      throw isMisfit ? createPartialCopyError('a common moment of the parts', thrown) : thrown;
    }
  }

  /** Returns `undefined` for the backup of another cluster, such as a test cluster, whose erasures do not apply. */
  async #openLater(source: Source): Promise<ClusterCopy | undefined> {
    const { createDirectory, laterBackup: from, onProgress, signal } = this.#options;
    if (from === undefined) return undefined;
    const later = await ClusterCopy.open(this.#node, {
      from,
      erasures: 'none',
      mostlyReads: true,
      createDirectory,
      onProgress,
      signal,
    });
    const { names } = await findLine(this.#history, [source, await openSource(from, { signal })]);
    return names.includes(getClusterLine(later.#history.clusterId)) ? later : undefined;
  }

  async #readLaterErasures(group: string): Promise<readonly ErasureRecord[]> {
    if (!this.#later) return [];
    const records: (readonly ErasureRecord[])[] = [];
    for await (const replay of this.#later.openParts(group)) {
      const { forgottenUntilMs, records: own } = replay.replica.features.erased;
      await replay.close();
      records.push(own);
      if (forgottenUntilMs < this.timeMs) continue;
      const problem = `the cluster only remembers its erasures since ${formatTime(forgottenUntilMs)}`;
      throw new DecoraftError('NotFound', `${problem}; pass its continuous backup as --erasures`);
    }
    return records.flat();
  }

  async #openReplay(chain: Chain): Promise<Replay> {
    const { createDirectory, mayBePartial, mostlyReads, onProgress, signal } = this.#options;
    return Replay.open({
      ...findMachines(this.#node, chain.group),
      chain,
      mayBePartial,
      mostlyReads,
      cache: this.#cache,
      scratchDirectory: await createDirectory(),
      signal,
      onProgress: (progress) => onProgress({ group: chain.group, ...progress }),
    });
  }

  readonly #withReplay: WithReplay = async (chain, work) => {
    const replay = await this.#openReplay(chain);
    try {
      return await work(replay);
    } finally {
      await replay.close();
    }
  };
}

/** The parent has given up the keys, but their last changes are still in its queue. */
function finishHandOver(child: Replica, name: string, parent: SplitState): void {
  const { outgoing } = parent.links.find(({ group, lane }) => group === name && lane === 'state')!;
  const split = child.get(Split);
  const delivery: DeliverProposal = {
    kind: 'split.deliver',
    group: split.parent,
    lane: 'state',
    parts: outgoing,
  };
  applyLocally(child, delivery);
  if (!split.isReady)
    throw new DecoraftError(
      'Unavailable',
      `${name} cannot finish its split at this moment; retry, or choose another moment`,
    );
}

/** Applies an entry that no cluster has. */
export function applyLocally(replica: Replica, proposal: Proposal): void {
  assertWhole(replica, 'an entry');
  const data = encodeTimestampedProposal(replica.time, encodeProposal(proposal));
  replica.apply({ index: replica.appliedIndex + 1, term: 0, data });
}
