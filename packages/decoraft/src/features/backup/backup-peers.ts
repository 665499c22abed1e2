import type { Archive, History } from './archive/index.js';
import { DecoraftError, hasCode, stableHash } from '../../toolkit/base/index.js';
import { callPeer, type GroupHost, type RaftNode } from '../../toolkit/host/index.js';
import { getNodeName } from '../../toolkit/protocol/index.js';
import { type Entry, toIndex } from '../../toolkit/raft/index.js';
import { decodeValue, encodeValue, type Method } from '../../toolkit/rpc/index.js';
import type { NodeLog } from '../../toolkit/storage/index.js';

/** Nodes without a continuous backup lack these methods. Never rename them. */
const BACKLOG_METHOD = 'backup-backlog';
const INSPECT_METHOD = 'backup-inspect';

const MAX_BACKLOG_RESPONSE_BYTES = 1 << 20;
const PEER_TIMEOUT_MS = 5_000;
/** A member that restarts returns within this time. Waiting longer would leave all newer entries without a backup. */
const MAX_SILENCE_MS = 60_000;

/** Asks for the entries from `first` to `last`. */
interface BacklogRequest {
  readonly clusterId: string;
  readonly first: number;
  readonly last: number;
}

/** Asks whether a node finds the claim of this writer in its own view of the location. */
interface InspectRequest {
  readonly clusterId: string;
  readonly historyId: string;
  readonly writer: number;
}

type Finding = 'intact' | 'elsewhere' | 'other-key' | 'lost';

/** By urgency. They do not name the location, because every client may read them. */
const PROBLEMS: readonly (readonly [Finding, (nodes: string) => string])[] = [
  ['elsewhere', (nodes) => `its location is not visible on ${nodes}; check DECORAFT_BACKUP and the mounts`],
  ['other-key', (nodes) => `its key is missing on ${nodes}; give all nodes the same DECORAFT_BACKUP_KEY`],
  [
    'lost',
    () =>
      'its location has lost the earlier history, which cannot be restored; ' +
      'mount it or put it back, or accept the loss by choosing a new location',
  ],
];

/** The group that is backed up. Implemented by `GroupLifecycle`. */
export interface PeerGroup extends Pick<GroupHost, 'group' | 'ports'> {
  readonly service: number;
  readonly node: RaftNode | undefined;
  readonly log: NodeLog | undefined;
}

/**
 * The part of the other members in a group's continuous backup. They supply the entries that the leader lacks. They
 * also check that they could continue its history, and remember that history, so that its loss is noticed.
 */
export class BackupPeers {
  readonly methods: readonly Method[] = [
    this.#serve(BACKLOG_METHOD, (request: BacklogRequest) => this.#readBacklog(request)),
    this.#serve(INSPECT_METHOD, (request: InspectRequest) => this.#inspect(request)),
  ];
  readonly #group: PeerGroup;
  readonly #archive: Archive;
  readonly #retentionMs: number;
  /** The member that has last supplied entries. It comes first, so that a silent one does not delay each request. */
  #supplier: string | undefined;
  /** The entry that only a silent member may have, and the monotonic time of the first request for it. */
  #awaited: { readonly index: number; readonly sinceMs: number } | undefined;

  constructor(group: PeerGroup, { archive, retentionMs }: { archive: Archive; retentionMs: number }) {
    this.#group = group;
    this.#archive = archive.acceptingPlain();
    this.#retentionMs = retentionMs;
  }

  /** See `BackupSource.fetchEntries`. */
  async fetchEntries(first: number, last: number): Promise<readonly Entry[]> {
    const { clusterId } = this.#getRunning().node.members;
    const silent: string[] = [];
    const members = this.#listOthers().toSorted(
      (left, right) => Number(right.name === this.#supplier) - Number(left.name === this.#supplier),
    );
    for (const { address, name } of members) {
      try {
        const request: BacklogRequest = { clusterId, first, last };
        const entries = await this.#call<readonly Entry[]>(address, BACKLOG_METHOD, request);
        if (entries.length === 0) continue;
        this.#supplier = name;
        return entries;
      } catch (thrown) {
        if (!hasCode(thrown, 'Unimplemented')) silent.push(name);
      }
    }
    const nowMs = this.#group.ports.clock.monotonicMs();
    if (this.#awaited?.index !== first) this.#awaited = { index: first, sinceMs: nowMs };
    if (silent.length === 0 || nowMs >= this.#awaited.sinceMs + MAX_SILENCE_MS) return [];
    const message = `only ${silent.join(' or ')} may still have entry ${first}; start that node, or the backup will have a gap`;
    throw new DecoraftError('Unavailable', message);
  }

  /** Returns the most urgent problem that this node or another member finds. Skips members that do not respond. */
  async findProblem(history: History, writer: number): Promise<string | undefined> {
    const request: InspectRequest = { clusterId: history.clusterId, historyId: history.id, writer };
    const others = await Promise.all(
      this.#listOthers().map(async ({ address, name }) => ({
        name,
        finding: await this.#call<Finding>(address, INSPECT_METHOD, request).catch(() => undefined),
      })),
    );
    const own = await this.#inspect(request);
    // Another uploader has replaced the claim in the meantime, so the findings mean nothing.
    if (own === 'elsewhere') return undefined;
    const all = [...others, { name: getNodeName(this.#getRunning().node.id), finding: own }];
    for (const [kind, describe] of PROBLEMS) {
      const names = all.filter(({ finding }) => finding === kind).map(({ name }) => name);
      if (names.length > 0) return describe(names.toSorted().join(' and '));
    }
    return undefined;
  }

  #readBacklog({ first, last }: BacklogRequest): readonly Entry[] {
    const { log, node } = this.#getRunning();
    if (first < log.firstIndex() || first > log.lastIndex()) return [];
    const end = Math.min(last, node.containment.completeIndex) + 1;
    if (end <= first) throw new DecoraftError('Unavailable', `entry ${first} is not applied yet; retry`);
    const entries = log.entries(toIndex(first), toIndex(end), MAX_BACKLOG_RESPONSE_BYTES);
    return entries.map(({ data, index, kind, term }) => ({ index, term, kind, data }));
  }

  async #inspect({ historyId, writer }: InspectRequest): Promise<Finding> {
    const { group } = this.#group;
    let claim;
    try {
      claim = await this.#archive.openHistory(group, historyId).readClaim();
    } catch (thrown) {
      if (hasCode(thrown, 'Unauthenticated')) return 'other-key';
      if (!hasCode(thrown, 'PermissionDenied', 'InvalidArgument')) throw thrown;
    }
    if (claim?.writer !== writer || claim.beganMs === undefined) return 'elsewhere';
    const { log, node } = this.#getRunning();
    const current = {
      location: stableHash(this.#archive.url),
      historyId,
      beganMs: claim.beganMs,
      isEncrypted: this.#archive.hasKey,
    };
    const known = log.owner.backup;
    // Another URL is a deliberate move. After the retention, the lost moments would have expired anyway.
    if (known?.location === current.location && current.beganMs > node.logClock.now() - this.#retentionMs) {
      // After a fork, the earlier moments are in the other history.
      const isLost =
        known.historyId === historyId
          ? known.beganMs < current.beganMs
          : await this.#archive.openHistory(group, known.historyId).isEmpty();
      if (isLost) return 'lost';
    }
    if (JSON.stringify(known) !== JSON.stringify(current))
      await log.updateOwner({ ...log.owner, backup: current });
    return 'intact';
  }

  #getRunning(): { readonly log: NodeLog; readonly node: RaftNode } {
    const { log, node } = this.#group;
    if (node && log) return { log, node };
    throw new DecoraftError('Unavailable', 'the node has not started; retry');
  }

  #listOthers(): readonly { readonly name: string; readonly address: string }[] {
    const { node } = this.#getRunning();
    const others = node.members.all.filter(({ id }) => id !== node.id);
    return others.map(({ id }) => ({ name: getNodeName(id), address: node.members.findAddress(id) ?? '' }));
  }

  async #call<Response>(address: string, method: string, request: object): Promise<Response> {
    const { ports, service } = this.#group;
    const call = { address, service, method, payload: encodeValue(request), timeoutMs: PEER_TIMEOUT_MS };
    return decodeValue(await callPeer(ports, call)) as Response;
  }

  #serve(name: string, respond: (request: never) => unknown): Method {
    const handle = async (payload: Uint8Array): Promise<Uint8Array> => {
      const request = decodeValue(payload) as BacklogRequest | InspectRequest;
      if (request.clusterId !== this.#getRunning().node.members.clusterId)
        throw new DecoraftError('ClusterMismatch', `this node is not in cluster ${request.clusterId}`);
      return encodeValue(await respond(request as never));
    };
    return { kind: 'unary', name, access: 'node', handle };
  }
}
