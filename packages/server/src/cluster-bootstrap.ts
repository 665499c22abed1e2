import { sleep } from '@decoraft/base';
import {
  bootstrapLog,
  type BootstrappingNode,
  decideBootstrap,
  deriveClusterId,
  type Discovery,
  getClusterFingerprint,
  type HostPorts,
  type NodeIdentity,
  type Survey,
} from '@decoraft/host';
import { DecoraftError, getNodeName, type MemberAddress } from '@decoraft/protocol';
import type { NodeLog } from '@decoraft/storage';
import { type ClusterJoiner, createStartupContext, type StartupContext } from './join-cluster.js';
import type { ParsedPeers } from './peers.js';

export interface ClusterBootstrapOptions {
  readonly id: string;
  /** Must be empty. */
  readonly log: NodeLog;
  readonly peers: ParsedPeers;
  readonly discovery: Discovery;
  readonly joiner: ClusterJoiner;
  /** Joins through these members: see `ClusterJoiner.join`. */
  readonly join: (seeds: readonly string[], timeoutMs: number) => Promise<StartupContext>;
  readonly ports: HostPorts;
}

/** The delay between two rounds grows, because each may cost a DNS query. */
const FIRST_RETRY_MS = 100;
const MAX_RETRY_MS = 500;
const FAST_ROUNDS = 100;
const JOIN_TIMEOUT_MS = 3_000;

/**
 * Leads a node with an empty disk into its cluster. Each round queries all peers:
 *
 * - If they are empty too, or have created a cluster whose initial members include this node, the rules in
 *   `bootstrap.ts` of the host package decide whether it starts as an initial member.
 * - If the cluster has other initial members, or knows this node with another disk, the node joins as a new member.
 *
 * A node that has seen a cluster never creates another one, even if that cluster becomes unreachable.
 */
export class ClusterBootstrap implements BootstrappingNode {
  readonly disk: number;
  countedOn: ReadonlyMap<string, number> = new Map();
  readonly #options: ClusterBootstrapOptions;
  /** The initial members that this node agrees to. */
  #founders: readonly MemberAddress[] | undefined;
  /** Fingerprint of the last running cluster among the peers. */
  #seenCluster: number | undefined;
  #mustJoin: boolean;
  /** The reason why the last round did not succeed. */
  #obstacle = '';

  constructor(options: ClusterBootstrapOptions) {
    this.disk = options.log.diskId;
    this.#options = options;
    this.#founders = options.peers.list;
    this.#mustJoin = options.log.owner.generation !== undefined;
  }

  /** 0 unless this node may become an initial member. */
  get cluster(): number {
    if (this.#mustJoin || !this.#founders) return 0;
    const own = getClusterFingerprint(deriveClusterId(this.#founders));
    return (this.#seenCluster ?? own) === own ? own : 0;
  }

  /**
   * Runs one round.
   *
   * @returns `undefined` if the node cannot start yet.
   * @throws CodedError `SchemaMismatch` if this build cannot run the cluster's machines; errors of the disk.
   */
  async tryOnce(): Promise<StartupContext | undefined> {
    const { discovery, peers } = this.#options;
    const survey = this.#withoutMisplaced(await discovery.survey(peers));
    const running = [...survey.found.values()].filter(({ state }) => state === 'running');
    this.#obstacle = describeSurvey(survey, peers);
    this.#chooseFounders(survey, running);
    const started = await this.#tryAsFounder(survey);
    if (started) return started;
    const leaders = running.map(({ leaderAddress }) => leaderAddress).filter((address) => address !== '');
    // A leader among the peers registers an initial member in the next round.
    const isLeaderListed = running.some(({ address }) => leaders.includes(address));
    if (leaders.length === 0 || (this.cluster !== 0 && isLeaderListed)) return undefined;
    return this.#tryToJoin(leaders);
  }

  /** Repeats {@link tryOnce} until it succeeds or `isCancelled` returns true. Returns and throws like it. */
  keepTrying(isCancelled: () => boolean): Promise<StartupContext | undefined> {
    return this.#options.ports.waits.during(
      'the peers, to create or join the cluster with an empty disk',
      this.#keepTrying(isCancelled),
      () => this.#obstacle,
    );
  }

  async #keepTrying(isCancelled: () => boolean): Promise<StartupContext | undefined> {
    for (let round = 0; ; round++) {
      await sleep(this.#options.ports.clock, round < FAST_ROUNDS ? FIRST_RETRY_MS : MAX_RETRY_MS);
      if (isCancelled()) return undefined;
      const context = await this.tryOnce();
      if (context) return context;
    }
  }

  /** A wrong address in a list must not lead this node into another cluster. */
  #withoutMisplaced(survey: Survey): Survey {
    const [found, failures] = [new Map(survey.found), [...survey.failures]];
    for (const { address, id } of this.#options.peers.list ?? []) {
      const actual = getNodeName(found.get(address)?.id ?? id);
      if (actual === id) continue;
      found.delete(address);
      failures.push(`${address}: expected node ${id}, found ${actual}`);
    }
    return { found, failures };
  }

  #chooseFounders({ failures, found }: Survey, running: readonly NodeIdentity[]): void {
    const { id, peers } = this.#options;
    const includesSelf = (list: readonly MemberAddress[]): boolean => list.some((one) => one.id === id);
    // A cluster that has held an election may have data, and so takes precedence.
    const existing = running.find(({ founders }) => founders.length === 0) ?? running[0];
    if (existing) {
      this.#seenCluster = existing.cluster;
      if (includesSelf(existing.founders)) this.#founders = existing.founders;
    }
    if (!existing && this.#seenCluster !== undefined) {
      this.#obstacle +=
        '; a cluster ran here before: start its nodes, or restart this one to create a new cluster';
    }
    if (peers.list || this.#seenCluster !== undefined) return;
    const nodes = [...new Map(Array.from(found.values(), (node) => [node.disk, node])).values()];
    const isUnique = (key: 'id' | 'address'): boolean =>
      new Set(nodes.map((node) => node[key])).size === nodes.length;
    const areDistinct = isUnique('id') && isUnique('address');
    if (!areDistinct) this.#obstacle += '; every node needs its own id and advertised address';
    if (!includesSelf(nodes)) this.#obstacle += '; the DNS name does not lead to this node';
    const isComplete = failures.length === 0 && nodes.length >= peers.expect;
    this.#founders = isComplete && areDistinct && includesSelf(nodes) ? nodes : undefined;
  }

  async #tryAsFounder({ found }: Survey): Promise<StartupContext | undefined> {
    const { id, joiner, log, peers } = this.#options;
    const { cluster, disk } = this;
    const founders = this.#founders;
    if (!founders || cluster === 0) return undefined;
    const isNew = this.#seenCluster === undefined;
    // A node that is starting or has stopped may have a cluster on its disk.
    if (isNew && [...found.values()].some(({ state }) => state !== 'empty')) return undefined;
    const addresses = new Map(Array.from(found, ([address, other]) => [other.id, address]));
    addresses.delete(id);
    const others = Array.from(addresses, ([other, address]) => ({ id: other, address }));
    const responses = await joiner.queryPeers({ id, disk, cluster }, others);
    // The rules count initial members only, but any member may refuse or register a disk.
    const counted = responses.filter(
      ({ answer, from }) => answer.kind !== 'fresh' || founders.some((founder) => founder.id === from),
    );
    const decision = decideBootstrap(disk, founders.length, counted);
    if (decision.kind === 'refused') this.#mustJoin = true;
    const strangers = responses.filter(({ answer }) => answer.kind === 'stranger').map(({ from }) => from);
    if (strangers.length > 0) this.#obstacle += `; the peers differ on ${strangers.join(', ')}`;
    if (decision.kind !== 'admitted') return undefined;
    const hasAll = responses.length === founders.length - 1;
    if (isNew && (strangers.length > 0 || !(hasAll || peers.allowsMissing))) return undefined;
    // Rule 4 counts on the silence of the others, which proves nothing once the cluster has been seen.
    const isClusterSilent = !responses.some(
      ({ answer }) => answer.kind === 'begun' || answer.kind === 'registered',
    );
    if (!isNew && isClusterSilent && !hasAll) return undefined;
    this.countedOn = decision.countedOn;
    await bootstrapLog(log, founders, decision.promise && { promise: decision.promise });
    return createStartupContext(deriveClusterId(founders), founders);
  }

  async #tryToJoin(leaders: readonly string[]): Promise<StartupContext | undefined> {
    // The request may take effect even if it fails.
    this.#mustJoin = true;
    try {
      return await this.#options.join(leaders, JOIN_TIMEOUT_MS);
    } catch (thrown) {
      const { code, message } = DecoraftError.from(thrown);
      // An id or address in use becomes free when its member stops or moves.
      if (code !== 'Unavailable' && code !== 'InvalidArgument') throw thrown;
      this.#obstacle = message;
      return undefined;
    }
  }
}

/** `found 2 nodes, expecting 3: a has an empty disk; b is starting; db-2:2100: connection refused`. */
function describeSurvey({ failures, found }: Survey, { expect }: ParsedPeers): string {
  const nodes = Array.from(found.values(), ({ id, leaderAddress, state }) => {
    const running = leaderAddress === '' ? 'is in a cluster without a leader' : 'is in a cluster';
    const states = {
      starting: 'is starting',
      empty: 'has an empty disk',
      running,
      stopped: 'is out of service',
    };
    return `${getNodeName(id)} ${states[state]}`;
  });
  return `found ${found.size} of ${expect} expected nodes: ${[...nodes.toSorted(), ...failures].join('; ')}`;
}
