import {
  type CallPosition,
  compareCallPositions,
  type LimitedRun,
  type Random,
  type RunState,
} from 'decoraft/internal/base';
import { choose, integerBetween, type SimulatedNode, type Stage } from 'decoraft/internal/testing';
import { type Course, interruptAt } from '../../../support/interrupt.js';
import { createViolation, type Run } from '../feature.js';
import { drawFailsAnyCall } from './any-call.js';
import { SimulatedSandbox } from './simulated-sandbox.js';

/** See {@link interruptAt}. Most calls enter the user's code only once. */
const POINTS = [1, 2, 2, 2, 2, 3, 4, 4, 5, 6, 8];
/** The share of all runs that are stopped and get another try, as on a busy computer. */
const RETRY_SHARE = 0.15;
/** The shortest time between the outages for two different calls, so that the group also gets work done. */
const OUTAGE_INTERVAL_MS = 1_500;
/** The simulator's own checks make these calls. */
const SPARED = /simulation-|\.snapshot$|^jars?\.read$/;
/** The calls whose features expect a verdict. */
const MAY_FAIL = /^jars?\.|^purses\.pay$|^profiles\.swap$/;

export const nameCall = (group: string, { index, step }: CallPosition): string => `${group} ${index}.${step}`;

/**
 * Draws the faults of calls. Some calls are *heavy*: each of their runs may finish, be stopped, or end its process.
 * Often the node has an outage right after such a run, so that another leader inherits the call.
 */
export class CallFaults {
  /** In the order in which they were opened. */
  readonly sandboxes: SimulatedSandbox[] = [];
  /** For each call of a log that has finished within limits, a node where it has. See {@link nameCall}. */
  readonly finished = new Map<string, string>();
  readonly #run: Run;
  readonly #random: Random;
  readonly #failsAnyCall: boolean;
  readonly #heavyShare: number;
  readonly #outageShare: number;
  readonly #heavy = new Set<string>();
  readonly #runsByMethod = new Map<string, number>();
  /** Each function ends an outage. */
  readonly #outages = new Set<() => void>();
  #lastOutage = { call: '', atMs: -Infinity };
  /** Set during the faults. */
  #stage: Stage | undefined;

  constructor(run: Run) {
    const { draws } = run;
    this.#run = run;
    this.#random = draws.fork('faults of calls');
    this.#failsAnyCall = drawFailsAnyCall(draws);
    this.#heavyShare = draws.number('heavyShare', [0.3, 0.8]);
    this.#outageShare = draws.number('outageShare', [0, 0.1, 0.5]);
  }

  readonly openSandbox = (node: SimulatedNode, group: string): SimulatedSandbox => {
    const previous = this.sandboxes.findLast((each) => each.node === node && each.group === group);
    const sandbox = new SimulatedSandbox(node, group, previous, (own, run) => this.#runCall(own, run));
    this.sandboxes.push(sandbox);
    return sandbox;
  };

  begin(stage: Stage): void {
    this.#stage = stage;
  }

  end(): void {
    this.#stage = undefined;
    for (const end of this.#outages) end();
  }

  *#runCall(sandbox: SimulatedSandbox, run: LimitedRun): Course<RunState> {
    const { call, position } = run;
    const name = position && nameCall(sandbox.group, position);
    if (position && compareCallPositions(position, sandbox.lastFinished) <= 0)
      this.#run.fail(
        createViolation('one-call-per-step', `${call.method} runs at ${name}, which has finished`),
      );
    const stage = SPARED.test(call.method) ? undefined : this.#stage;
    const result =
      stage && this.#drawIsHeavy(call.method, name)
        ? yield* this.#runHeavy(stage, sandbox, run)
        : yield* this.#runToEnd(stage ? RETRY_SHARE : 0);
    if (name && result.kind !== 'fault') this.finished.set(name, sandbox.node.id);
    return result;
  }

  /** Prefers the methods that run rarely, such as migrations. */
  #drawIsHeavy(method: string, name: string | undefined): boolean {
    if (!this.#failsAnyCall && !MAY_FAIL.test(method)) return false;
    const runs = (this.#runsByMethod.get(method) ?? 0) + 1;
    this.#runsByMethod.set(method, runs);
    const isDrawn = this.#random() < this.#heavyShare / Math.sqrt(runs);
    if (name === undefined) return isDrawn;
    if (isDrawn) this.#heavy.add(name);
    return this.#heavy.has(name);
  }

  *#runToEnd(retryShare: number): Course<RunState> {
    const point = this.#random() < retryShare ? choose(this.#random, POINTS) : Infinity;
    const result = yield interruptAt(point);
    return result.kind === 'fault' ? yield interruptAt(Infinity) : result;
  }

  *#runHeavy(stage: Stage, sandbox: SimulatedSandbox, run: LimitedRun): Course<RunState> {
    const random = this.#random;
    const { group, node } = sandbox;
    const { call, limitMs, position } = run;
    const name = position ? nameCall(group, position) : `${group} at ${stage.world.nowMs} ms`;
    // The dangerous order is a call that finishes on one node, and then has a fault on another.
    const result = yield interruptAt(choose(random, this.finished.has(name) ? [1, 2] : POINTS));
    const hasOutage = this.#drawHasOutage(stage, name);
    stage.world.scheduler.note(node.id, 'heavy-call', `${name} ${call.method}: ${result.kind}`);
    if (result.kind !== 'fault') {
      if (hasOutage) this.#beginOutage(stage, node, choose(random, [Infinity, 5]));
      return result;
    }
    this.#run.note();
    const fault = { cause: choose(random, ['time', 'memory', 'stack'] as const), limitMs, stack: '' };
    if (hasOutage && random() < 0.4) {
      sandbox.endWithin(run, { ...fault, cause: choose(random, ['time', 'crash'] as const) });
      this.#beginOutage(stage, node, 0);
    } else if (hasOutage) this.#beginOutage(stage, node, choose(random, [Infinity, 0, 5]));
    return { kind: 'fault', fault };
  }

  #drawHasOutage({ world }: Stage, call: string): boolean {
    const last = this.#lastOutage;
    const isAllowed = call === last.call || world.nowMs >= last.atMs + OUTAGE_INTERVAL_MS;
    if (!isAllowed || this.#random() >= this.#outageShare) return false;
    this.#lastOutage = { call, atMs: world.nowMs };
    return true;
  }

  /** Cuts a node off from the others at once, and may kill it. Until then, its replies still reach the clients. */
  #beginOutage({ cluster, world }: Stage, node: SimulatedNode, killAfterMs: number): void {
    const { lives } = node;
    const heal = world.network.links.cut((from, to) => from === node.id && cluster.node(to) !== undefined);
    const durationMs = integerBetween(this.#random, 100, 2_000);
    const end = (): void => {
      if (this.#outages.delete(end)) heal();
      if (killAfterMs !== Infinity && node.lives === lives && !cluster.isHeldDown(node)) node.start();
    };
    this.#outages.add(end);
    world.after(durationMs, 'outage-ends', end);
    world.scheduler.note(node.id, 'outage', killAfterMs === Infinity ? 'cut off' : 'killed');
    if (killAfterMs === Infinity) return;
    world.after(killAfterMs, 'kill', () => {
      if (node.lives === lives) node.kill('killed');
    });
  }
}
