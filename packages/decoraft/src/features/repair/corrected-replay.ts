import { afterEventLoopTurn, DecoraftError } from '../../toolkit/base/index.js';
import { hashBehaviour } from '../../toolkit/protocol/index.js';
import {
  type Chain,
  createLocalSupervisor,
  findMachines,
  findStart,
  type NodeCode,
  Replay,
  type ReplayOptions,
  type ReplayProgress,
  type Span,
} from '../replay/index.js';
import { Split } from '../split/index.js';
import { Candidate, type CandidateOptions, type KeyDifference } from './candidate.js';
import { Repairs } from './feature.js';
import { cloneMachine } from './shadow.js';

const KEYS_PER_TURN = 1_000;

export interface CorrectedReplayOptions extends CandidateOptions, Pick<ReplayOptions, 'signal'> {
  /** The chain of a group that is not the child of a split. */
  readonly root: Chain;
  /** Returns a new directory, which the caller removes after {@link CorrectedReplay.close}. */
  readonly createDirectory: () => Promise<string>;
  readonly onProgress?: (progress: ReplayProgress & { readonly group: string }) => void;
}

export interface CandidateCode {
  readonly application: string;
  readonly machine: string;
  readonly release: number;
  /** See `hashBehaviour`. */
  readonly behaviour: number;
}

interface Part {
  readonly replay: Replay;
  /** The children that had their keys before the candidate began. */
  readonly earlierChildren: ReadonlySet<string>;
  /** False until the part has received its keys. */
  isFollowed: boolean;
}

/** Replays all parts of one group, and passes their changes to a `Candidate`, which has the explanation. */
export class CorrectedReplay {
  /** The new parts whose history begins after they had received their keys, so that it may lack commands. */
  readonly lateParts: string[] = [];
  readonly #node: NodeCode;
  readonly #options: CorrectedReplayOptions;
  readonly #shadow: Replay;
  readonly #candidate: Candidate;
  /** Parents precede their children. */
  readonly #parts = new Map<string, Part>();
  /** The first error of the candidate. Thrown within an entry, it would become the outcome of a command. */
  #failure: unknown;

  /** @throws DecoraftError `NotFound` if the build lacks a release. */
  static async open(node: NodeCode, options: CorrectedReplayOptions): Promise<CorrectedReplay> {
    const shadow = await openReplay(node, options, options.root);
    try {
      return new CorrectedReplay(node, options, shadow);
    } catch (thrown) {
      await shadow.close();
      throw thrown;
    }
  }

  private constructor(node: NodeCode, options: CorrectedReplayOptions, shadow: Replay) {
    this.#node = node;
    this.#options = options;
    this.#shadow = shadow;
    this.#candidate = new Candidate(shadow.replica, options);
    shadow.replica.calls.supervisor = createLocalSupervisor(options.root.group, (problem) => {
      this.#failure ??= new DecoraftError('ResourceExhausted', `the candidate has failed: ${problem}`);
    });
  }

  get code(): readonly CandidateCode[] {
    const { activations } = this.#shadow.replica.machines;
    return Array.from(this.#candidate.machines.values(), ({ id, name, table, version }) => ({
      application: activations.of(id)!.application,
      machine: name,
      release: activations.of(id)!.release,
      behaviour: hashBehaviour(version, table),
    }));
  }

  /** See `Candidate.keyCount`. */
  get keyCount(): number {
    return this.#candidate.keyCount;
  }

  /** The last replayed entry of each part. */
  get indexes(): ReadonlyMap<string, number> {
    return new Map(Array.from(this.#parts, ([group, { replay }]) => [group, replay.replica.appliedIndex]));
  }

  /**
   * The parts that have received keys, but whose replay has not reached that entry. Their keys are not
   * compared.
   */
  get missingParts(): readonly string[] {
    const children = [...this.#parts.values()].flatMap(
      ({ replay }) => replay.replica.features.ownership.children,
    );
    return children.map(({ group }) => group).filter((group) => !this.#parts.get(group)?.isFollowed);
  }

  /**
   * Continues each part up to the end of its span. Ignores the spans of other groups.
   *
   * @throws DecoraftError `NotFound` for a gap; `ResourceExhausted` if the candidate has a fault; like
   *   `Replay.run`.
   */
  advance(spans: readonly Span[]): Promise<void> {
    return this.#advance(spans, this.#options.root.group, undefined);
  }

  /** @param keys As `machine/key`. By default, all. */
  async *compare(keys?: ReadonlySet<string>): AsyncGenerator<KeyDifference & { readonly part: string }> {
    let count = 0;
    for (const [part, { replay }] of this.#parts) {
      for (const difference of this.#candidate.compare(replay.replica, keys)) {
        if (this.#failure) throw this.#failure;
        if (difference) yield { ...difference, part };
        count += 1;
        if (count % KEYS_PER_TURN === 0) await this.#pause();
      }
    }
  }

  async close(): Promise<void> {
    for (const { replay } of this.#parts.values()) await replay.close();
    await this.#shadow.close();
  }

  async #advance(spans: readonly Span[], group: string, parent: Part | undefined): Promise<void> {
    const [span, next] = spans.filter(({ chain }) => chain.group === group);
    if (span && next) {
      const problem = `the history of ${group} has a gap from entry ${span.last + 1} to ${next.after}`;
      throw new DecoraftError('NotFound', `${problem}; begin after it`);
    }
    const part = this.#parts.get(group) ?? (span && (await this.#openPart(span, parent)));
    if (!part) return;
    const { replay } = part;
    for await (const _ of span ? replay.run(span.last, span.chain) : []) {
      this.#guard(() => this.#candidate.flush(replay.replica));
      if (this.#failure) throw this.#failure;
      if (!part.isFollowed) await this.#follow(part);
      const batches = this.#candidate.followLinks(replay.replica);
      while (!batches.next().done) await this.#pause();
      await this.#shadow.replica.rows.drain();
    }
    for (const child of replay.replica.features.ownership.children)
      await this.#advance(spans, child.group, part);
  }

  async #openPart({ after, chain }: Span, parent: Part | undefined): Promise<Part> {
    const replay = await openReplay(this.#node, this.#options, chain);
    const earlierChildren = new Set<string>();
    const part: Part = { replay, earlierChildren, isFollowed: false };
    this.#parts.set(chain.group, part);
    // The keys of a new part may have copies already, so none of its commands may be skipped, whatever its
    // clock.
    const isNew = parent?.earlierChildren.has(chain.group) === false;
    const first = isNew ? chain.starts[0].index : after;
    await replay.startAt(findStart(chain, first));
    await replay.runTo(first);
    const split = replay.replica.get(Split);
    if (isNew && split.isReady) this.lateParts.push(chain.group);
    for (const { group } of isNew ? [] : split.children) earlierChildren.add(group);
    await this.#follow(part);
    return part;
  }

  async #follow(part: Part): Promise<void> {
    const candidate = this.#candidate;
    const { replay } = part;
    const { replica } = replay;
    if (!replica.features.ownership.isReady) return;
    part.isFollowed = true;
    for (const _ of candidate.begin(replica)) await this.#pause();
    replay.beforeChange = (machine, key) =>
      this.#guard(() => candidate.beforeChange(replica, { machine, key }));
    replay.afterCommand = (...command) => this.#guard(() => candidate.afterCommand(replica, ...command));
    replica.listen({
      onErased: (address) => address && this.#guard(() => candidate.afterErasure(replica, address)),
    });
    replay.afterIntervention = (address, action) =>
      this.#guard(() => candidate.afterIntervention(replica, address, action));
    replica.get(Repairs).onRepaired = (repair) => this.#guard(() => candidate.afterRepair(replica, repair));
  }

  #guard(work: () => void): void {
    try {
      if (!this.#failure) work();
    } catch (thrown) {
      this.#failure ??= thrown;
    }
  }

  /** Stores rows, and lets Ctrl+C be handled. */
  async #pause(): Promise<void> {
    await this.#shadow.replica.rows.drain();
    await new Promise<void>((resolve) => afterEventLoopTurn(resolve));
    this.#options.signal?.throwIfAborted();
  }
}

/** The replays are open at the same time, so each needs instances of its own. */
async function openReplay(node: NodeCode, options: CorrectedReplayOptions, chain: Chain): Promise<Replay> {
  const { group } = chain;
  const code = findMachines(node, group);
  const clones = Object.entries(code.machines).map(
    ([name, machine]) => [name, cloneMachine(machine)] as const,
  );
  return Replay.open({
    ...code,
    machines: Object.fromEntries(clones),
    chain,
    signal: options.signal,
    scratchDirectory: await options.createDirectory(),
    onProgress: (progress) => options.onProgress?.({ group, ...progress }),
  });
}
