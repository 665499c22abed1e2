import type { Random } from '../../toolkit/base/index.js';
import type { SimulatedCluster } from '../cluster.js';
import type { Undo } from '../network.js';
import type { Operator } from '../operator.js';
import type { PlacedGroupMonitor } from '../placed-group.js';
import { choose, millisecondsBetween, type Randomness } from '../scheduler.js';
import type { World } from '../world.js';
import type { Fault } from './fault.js';
import {
  bitFlip,
  bridge,
  brokenConnection,
  clockDrift,
  clockJump,
  diskFull,
  dropStorm,
  duplicateStorm,
  flapping,
  flushError,
  hungDisk,
  isolation,
  join,
  noDescriptors,
  oneWay,
  pause,
  processDeath,
  refused,
  remove,
  reorderStorm,
  replace,
  silentHost,
  slowDisk,
  slowLink,
  snapshot,
  split,
  transfer,
} from './kinds.js';
import type { FaultKind, FaultWeights } from './weights.js';

export interface FaultDefinition {
  readonly begin: Fault;
  readonly weight: number;
  /** Minimum and maximum duration, in virtual milliseconds. */
  readonly durationMs: readonly [number, number];
}

const FAULTS: Readonly<Record<FaultKind, FaultDefinition>> = {
  kill: { begin: processDeath('killed'), weight: 4, durationMs: [50, 4_000] },
  'power-cut': { begin: processDeath('power-cut'), weight: 4, durationMs: [50, 4_000] },
  split: { begin: split, weight: 3, durationMs: [200, 6_000] },
  isolation: { begin: isolation, weight: 3, durationMs: [200, 6_000] },
  'one-way': { begin: oneWay, weight: 2, durationMs: [200, 6_000] },
  bridge: { begin: bridge, weight: 2, durationMs: [200, 6_000] },
  flapping: { begin: flapping, weight: 2, durationMs: [500, 6_000] },
  'slow-link': { begin: slowLink, weight: 2, durationMs: [200, 5_000] },
  'broken-connection': { begin: brokenConnection('cut'), weight: 2, durationMs: [0, 1] },
  'half-open': { begin: brokenConnection('half-open'), weight: 2, durationMs: [0, 1] },
  refused: { begin: refused, weight: 1, durationMs: [200, 3_000] },
  'drop-storm': { begin: dropStorm, weight: 2, durationMs: [500, 6_000] },
  'duplicate-storm': { begin: duplicateStorm, weight: 2, durationMs: [500, 6_000] },
  'reorder-storm': { begin: reorderStorm, weight: 2, durationMs: [500, 6_000] },
  pause: { begin: pause, weight: 3, durationMs: [20, 3_000] },
  'clock-jump': { begin: clockJump, weight: 2, durationMs: [0, 1] },
  'clock-drift': { begin: clockDrift, weight: 2, durationMs: [500, 8_000] },
  'slow-disk': { begin: slowDisk, weight: 2, durationMs: [200, 4_000] },
  'disk-full': { begin: diskFull, weight: 1, durationMs: [200, 4_000] },
  'flush-error': { begin: flushError, weight: 1, durationMs: [0, 1] },
  'bit-flip': { begin: bitFlip, weight: 1, durationMs: [500, 2_500] },
  join: { begin: join, weight: 2, durationMs: [0, 1] },
  remove: { begin: remove, weight: 2, durationMs: [0, 1] },
  replace: { begin: replace, weight: 2, durationMs: [500, 4_000] },
  transfer: { begin: transfer, weight: 3, durationMs: [0, 1] },
  snapshot: { begin: snapshot, weight: 3, durationMs: [0, 1] },
  'no-descriptors': { begin: noDescriptors, weight: 1, durationMs: [200, 4_000] },
  'hung-disk': { begin: hungDisk, weight: 2, durationMs: [500, 8_000] },
  'silent-host': { begin: silentHost, weight: 1, durationMs: [2_000, 10_000] },
};

/** The names in the option `faults`. Their order is fixed, because schedules are drawn from it. */
export const FAULT_KINDS = Object.keys(FAULTS) as readonly FaultKind[];

/** Factors for the default weight of a kind in one run. */
const SWARM = [0, 0.5, 1, 3] as const;

/**
 * Draws the weights of one run. Kinds without a given weight get a random one, often 0. If every run had some
 * of everything, all runs would be alike, and bugs that need the absence of a fault would never show (Groce
 * et al., "Swarm testing", ISSTA 2012).
 */
export function drawWeights(
  random: Random,
  given: FaultWeights | 'none' = {},
): ReadonlyMap<FaultKind, number> {
  return new Map(
    FAULT_KINDS.map((kind) => {
      const factor = choose(random, SWARM);
      return [kind, given === 'none' ? 0 : (given[kind] ?? FAULTS[kind].weight * factor)] as const;
    }),
  );
}

/** A scheduled fault. Its target is drawn when it starts, from its own random numbers. */
export interface PlannedFault {
  /** Position in the schedule. Identifies the fault for `withoutFaults`, and seeds its random numbers. */
  readonly id: number;
  readonly kind: FaultKind;
  readonly atMs: number;
  readonly durationMs: number;
}

/** Draws the kind, time and duration of all faults of a run. */
export function drawSchedule(options: {
  readonly random: Random;
  readonly weights: ReadonlyMap<FaultKind, number>;
  readonly durationMs: number;
  readonly everyMs: number;
}): readonly PlannedFault[] {
  const { durationMs, everyMs, random, weights } = options;
  const total = [...weights.values()].reduce((sum, weight) => sum + weight, 0);
  if (total <= 0) return [];
  const faults: PlannedFault[] = [];
  for (let atMs = gap(random, everyMs); atMs < durationMs; atMs += gap(random, everyMs)) {
    const kind = draw(weights, random() * total);
    const duration = millisecondsBetween(random, ...FAULTS[kind].durationMs);
    faults.push({ id: faults.length, kind, atMs, durationMs: duration });
  }
  return faults;
}

/** Draws the time until the next fault. Faults come in bursts, with long gaps between them. */
function gap(random: Random, meanMs: number): number {
  const part = random();
  // Uses only multiplication: the last digit of a logarithm may differ between engines.
  return Math.round(part * part * 3 * meanMs * 1_000) / 1_000;
}

function draw(weights: ReadonlyMap<FaultKind, number>, ticket: number): FaultKind {
  let left = ticket;
  for (const [kind, weight] of weights) {
    left -= weight;
    if (left < 0) return kind;
  }
  throw new RangeError('the weights do not add up');
}

export interface FaultInjectorOptions {
  readonly world: World;
  readonly cluster: SimulatedCluster;
  readonly operator: Operator;
  readonly placed?: PlacedGroupMonitor | undefined;
  readonly clients: readonly string[];
  readonly randomness: Randomness;
}

/** Injects and heals planned faults; `end()` heals all active ones. */
export class FaultInjector {
  readonly counts = new Map<FaultKind, number>();
  readonly #options: FaultInjectorOptions;
  readonly #running = new Set<Undo>();
  /** The faults of this period that have not begun, in the order of their times. */
  #planned = new Set<PlannedFault>();

  constructor(options: FaultInjectorOptions) {
    this.#options = options;
  }

  /** Starts a period with these faults. Their times are relative to `fromMs`. */
  plan(faults: readonly PlannedFault[], fromMs: number): void {
    this.#planned = new Set(faults);
    for (const fault of faults) this.#beginAfter(fault.atMs - fromMs, fault);
  }

  /** Begins the next fault of this period early, to hit a short phase that random times would miss. */
  hasten(delayMs: number): void {
    const [next] = this.#planned;
    if (next) this.#beginAfter(delayMs, next);
  }

  /** Ends all active faults, and cancels the rest of this period. */
  end(): void {
    this.#planned.clear();
    for (const undo of this.#running) undo();
    this.#running.clear();
  }

  #beginAfter(delayMs: number, fault: PlannedFault): void {
    this.#options.world.after(delayMs, 'fault', () => {
      if (this.#planned.delete(fault)) this.#begin(fault);
    });
  }

  #begin({ durationMs, id, kind }: PlannedFault): void {
    const { randomness, world } = this.#options;
    const undo = FAULTS[kind].begin({ ...this.#options, random: randomness.fork(`fault ${id}`) });
    world.scheduler.note('world', undo ? 'fault' : 'no fault', `${kind} (#${id})`);
    if (!undo) return;
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
    this.#running.add(undo);
    world.after(durationMs, 'heal', () => {
      if (!this.#running.delete(undo)) return;
      world.scheduler.note('world', 'healed', `${kind} (#${id})`);
      undo();
    });
  }
}
