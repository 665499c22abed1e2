import type { Random } from 'decoraft/internal/base';
import { type CallDecision, getNodeName, type UndecidedCall } from 'decoraft/internal/protocol';
import type { Stage } from 'decoraft/internal/testing';
import type { RaftService } from 'decoraft/parts';
import { listReplicas } from '../feature.js';
import { type CallFaults, nameCall } from './call-faults.js';
import type { SimulatedSandbox } from './simulated-sandbox.js';

const INTERVAL_MS = 400;

/**
 * The operator who decides a call if the missing promises cannot exist: their nodes are gone, or were killed outside of
 * the call. In all other cases the group must continue by itself, or the run fails for its lack of progress.
 */
export class Decisions {
  readonly #stage: Stage;
  readonly #faults: CallFaults;
  readonly #random: Random;
  /** The calls that the operator has let run. They finish outside of a sandbox. */
  readonly #allowed = new Set<string>();

  /** Watches all groups until the end of the run. */
  constructor(stage: Stage, faults: CallFaults, random: Random) {
    this.#stage = stage;
    this.#faults = faults;
    this.#random = random;
    this.#watch();
  }

  #watch(): void {
    const { cluster, operator, world } = this.#stage;
    world.after(INTERVAL_MS, 'look', () => this.#watch());
    for (const raft of listReplicas(this.#stage)) {
      const inquiries = raft.groupStatus.node?.containment.inquiries;
      if (!inquiries?.undecided?.missingTerms.length) continue;
      operator.request(cluster.node(raft.id)!, 'examine', async () => {
        const { undecided } = inquiries;
        const action = undecided && this.#chooseAction(raft, undecided);
        if (!action) return;
        world.scheduler.note(raft.id, 'decision', `${action} ${nameCall(raft.group, undecided.position)}`);
        inquiries.decide({ action, index: undecided.position.index });
      });
    }
  }

  #chooseAction(
    raft: RaftService,
    { missingTerms, position }: UndecidedCall,
  ): CallDecision['action'] | undefined {
    const { finished, sandboxes } = this.#faults;
    const name = nameCall(raft.group, position);
    // Unlike a real operator, this one never skips a call that has finished, or still may.
    let maySkip = !finished.has(name) && !this.#allowed.has(name);
    if (missingTerms.length === 0) return undefined;
    for (const term of missingTerms) {
      const leader = sandboxes.find(({ group, terms }) => group === raft.group && terms.includes(term));
      if (!leader || (this.#isMember(raft, leader) && leader.mustRemember(term, position))) return undefined;
      maySkip &&= !leader.isAlive;
    }
    if (maySkip && this.#random() < 0.7) return 'skip';
    this.#allowed.add(name);
    return 'run';
  }

  #isMember({ members }: RaftService, { node }: SimulatedSandbox): boolean {
    return (
      this.#stage.cluster.node(node.id) === node && members.some(({ id }) => getNodeName(id) === node.id)
    );
  }
}
