import {
  ByteReader,
  ByteWriter,
  DecoraftError,
  getErrorMessage,
  hasCode,
  withTimeout,
} from '../../base/index.js';
import { GROUP_METHOD, type MemberAddress, readMany } from '../../protocol/index.js';
import { methodId } from '../../rpc/index.js';
import type { HostPorts } from '../common/ports.js';

/** The nodes that a node's options name. They locate a group; its log defines the members. */
export interface ConfiguredPeers {
  /** Minimum number of nodes. */
  readonly expect: number;
  /** Returns the current addresses. Rejects while a DNS name does not resolve. */
  resolve(): Promise<readonly string[]>;
}

/** One byte on the wire; never renumbered. */
const STATES = ['starting', 'empty', 'running', 'stopped'] as const;
const IDENTITY_FORMAT = 1;

/** A node's description of itself in one group. Both the request and the response of `identify`. */
export interface NodeIdentity {
  /** `empty`: its disk is empty, and it is ready to create the group with other nodes. */
  readonly state: (typeof STATES)[number];
  /** Includes the generation once the node is running: see `toMemberId`. */
  readonly id: string;
  /** 0 until the log is open. */
  readonly disk: number;
  /** See `getClusterFingerprint`; 0 unless the node is running. */
  readonly cluster: number;
  /** Empty unless the node is running. */
  readonly clusterId: string;
  /** The advertised address. */
  readonly address: string;
  /** Empty if no leader is known. */
  readonly leaderAddress: string;
  /** The initial members, until the first election; empty afterwards. */
  readonly founders: readonly MemberAddress[];
}

export function encodeIdentity(identity: NodeIdentity): Uint8Array {
  const { address, cluster, clusterId, disk, founders, id, leaderAddress, state } = identity;
  const writer = new ByteWriter().u8(IDENTITY_FORMAT).u8(STATES.indexOf(state));
  writer.text(id).u32(disk).u32(cluster).text(address).text(leaderAddress).u32(founders.length);
  for (const founder of founders) writer.text(founder.id).text(founder.address);
  return writer.text(clusterId).finish();
}

/** @throws DecoraftError `InvalidArgument` if the bytes are malformed. */
export function decodeIdentity(bytes: Uint8Array): NodeIdentity {
  const reader = new ByteReader(bytes);
  const format = reader.u8();
  const state = STATES[reader.u8()];
  if (format !== IDENTITY_FORMAT || !state) {
    throw new DecoraftError('InvalidArgument', `cannot read a node identity of format ${format}`);
  }
  return {
    state,
    id: reader.text(),
    disk: reader.u32(),
    cluster: reader.u32(),
    address: reader.text(),
    leaderAddress: reader.text(),
    founders: readMany(reader, () => ({ id: reader.text(), address: reader.text() })),
    clusterId: reader.text(),
  };
}

/** The result of querying several addresses. */
export interface Survey {
  /** By the address that was queried. */
  readonly found: ReadonlyMap<string, NodeIdentity>;
  /** One message for each address without a response. */
  readonly failures: readonly string[];
}

const IDENTIFY = methodId(GROUP_METHOD.identify);
const TIMEOUT_MS = 500;
/**
 * A connection without a response for this time is replaced. Its host may have lost power, and the name may
 * lead to another one by now. The keep-alive detects that only after 15 s.
 */
const RECONNECT_MS = 3_000;

/** Finds out which node runs at an address. No method rejects. */
export class Discovery {
  readonly #ports: HostPorts;
  readonly #service: number;
  readonly #getIdentity: () => NodeIdentity;

  /** @param getIdentity Describes this node. */
  constructor(ports: HostPorts, service: number, getIdentity: () => NodeIdentity) {
    this.#ports = ports;
    this.#service = service;
    this.#getIdentity = getIdentity;
  }

  get identity(): NodeIdentity {
    return this.#getIdentity();
  }

  /** Returns `undefined` without a response. */
  identify(address: string): Promise<NodeIdentity | undefined> {
    return this.#call(address).catch(() => undefined);
  }

  /** Queries all configured peers, and further addresses. */
  async survey(peers: ConfiguredPeers | undefined, further: readonly string[] = []): Promise<Survey> {
    const found = new Map<string, NodeIdentity>();
    const failures: string[] = [];
    const resolved = await peers
      ?.resolve()
      .catch((thrown: unknown) => void failures.push(getErrorMessage(thrown)));
    await Promise.all(
      Array.from(new Set([...(resolved ?? []), ...further]), async (address) => {
        try {
          found.set(address, await this.#call(address));
        } catch (thrown) {
          failures.push(`${address}: ${getErrorMessage(thrown)}`);
        }
      }),
    );
    return { found, failures: failures.toSorted() };
  }

  async #call(address: string): Promise<NodeIdentity> {
    const { channels, clock } = this.#ports;
    const { identity } = this;
    if (address === identity.address) return identity;
    const timedOut = (): Error =>
      channels.lastError(address) ?? new Error(`no response within ${TIMEOUT_MS} ms`);
    return decodeIdentity(await withTimeout(clock, TIMEOUT_MS, this.#send(address), timedOut));
  }

  /** Continues after the timeout of its caller, to find out whether the connection works. */
  async #send(address: string): Promise<Uint8Array> {
    const channel = await this.#ports.channels.channel(address);
    try {
      return await channel.call(this.#service, IDENTIFY, encodeIdentity(this.identity), {
        timeoutMs: RECONNECT_MS,
      });
    } catch (thrown) {
      if (hasCode(thrown, 'DeadlineExceeded')) channel.closeWhenIdle();
      throw thrown;
    }
  }
}
