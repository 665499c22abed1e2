/** Makes a server refuse the tokens that one of its machines has revoked, without an option that could be forgotten. */
import {
  type Clock,
  DecoraftError,
  getErrorMessage,
  type Logger,
  type Random,
  runWithoutContext,
  sleep,
  systemClock,
} from '../../base/index.js';
import { type Cluster, connect } from '../../client/index.js';
import type { Dialer } from '../../rpc/index.js';
import type { RpcServer } from '../../rpc/server/index.js';
import { getOriginal } from '../../state-machine/index.js';
import type { ServedGroup } from './feature.js';
import { createRevocationList, type RevocationList } from './revocation-lists.js';

const RETRY_MS = 500;

interface Ports {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly random: Random;
  readonly transport?: Dialer | undefined;
}

/** The lists of groups that start together. They apply from the construction, so no early request passes unchecked. */
export class Revocations {
  readonly #server: RpcServer;
  readonly #ports: Ports;
  readonly #lists: { readonly group: string; readonly list: RevocationList }[] = [];
  readonly #closed = new AbortController();
  readonly #connections: Cluster[] = [];

  constructor(server: RpcServer, groups: readonly ServedGroup[], ports: Ports) {
    this.#server = server;
    this.#ports = ports;
    // A list has real timers, and simulated clients have no signed tokens.
    if (!server.authenticates || ports.clock !== systemClock) return;
    for (const { group, machines } of groups)
      for (const machine of machines.values()) {
        const list = createRevocationList(getOriginal(machine));
        if (!list) continue;
        this.#lists.push({ group, list });
        server.setRevocations(group, list.isRevoked);
      }
  }

  /** Call it after the groups have started. It does not wait for their leaders. */
  follow(node: string): void {
    for (const { group, list } of this.#lists) void runWithoutContext(() => this.#follow(node, group, list));
  }

  /** The lists stay in force, because the server may still serve calls. Never rejects. */
  async close(): Promise<void> {
    this.#closed.abort();
    await Promise.allSettled(this.#connections.map((cluster) => cluster.close()));
  }

  /** Never rejects. */
  async #follow(node: string, group: string, list: RevocationList): Promise<void> {
    const { clock, logger, random } = this.#ports;
    const { signal } = this.#closed;
    const transport = this.#server.dialAsNode(node, this.#ports.transport);
    let cluster: Cluster | undefined;
    let loggedMessage: string | undefined;
    while (!signal.aborted) {
      try {
        if (!cluster) {
          cluster = await connect([this.#server.address], {
            group,
            clock,
            logger,
            random,
            signal,
            transport,
          });
          this.#connections.push(cluster);
        }
        return await (signal.aborted ? cluster.close() : list.follow(cluster));
      } catch (thrown) {
        const message = `cannot load the revoked tokens of group ${group}; retrying: ${getErrorMessage(thrown)}`;
        const isExpected = signal.aborted || DecoraftError.from(thrown).nextStep === 'try later';
        if (!isExpected && message !== loggedMessage) logger.log('warn', message);
        loggedMessage = message;
        await sleep(clock, RETRY_MS, signal);
      }
    }
  }
}
