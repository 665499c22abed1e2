import { DecoraftError } from '../../base/index.js';
import {
  decodeToken,
  encodeToken,
  MAX_SPLIT_PARTS,
  type ReadToken,
  SESSION_CLUSTER,
} from '../../protocol/index.js';
import type { Metadata } from './options.js';

const TOKEN_SEPARATOR = '-';

function decodeParts(token: string): readonly ReadToken[] {
  return (typeof token === 'string' ? token.split(TOKEN_SEPARATOR, MAX_SPLIT_PARTS) : [token]).map(
    decodeToken,
  );
}

export interface SeenPosition {
  readonly cluster: number;
  readonly index: number;
}

/**
 * The highest log index that this client has seen in replies, events and tokens: session reads are never
 * older. Also remembers the cluster and rejects replies from any other.
 */
export class LastSeenIndex {
  /** The ID of the group's RPC service. */
  readonly #service: number;
  /** In the root of a split group: the index of each descendant, by RPC service ID. Otherwise `undefined`. */
  readonly #descendants: Map<number, LastSeenIndex> | undefined;
  /** 0 until a reply or token has identified the cluster. */
  #cluster = 0;
  #index = 0;
  #isConfirmed = false;
  #sessionMetadata: Metadata | undefined;

  /**
   * @param token The initial read token.
   * @throws DecoraftError See {@link read}.
   */
  constructor(service: number, token?: string, isRoot = true) {
    this.#service = service;
    this.#descendants = isRoot ? new Map() : undefined;
    if (token !== undefined) this.observe(token);
  }

  /** Returns the index of a group that a split of this one has created. */
  ofDescendant(service: number): LastSeenIndex {
    const seen = this.#descendants?.get(service) ?? new LastSeenIndex(service, undefined, false);
    this.#descendants?.set(service, seen);
    return seen;
  }

  get cluster(): number {
    return this.#cluster;
  }

  /** Whether a node has identified the cluster, and not only a read token. */
  get isConfirmed(): boolean {
    return this.#isConfirmed;
  }

  get value(): number {
    return this.#index;
  }

  /** The metadata of every request that names a session, so that no other cluster serves it. */
  get sessionMetadata(): Metadata | undefined {
    if (this.#cluster === 0) return undefined;
    // Frozen, so that a channel encodes it only once.
    return (this.#sessionMetadata ??= Object.freeze({ [SESSION_CLUSTER]: String(this.#cluster) }));
  }

  /** Records the index of an event. No cluster check is needed: its session belongs to the known cluster. */
  noteIndex(index: number): void {
    if (index > this.#index) this.#index = index;
  }

  /**
   * Records an index from a reply.
   *
   * @throws DecoraftError `ClusterMismatch` if it comes from another cluster.
   */
  note(seen: SeenPosition): void {
    this.#record(seen);
    this.#isConfirmed ||= seen.cluster !== 0;
  }

  #record(seen: SeenPosition): void {
    const mismatch = this.checkCluster(seen);
    if (mismatch) throw mismatch;
    if (seen.cluster !== 0) this.#cluster = seen.cluster;
    this.noteIndex(seen.index);
  }

  /** Returns a `ClusterMismatch` error if `cluster` is another one than this client's. */
  checkCluster({ cluster }: Pick<SeenPosition, 'cluster'>): DecoraftError | undefined {
    if (cluster === this.#cluster || cluster === 0 || this.#cluster === 0) return undefined;
    const message =
      'this client or its read token belongs to another cluster; connect again, without the token';
    return new DecoraftError('ClusterMismatch', message);
  }

  /** Returns the read token for other clients. It has a further part for each descendant that was used. */
  token(): string {
    const used = [...(this.#descendants?.values() ?? [])].filter(({ value }) => value > 0);
    return [this, ...used]
      .map((seen) => encodeToken({ cluster: seen.#cluster, service: seen.#service, index: seen.#index }))
      .join(TOKEN_SEPARATOR);
  }

  /** Records all parts of a read token. @throws DecoraftError See {@link read}. */
  observe(token: string): void {
    this.#record(this.read(token));
    for (const part of decodeParts(token).slice(1)) {
      // A token may be forged, and must not grow the map without a limit.
      if (
        this.#descendants &&
        (this.#descendants.has(part.service) || this.#descendants.size < MAX_SPLIT_PARTS)
      )
        this.ofDescendant(part.service).#record(part);
    }
  }

  /**
   * Returns the part of a read token for this group.
   *
   * @throws DecoraftError `InvalidArgument` for an invalid token, `ClusterMismatch` for one from another
   *   cluster or group.
   */
  read(token: string): SeenPosition {
    const parts = decodeParts(token);
    const own = this.#descendants ? parts[0] : parts.find((part) => part.service === this.#service);
    if (!own) return { cluster: 0, index: 0 };
    const { cluster, index, service } = own;
    if (service !== this.#service) {
      throw new DecoraftError('ClusterMismatch', 'the read token belongs to another group');
    }
    const mismatch = this.checkCluster({ cluster });
    if (mismatch) throw mismatch;
    return { cluster, index };
  }
}
