import { DecoraftError } from '../../base/index.js';
import { type Finding, getNodeName, SEMANTICS_MACHINE } from '../../protocol/index.js';
import { getMemberIds } from '../common/members.js';
import {
  queryMember,
  type QueryMemberOptions,
  type SupportedVersions,
} from '../members/supported-versions.js';
import type { RaftNode } from '../node/raft-node.js';
import type { Duty } from './duty.js';

/** The only earlier release whose nodes may share a cluster with ours, and the newest semantics that it offers. */
const PREVIOUS_RELEASE = { name: '1.0.0-rc.7', semantics: 3 } as const;
const ROUND_MS = 1_000;

/**
 * Stops this node if a running member is older than the previous release. Only the response of that member counts.
 * The active version of the semantics proves nothing, because it stays old during a hold, and after all nodes have
 * been stopped and upgraded.
 */
export class OutdatedPeerCheck implements Duty {
  readonly #options: QueryMemberOptions;
  #hasChecked = false;
  /** Infinite while a round of queries is in flight. */
  #nextMs = 0;

  constructor(options: QueryMemberOptions) {
    this.#options = options;
  }

  maintain(node: RaftNode): void {
    if (this.#options.ports.clock.monotonicMs() >= this.#nextMs && admitsOutdatedNodes(node))
      void this.#check(node);
  }

  /** Keeps the node unready until the first round has ended, so that a rolling update stops no second node. */
  findProblems(node: RaftNode): readonly Finding[] {
    if (this.#hasChecked || !admitsOutdatedNodes(node)) return [];
    const message = 'this node has not compared its version of Decoraft with the other nodes yet';
    return [{ code: 'replica-lags', message }];
  }

  /** Never rejects. */
  async #check(node: RaftNode): Promise<void> {
    this.#nextMs = Infinity;
    const others = getMemberIds(node.status().configuration).filter((id) => id !== node.id);
    const responses = await Promise.all(others.map((id) => queryMember(node, id, this.#options)));
    const outdated = responses.filter((response) => response !== undefined).find(isOutdated);
    if (outdated) return node.driver.fail(createOutdatedError(outdated.id));
    this.#hasChecked = true;
    this.#nextMs = this.#options.ports.clock.monotonicMs() + ROUND_MS;
  }
}

/**
 * An outdated node stops by itself once the group has activated semantics that it lacks. Before the first activation,
 * only the leader checks: it would otherwise wait forever for the releases of such members.
 */
function admitsOutdatedNodes({ isLeader, replica }: RaftNode): boolean {
  const { semanticsVersion } = replica.machines.activations;
  return semanticsVersion === undefined ? isLeader : semanticsVersion < PREVIOUS_RELEASE.semantics;
}

function isOutdated({ offers }: SupportedVersions): boolean {
  return offers.some(
    ({ machine, version }) => machine === SEMANTICS_MACHINE && version < PREVIOUS_RELEASE.semantics,
  );
}

function createOutdatedError(id: string): DecoraftError {
  const { name } = PREVIOUS_RELEASE;
  return new DecoraftError(
    'Unimplemented',
    `node ${getNodeName(id)} runs a version of Decoraft before ${name}, which cannot share a cluster with this version. ` +
      `Upgrade all nodes to ${name} first; or stop all nodes, and then start them with this version`,
  );
}
