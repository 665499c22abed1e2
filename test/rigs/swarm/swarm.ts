/**
 * # The swarm
 *
 * Each seed draws the features of one application, its limits, values and faults, and the steps of its
 * operator (Groce et al., "Swarm testing", ISSTA 2012). Read in this order:
 *
 * - `feature.ts`, `features/`: one file for each feature, with its calls and its checks.
 * - `machines/`: the classes with one release. Other folders have a `release-N.diff` for each later one.
 * - `draws.ts`, `conditions.ts`: the choices of a seed.
 * - `clients.ts`, `wallets/books.ts`: the rounds, and the account of all that was accepted.
 * - `containment/`: calls that run out of time or memory on single nodes.
 * - `teams/`: the rights that a member may have at each time, and the outages that delay her copy.
 * - `live/`: random live joins, and their comparison with plain queries.
 * - `fresh-replicas.ts`, `raft/`: the checks of every run. `overlaps.ts` counts which features met.
 * - `health.ts`: the cluster keeps the promises of its list of problems.
 * - `refounding.ts`: all disks are emptied while the clients live.
 */
import { getErrorMessage } from 'decoraft/internal/base';
import { DEFAULT_SETTINGS } from 'decoraft/internal/host';
import {
  type Extension,
  InvariantViolated,
  SimulationFailed,
  type TunedSimulationOptions,
  type SimulationReport,
  simulateWith,
  type Stage,
  type TraceEvent,
  type WorkloadContext,
} from 'decoraft/internal/testing';
import { Clients, eventually } from './clients.js';
import { drawConditions, HONEST_USERS } from './conditions.js';
import { ALWAYS_CHECKED, drawFailsAnyCall, withoutChecks } from './containment/any-call.js';
import { Draws } from './draws.js';
import { listReplicas, type Part } from './feature.js';
import { greed } from './features/greed.js';
import { drawFeatures } from './features/index.js';
import { FreshReplicas } from './fresh-replicas.js';
import { checkHealth } from './health.js';
import { Activity } from './overlaps.js';
import { withOwnHistory } from './own-history.js';
import { loyaltyFacts } from './raft/loyalty-facts.js';
import { quorumFacts } from './raft/quorum-facts.js';
import { readFacts } from './raft/read-facts.js';
import { storeFacts } from './raft/store-facts.js';
import { checkRefounding } from './refounding.js';
import { Books } from './wallets/books.js';

const STEP_MS = 100;
/** The phases of a split are short. For this long after each, clients think for `BUSY_THINK_MS` only. */
const BUSY_MS = 40;
const BUSY_THINK_MS = 10;
/** The greatest choices of a cheap seed, for those draws that multiply the cost of a run. */
const CHEAP_DRAWS = {
  featureShare: 0.25,
  durationMs: 6_000,
  nodes: 3,
  clients: 3,
  largeShare: 0,
  stress: 0,
  development: 0,
};

export interface SeedResult {
  readonly report: SimulationReport;
  /** The features that have overlapped. */
  readonly pairs: readonly string[];
  /** How often each situation has occurred, such as `sagas.undo`. */
  readonly counts: Readonly<Record<string, number>>;
  readonly violation: { readonly broken: string; readonly message: string } | undefined;
}

/** Receives each event of a run. A scripted scenario injects its faults through `stage`. */
type EventListener = (event: TraceEvent, stage: Stage) => void;

/** The world of one seed. */
export class Swarm {
  readonly #draws: Draws;
  readonly #has: (feature: string) => boolean;
  readonly #parts: readonly Part[];
  readonly #options: TunedSimulationOptions;
  readonly #extension: Extension;
  readonly #activity = new Activity();
  readonly #subjectsBySituation = new Map<string, Set<string>>();
  readonly #fresh: FreshReplicas;
  readonly #mode: string;
  /** Set before the first event. */
  #stage!: Stage;

  /** @param focus See {@link Draws}. Throws if it has an unknown name. */
  constructor(seed: number, focus = '', onEvent?: EventListener) {
    const draws = (this.#draws = new Draws(seed, focus));
    const features = drawFeatures(draws);
    const has = (this.#has = (feature) => features.some(({ name }) => name === feature));
    const failsAnyCall = has('containment') && drawFailsAnyCall(draws);
    const fail = failsAnyCall ? () => undefined : this.#fail;
    const books = new Books(draws.number('walletTimeoutMs', [1_000, 10_000, 10_000]), fail);
    const { hostile } = drawConditions({ draws, has });
    this.#parts = [...features, ...(hostile ? [greed] : [])].map((feature) => {
      const note = (atMs = this.#nowMs): void => this.#activity.note(feature.name, atMs);
      const isChecked = !failsAnyCall || ALWAYS_CHECKED.has(feature.name);
      const part = feature.create({
        draws,
        books,
        has,
        fail: isChecked ? this.#fail : fail,
        note,
        count: (situation, subject) => this.#count(`${feature.name}.${situation}`, subject),
        random: draws.fork(`steps of ${feature.name}`),
      });
      return withOwnHistory(feature.name, isChecked ? part : withoutChecks(part));
    });
    this.#options = { seed, ...this.#createOptions(onEvent) };
    this.#extension = this.#createExtension();
    this.#fresh = new FreshReplicas(draws);
    this.#mode = draws.sometimes('development', 0.15) ? 'development' : 'production';
    draws.sometimes('refoundings', 0.15, [1, 2]);
    draws.assertFocusUsed();
  }

  /** The choices of the seed, in the form of a focus. */
  get drawn(): string {
    return String(this.#draws);
  }

  /** Whether the seed has drawn a small world. It runs for a few seconds; a large one may take 40. */
  get isCheap(): boolean {
    return Object.entries(CHEAP_DRAWS).every(([name, max]) => this.#draws.get(name) <= max);
  }

  /** Call it once, and run one world at a time. */
  async run(): Promise<SeedResult> {
    const { env } = process;
    let report: SimulationReport | undefined;
    let violation: SeedResult['violation'];
    try {
      process.env = { ...env, NODE_ENV: this.#mode };
      report = await simulateWith(this.#options, this.#extension);
      this.#fresh.replay(listReplicas(this.#stage));
      for (const part of this.#parts)
        await part.afterwards?.({
          options: this.#options,
          stage: this.#stage,
          audit: this.#auditRestored,
          listVerdicts: this.#fresh.listVerdicts,
        });
      await checkRefounding(this.#options, this.#draws.get('refoundings'));
    } catch (thrown) {
      if (thrown instanceof SimulationFailed) ({ report } = thrown);
      if (!report) throw thrown;
      violation = {
        broken: getBroken(thrown),
        message: getErrorMessage(thrown).split('\n\nlatest events')[0]!,
      };
    } finally {
      process.env = env;
      for (const part of this.#parts) part.close?.();
    }
    const counts = Array.from(this.#subjectsBySituation, ([situation, { size }]) => [situation, size]);
    return { report, violation, pairs: this.#activity.pairs, counts: Object.fromEntries(counts) };
  }

  #count(situation: string, subject: string): void {
    this.#subjectsBySituation.getOrInsertComputed(situation, () => new Set()).add(subject);
  }

  get #nowMs(): number {
    return this.#stage.world.nowMs;
  }

  readonly #fail = (thrown: unknown): void => this.#stage.world.fail(thrown);

  /**
   * Each audit has its own time to settle, because one that waits for an expiry would use up that of the others.
   * Then all must pass in one round.
   */
  readonly #audit = async (context: WorkloadContext, stage: Stage): Promise<void> => {
    const audits = this.#parts.map((part) => () => part.audit?.(context.client, stage));
    for (const audit of audits) await eventually(context, audit);
    await eventually(context, async () => {
      for (const audit of audits) await audit();
    });
  };

  readonly #auditRestored = async (context: WorkloadContext, stage: Stage): Promise<void> => {
    for (const part of this.#parts) await eventually(context, () => part.restored?.(context.client));
    await this.#audit(context, stage);
  };

  #createOptions(onEvent?: EventListener): TunedSimulationOptions {
    const parts = this.#parts;
    const conditions = drawConditions({ draws: this.#draws, has: this.#has });
    const loyalForMs = (conditions.settings.tickMs * DEFAULT_SETTINGS.electionTicks) / 2;
    const raftChecks = [
      quorumFacts,
      readFacts,
      storeFacts,
      () => loyaltyFacts(() => this.#nowMs, loyalForMs),
    ];
    const clients = new Clients(parts, this.#fail);
    const thinkMs = conditions.splits ? BUSY_THINK_MS : conditions.thinkMs;
    let busyUntilMs = 0;
    return {
      ...conditions,
      ...(conditions.hostile && HONEST_USERS),
      ...merge(parts.map(({ security }) => security)),
      thinkMs,
      machines: merge(parts.map(({ machines }) => machines)),
      membership: parts.some(({ membership }) => membership),
      services: merge(parts.map(({ services }) => services)),
      settings: merge([conditions.settings, ...parts.map(({ settings }) => settings)]),
      checks: [...raftChecks, ...parts.flatMap(({ checks = [] }) => checks)],
      workload: async (context) => {
        const isDue = context.round === 0 || context.random() * conditions.thinkMs < thinkMs;
        if (isDue || this.#nowMs < busyUntilMs) await clients.round(context);
      },
      lastRound: (context) => clients.lastRound(context, () => this.#audit(context, this.#stage)),
      onEvent: (event) => {
        if (event.kind === 'split-phase') busyUntilMs = event.timeMs + BUSY_MS;
        for (const part of parts) part.observe?.(event);
        onEvent?.(event, this.#stage);
      },
    };
  }

  #createExtension(): Extension {
    const firstSplitMs = this.#draws.sometimes('firstSplitMs', this.#has('splits') ? 0.5 : 0, [3_500]);
    return {
      description: merge(this.#parts.map(({ description }) => description)),
      openSandbox: this.#parts.find(({ openSandbox }) => openSandbox)?.openSandbox,
      createIsRevoked: this.#parts.find(({ createIsRevoked }) => createIsRevoked)?.createIsRevoked,
      periodMs: this.#parts.find(({ periodMs }) => periodMs)?.periodMs,
      expectsDivergence: () => this.#parts.some((part) => part.expectsDivergence?.()),
      allows: (change) => (change === 'drain' ? this.#has('drains') : this.#nowMs >= firstSplitMs),
      beginFaults: (stage) => this.#operate(stage),
      afterFaults: (stage) =>
        checkHealth(stage, {
          parts: this.#parts,
          random: this.#draws.fork('health'),
          count: (situation) => this.#count(`health.${situation}`, 'run'),
        }),
      stepped: ({ assembled }) => {
        for (const raft of assembled?.groups.values() ?? []) {
          this.#fresh.record(raft);
          for (const part of this.#parts) part.stepped?.(raft);
        }
      },
    };
  }

  /** Takes the operator's steps until the returned function is called. */
  #operate(stage: Stage): () => void {
    this.#stage = stage;
    let hasEnded = false;
    const step = (): void => {
      if (hasEnded) return;
      for (const part of this.#parts) part.operate?.(stage);
      stage.world.after(STEP_MS, 'step', step);
    };
    step();
    return () => {
      hasEnded = true;
      for (const part of this.#parts) part.finish?.(stage);
    };
  }
}

function merge<Merged extends object>(objects: readonly (Merged | undefined)[]): Merged {
  return Object.assign({}, ...objects) as Merged;
}

function getBroken(thrown: unknown): string {
  if (thrown instanceof SimulationFailed) return thrown.broken;
  return thrown instanceof InvariantViolated ? thrown.fact : 'error';
}
