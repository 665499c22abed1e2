import { cmd, qry, StateMachine } from 'decoraft';
import type { Cluster } from 'decoraft/client';
import { hasCode } from 'decoraft/internal/base';
import { readEntryApplied, readEntryFirstRun } from 'decoraft/internal/protocol';
import { toIndex } from 'decoraft/internal/raft';
import { defineOperations } from 'decoraft/internal/state-machine';
import { choose, type SimulatedNode, type Stage } from 'decoraft/internal/testing';
import type { RaftService } from 'decoraft/parts';
import { entities } from 'decoraft/server';
import { call, check, type Feature, listReplicas, type Run } from '../feature.js';

const USUAL = 1;
const ODD = 2;

/** The call of the running world. */
let current: OddCall;

class Die extends StateMachine {
  private throws: { readonly face: number }[] = [];

  @cmd roll(showsFace: boolean): number {
    const face = current.getFace(this.context.index);
    this.throws.push({ face });
    return showsFace ? face : 0;
  }

  @qry read(): number {
    return this.throws[0]?.face ?? 0;
  }
}
// This class runs from its source, because the generator refuses a command whose result depends on the node.
defineOperations(Die, 'machine Die\ncmd roll(showsFace: boolean): number\nqry read(): number\n');

interface FirstRun {
  readonly raft: RaftService;
  readonly term: number;
  readonly index: number;
  readonly face: number;
  readonly victim: SimulatedNode;
}

/** One call that has another effect on one node, its *victim*, in each process of that node. */
class OddCall {
  stage: Stage | undefined;
  first: FirstRun | undefined;
  /** Whether the leader of the first run has committed its digest. The last calls of a lost leader have no check. */
  isLogged = false;
  isReported = false;
  /** Whether a replica has applied the call with another face than the first, and has reached the logged digest. */
  hasDiffered = false;
  /** The face for the replays after the run. */
  finalFace = USUAL;
  readonly #run: Run;
  readonly #hitsLeader: boolean;
  readonly #faces = new Map<RaftService, number>();
  #readIndex = 0;

  constructor(run: Run) {
    this.#run = run;
    this.#hitsLeader = run.draws.number('oddLeader', [0, 1]) === 1;
  }

  getFace(shownIndex: number): number {
    const { cluster, world } = this.stage!;
    const node = cluster.nodes.find(({ process }) => process && process === world.scheduler.current);
    if (!node) return this.finalFace;
    const isApplying = ({ appliedIndex, replica }: RaftService): boolean =>
      appliedIndex < replica.visibleIndex && replica.visibleIndex + replica.indexOffset.value === shownIndex;
    const raft = node.runningReplicas.find(isApplying);
    // A full node tries the command before it logs it.
    if (!raft) return USUAL;
    if (!this.first) {
      const index = raft.replica.visibleIndex;
      const victim = this.#hitsLeader ? node : choose(this.#run.random, cluster.nodes);
      this.first = { raft, index, victim, term: raft.term, face: victim === node ? ODD : USUAL };
      this.#readIndex = index;
    }
    const face = node === this.first.victim ? ODD : USUAL;
    this.#faces.set(raft, face);
    return face;
  }

  /** Must be called after each event of a replica. */
  observe(raft: RaftService): void {
    if (!this.first) return;
    if (raft === this.first.raft) this.#findDigest(this.first);
    const face = this.#faces.get(raft) ?? this.first.face;
    this.hasDiffered ||= this.isLogged && face !== this.first.face && raft.appliedIndex === this.#readIndex;
    if (this.isReported || !raft.groupStatus.node?.verification.divergence) return;
    this.isReported = true;
    this.#run.note();
  }

  #findDigest({ index, raft: { appliedIndex, log }, term }: FirstRun): void {
    if (!log) return;
    while (
      !this.isLogged &&
      this.#readIndex < appliedIndex &&
      log.term(toIndex(this.#readIndex + 1)) === term
    ) {
      this.#readIndex += 1;
      if (this.#readIndex < log.firstIndex()) continue;
      const { data, kind } = log.entries(
        toIndex(this.#readIndex),
        toIndex(this.#readIndex + 1),
        Infinity,
      )[0]!;
      this.isLogged =
        kind === 'normal' && readEntryFirstRun(data) !== undefined && readEntryApplied(data)! >= index;
    }
  }
}

/**
 * One call differs on one node, which may be the leader: in its result, or only in a stored field. The cluster must
 * report that, and all replicas must end with the effect of the first run.
 */
export const divergence: Feature = {
  name: 'divergence',
  create(run) {
    const odd = new OddCall(run);
    const showsFace = run.draws.number('oddResult', [0, 1]) === 1;
    const key = run.draws.number('oddEntity', [0, 1]) === 1 ? 'd1' : undefined;
    let dueMs = run.draws.number('oddAtMs', [1_500, 3_000, 5_000]);
    const open = (client: Cluster) => call(client, 'dice', key);
    let isAcknowledged = false;
    return {
      machines: { dice: () => (key ? entities(Die) : new Die()) },
      expectsDivergence: () => odd.first !== undefined,
      checks: [() => ({ stepped: ({ raft }) => odd.observe(raft) })],
      operate(stage) {
        current = odd;
        odd.stage = stage;
      },
      use: ({ client }) => ({
        async round() {
          if (odd.stage!.world.nowMs < dueMs) return;
          dueMs = Infinity;
          try {
            await open(client).run('roll', showsFace);
            isAcknowledged = true;
          } catch (thrown) {
            if (!hasCode(thrown, 'ResourceExhausted')) throw thrown;
          }
        },
      }),
      async audit(client, stage) {
        // A restored cluster may be older than the call.
        if (stage.world !== odd.stage!.world) return;
        const diverged = listReplicas(stage).find(
          ({ groupStatus }) => groupStatus.node?.verification.hasDiverged,
        );
        check(!diverged, 'divergence-heals', `${diverged?.id} has not recovered`);
        odd.finalFace = await open(client).read('read');
        if (!isAcknowledged || !odd.isLogged) return;
        const { face } = odd.first!;
        check(
          odd.finalFace === face,
          'first-run-stays',
          `the die shows ${odd.finalFace}, but ${face} was acknowledged`,
        );
        check(odd.isReported || !odd.hasDiffered, 'divergence-is-reported', 'no node has reported the call');
        if (odd.isReported) run.count(face === ODD ? 'leader' : 'follower', 'die');
      },
    };
  },
};
