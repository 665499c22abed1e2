import type { DecoraftError } from '../../../toolkit/base/index.js';
import { type Cluster, ResumingWatcher } from '../../../toolkit/client/index.js';
import { ShardWeightsClient } from './generated/shard-weights.client.js';

/** The weight of one member. */
export interface WeightRecord {
  readonly id: string;
  readonly weight: number;
}

/** All weights at one version. Members without a weight have weight 1. */
export interface WeightsView {
  /** Number of changes so far. */
  readonly version: number;
  /** Sorted by ID. */
  readonly weights: readonly WeightRecord[];
}

/** Adds the weight to each ID. */
export function withWeights(ids: readonly string[], view: WeightsView | undefined): readonly WeightRecord[] {
  const weights = new Map(view?.weights.map(({ id, weight }) => [id, weight]));
  return ids.map((id) => ({ id, weight: weights.get(id) ?? 1 }));
}

/** Keeps the weights of a machine up to date in this process. Versions only go back after a restore. */
export class WeightsWatcher {
  readonly #ended = Promise.withResolvers<DecoraftError | undefined>();
  #follower: ResumingWatcher<WeightsView> | undefined;
  #listener: (() => void) | undefined;
  #view: WeightsView = { version: -1, weights: [] };
  #isClosed = false;

  private constructor() {}

  /** @param machine Registered name of a `ShardWeights` machine. */
  static async open(cluster: Cluster, machine: string): Promise<WeightsWatcher> {
    const client = new ShardWeightsClient(cluster, machine);
    const weights = new WeightsWatcher();
    weights.#follower = await ResumingWatcher.open(cluster, {
      what: `the weights of ${machine}`,
      subscribe: (options) => client.with(options).onWeightsChanged(),
      load: async () => weights.#load(await client.view()),
      apply: (view) => weights.#apply(view),
      onCurrentChanged: () => weights.#listener?.(),
      onEnd: (reason) => weights.#ended.resolve(reason),
    });
    const isCurrent = new Promise<void>((resolve) => weights.listen(resolve));
    if (!weights.isCurrent) await Promise.race([isCurrent, weights.ended]);
    return weights;
  }

  get view(): WeightsView {
    return this.#view;
  }

  get isCurrent(): boolean {
    return this.#follower?.isCurrent === true;
  }

  /** Resolves if the connection ends this watcher: to the error, or to `undefined` if the connection is closed. */
  get ended(): Promise<DecoraftError | undefined> {
    return this.#ended.promise;
  }

  /** Sets the listener, which is called whenever {@link view} or {@link isCurrent} changes. */
  listen(listener: () => void): void {
    this.#listener = listener;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#follower?.close().catch(() => undefined);
  }

  #apply(view: WeightsView): void {
    if (view.version > this.#view.version) this.#load(view);
  }

  /** Accepts any version, because a restored cluster may have gone back to an earlier one. */
  #load(view: WeightsView): void {
    if (this.#isClosed) return;
    this.#view = view;
    this.#listener?.();
  }
}
