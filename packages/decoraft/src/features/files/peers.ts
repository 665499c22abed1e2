import { DecoraftError, getDetail } from '../../toolkit/base/index.js';
import { callPeer } from '../../toolkit/host/index.js';
import { getNodeName, type GroupMember } from '../../toolkit/protocol/index.js';
import { decodeValue, encodeValue } from '../../toolkit/rpc/index.js';
import type { GroupStatus } from '../../toolkit/server/index.js';
import type { FileId } from '../../toolkit/storage/index.js';
import type { FileCatalog, FileRecord } from './catalog.js';
import {
  type CallNode,
  type Changes,
  type ChangesRequest,
  type Cursor,
  fetchParts,
  FILES_METHOD,
  type ServiceRequest,
} from './protocol.js';

/** Uploads and deletions wait this long for a silent node. */
const CHANGES_TIMEOUT_MS = 2_000;
const PART_TIMEOUT_MS = 30_000;

/** The same `Files` service on the other members of the cluster. */
export class FilePeers {
  readonly #group: GroupStatus;
  readonly #service: string;
  readonly #signal: AbortSignal;
  /** By address. */
  readonly #cursors = new Map<string, Cursor>();
  /** The addresses of the members that lack the service. */
  readonly #lacking = new Set<string>();

  constructor(group: GroupStatus, service: string, signal: AbortSignal) {
    this.#group = group;
    this.#service = service;
    this.#signal = signal;
  }

  get addresses(): readonly string[] {
    const { members, node } = this.#group;
    return members.filter(({ id }) => id !== getNodeName(node!.id)).map(({ address }) => address);
  }

  listLackingService(): readonly GroupMember[] {
    return this.#group.members.filter(({ address }) => this.#lacking.has(address));
  }

  /**
   * Sends records to all members that respond, and merges their changes. Any two majorities share a node, so
   * the catalog then has each deletion that has succeeded. The leader must respond too: after a restore, the
   * other nodes are a majority without any record.
   *
   * @throws DecoraftError `Unavailable` without the leader and a majority of the voters; errors of the catalog.
   */
  async compare(catalog: FileCatalog, records: readonly FileRecord[] = []): Promise<void> {
    const { addresses } = this;
    const { members, node } = this.#group;
    const responses = await Promise.all(addresses.map((one) => this.#compareWith(one, catalog, records)));
    const silent = new Set(addresses.filter((_, at) => !responses[at]));
    const voters = members.filter(({ role }) => role !== 'learner');
    const hasMajority = 2 * voters.filter(({ address }) => !silent.has(address)).length > voters.length;
    const leader = members.find(({ id }) => id === getNodeName(node?.state.leader ?? ''));
    if (hasMajority && leader && !silent.has(leader.address)) return;
    const message =
      'the files need the leader and a majority of the voters, which did not respond; retry later';
    throw new DecoraftError('Unavailable', message);
  }

  /** @throws DecoraftError `NotFound` or `Unimplemented` if that node has no copy; like `callPeer`. */
  read(address: string, { bytes, hash }: FileId, offset: number): AsyncIterable<Uint8Array> {
    const request = { ...this.#createRequest(), file: { hash, bytes }, offset };
    return fetchParts(this.#createCall(address, PART_TIMEOUT_MS), request);
  }

  /** Resolves with whether the node has responded. */
  async #compareWith(
    address: string,
    catalog: FileCatalog,
    records: readonly FileRecord[],
  ): Promise<boolean> {
    const call = this.#createCall(address, CHANGES_TIMEOUT_MS);
    for (;;) {
      const request: ChangesRequest = {
        ...this.#createRequest(),
        after: this.#cursors.get(address),
        records,
        hasFiles: catalog.hasFiles,
      };
      let changes: Changes;
      try {
        changes = decodeValue(await call(FILES_METHOD.changes, request)) as Changes;
      } catch (thrown) {
        if (getDetail(thrown, 'lacksService') !== true) return false;
        this.#lacking.add(address);
        return true;
      }
      this.#lacking.delete(address);
      await catalog.merge(changes.records);
      this.#cursors.set(address, changes.end);
      if (!changes.hasMore) return true;
    }
  }

  #createRequest(): ServiceRequest {
    return { clusterId: this.#group.node!.members.clusterId, service: this.#service };
  }

  #createCall(address: string, timeoutMs: number): CallNode {
    const { host, ports } = this.#group;
    return async (method, request) => {
      // The call would wait until its timeout for a node that is down.
      const cause = ports.channels.lastError(address);
      if (cause) throw new DecoraftError('Unavailable', `${address} is unreachable`, { cause });
      const payload = encodeValue(request);
      return callPeer(ports, {
        address,
        service: host.service,
        method,
        payload,
        timeoutMs,
        signal: this.#signal,
      });
    };
  }
}
