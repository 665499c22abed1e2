import { decodeProposal } from 'decoraft/internal/protocol';
import type { Chain, Span } from 'decoraft/internal/features/replay';
import { hostname, userInfo } from 'node:os';
import { isDeepStrictEqual } from 'node:util';
import {
  type CorrectedReplay,
  MAX_LINKED_REPAIRS,
  MAX_REPAIR_BYTES,
  type RepairClient,
  type RepairProposal,
  type RepairResult,
} from 'decoraft/internal/features/repair';
import { loadApp } from '../app.js';
import type { Invocation } from '../history-command.js';
import { findSpans } from '../spans.js';
import { withCorrectedReplay } from './find-victims.js';
import { groupLinked, type Plan, type PlannedGroup, type Victim } from './plan.js';
import { toVictim } from './victims.js';

const PARALLEL_REPAIRS = 32;
/** Each round is shorter than the one before, so most keys need no hold. */
const ROUNDS_WITHOUT_HOLD = 4;
const MAX_ROUNDS = 10;
/** The time for which a round waits if entries are missing: the default interval of a continuous backup. */
const UPLOAD_MS = 1_000;

export interface KeyResult {
  readonly victim: Victim;
  /** Whether the difference is newer than that in the plan. */
  readonly isRecomputed: boolean;
  /** `right`: the key was repaired earlier, or its state does not differ. */
  readonly result: RepairResult | { readonly kind: 'right' };
}

const RIGHT = { kind: 'right' } as const;

/** The reason why a key must not be repaired. */
interface Refusal {
  readonly name: string;
  readonly reason: string;
}

interface GroupRepairOptions {
  readonly client: RepairClient;
  readonly history: Invocation<object>;
  readonly plan: Plan;
  readonly planned: PlannedGroup;
  readonly withResults: boolean;
}

/** Repairs the victims in one group and its parts, and marks them as done in the plan. */
export class GroupRepair {
  /** By the name of the victim. */
  readonly results = new Map<string, KeyResult>();
  readonly #options: GroupRepairOptions;
  readonly #planned: ReadonlyMap<string, Victim>;
  readonly #operator = getOperator();

  constructor(options: GroupRepairOptions) {
    this.#options = options;
    this.#planned = new Map(options.planned.victims.map((victim) => [victim.name, victim]));
  }

  apply(): Promise<void> {
    return this.#repairAll(this.#options.planned.victims);
  }

  /**
   * Repairs the keys that {@link apply} has found changed. The backup is always a second old, so the
   * corrected replay continues with the log of the cluster itself.
   */
  async catchUp(): Promise<void> {
    const { history, plan, planned } = this.#options;
    const keys = new Set(this.#listChanged().map(({ name }) => name));
    if (keys.size === 0) return;
    const program = await this.#loadProgram();
    const spans = await this.#readSource();
    const root = spans.find(({ chain }) => chain.group === planned.group)!.chain;
    await withCorrectedReplay(history, { program, candidate: plan.candidate, keys }, root, async (replay) => {
      if (!isDeepStrictEqual(replay.code, planned.code))
        throw new Error('the code of the candidate has changed since the plan was made; make a new plan');
      await replay.advance(spans);
      // That may have taken long, and the nodes only keep their latest entries.
      await replay.advance(await this.#readSource());
      for (let round = 1; round <= MAX_ROUNDS && this.#listChanged().length > 0; round++)
        await this.#runRound(replay, root, round > ROUNDS_WITHOUT_HOLD);
    });
  }

  async #runRound(replay: CorrectedReplay, root: Chain, mayHold: boolean): Promise<void> {
    if (!(await this.#readCluster(replay, root, [...replay.indexes.keys()]))) {
      await new Promise((resolve) => setTimeout(resolve, UPLOAD_MS));
      return replay.advance(await this.#readSource());
    }
    await this.#recompute(replay, this.#listChanged());
    const busy = mayHold ? this.#listChanged() : [];
    for (const part of new Set(busy.map((victim) => victim.part))) {
      const own = busy.filter((victim) => victim.part === part);
      await this.#options.client.whileHeld(part, async () => {
        if (await this.#readCluster(replay, root, [part])) await this.#recompute(replay, own);
      });
    }
  }

  async #recompute(replay: CorrectedReplay, changed: readonly Victim[]): Promise<void> {
    const current = new Map<string, Victim>();
    for await (const difference of replay.compare(new Set(changed.map(({ name }) => name)))) {
      const victim = toVictim(difference);
      current.set(victim.name, victim);
    }
    // The result also has the linked keys, and those may have become wrong since the plan.
    await this.#repairAll([...current.values()]);
    this.#markRight(changed.filter(({ name }) => !current.has(name)));
  }

  /**
   * Records the keys that no longer differ. Such a key stays open in the plan while a linked key does: its change must
   * also stop a later run from applying the outdated repairs of the others.
   */
  #markRight(victims: readonly Victim[]): void {
    for (const victim of victims)
      this.results.set(victim.name, { victim, result: RIGHT, isRecomputed: true });
    const open = [...this.results.values()].filter(
      ({ result }) => !['repaired', 'right'].includes(result.kind),
    );
    const openSets = new Set(open.flatMap(({ victim }) => this.#planned.get(victim.name)?.linkedSet ?? []));
    for (const planned of victims.flatMap(({ name }) => this.#planned.get(name) ?? []))
      if (planned.linkedSet === undefined || !openSets.has(planned.linkedSet)) planned.isDone = true;
  }

  #loadProgram() {
    const { history, plan } = this.#options;
    return loadApp(plan.app, history.terminal.cwd, history.signal);
  }

  /** Returns the source as it is now, from the same entries on as in the plan. */
  async #readSource(): Promise<readonly Span[]> {
    const { history, plan, planned } = this.#options;
    const all = await findSpans(
      { ...history, options: { cluster: plan.cluster, group: planned.group } },
      () => this.#loadProgram(),
    );
    return all.flatMap((span) => {
      const after = planned.beginnings[span.chain.group] ?? span.after;
      if (after < span.after)
        throw new Error(
          `${plan.source} lacks entries of ${span.chain.group} after ${after}; make a new plan`,
        );
      return after > span.last ? [] : { ...span, after };
    });
  }

  /** Returns false if the replay needs entries that only the source can have. */
  async #readCluster(replay: CorrectedReplay, root: Chain, parts: readonly string[]): Promise<boolean> {
    for (const group of parts) {
      const after = replay.indexes.get(group)!;
      const entries = await this.#options.client.readEntries(group, after);
      if (!entries) return false;
      const last = after + entries.length;
      const chain: Chain = {
        ...root,
        group,
        end: { ...root.end, index: last },
        async *entries() {
          yield entries;
        },
      };
      await replay.advance([{ chain, after, last }]);
    }
    return replay.missingParts.length === 0;
  }

  #listChanged(): readonly Victim[] {
    return [...this.results.values()].flatMap(({ result, victim }) =>
      result.kind === 'changed' ? victim : [],
    );
  }

  async #repairAll(victims: readonly Victim[]): Promise<void> {
    const groups = groupLinked(victims);
    for (let at = 0; at < groups.length; at += PARALLEL_REPAIRS) {
      this.#options.history.signal.throwIfAborted();
      await Promise.all(
        groups.slice(at, at + PARALLEL_REPAIRS).map((linked) => this.#repairTogether(linked)),
      );
    }
  }

  /** Repairs one key, or the keys that transactions have linked. */
  async #repairTogether(victims: readonly Victim[]): Promise<void> {
    const wrong = victims.filter(isWrong);
    const [refusal] = wrong.length === 0 ? [] : victims.flatMap((victim) => this.#findRefusal(victim) ?? []);
    const shared = refusal || wrong.length === 0 ? undefined : await this.#send(wrong);
    for (const victim of victims) {
      const result = isWrong(victim) ? (shared ?? this.#explain(victim, refusal!)) : RIGHT;
      const planned = this.#planned.get(victim.name);
      this.results.set(victim.name, { victim, result, isRecomputed: victim !== planned });
      if (planned && (result.kind === 'repaired' || (result.kind === 'right' && !refusal)))
        planned.isDone = true;
    }
  }

  /** A key names its own obstacle. Without one, it names the linked key that has stopped the repair. */
  #explain(victim: Victim, first: Refusal): RepairResult {
    const own = this.#findRefusal(victim);
    return { kind: 'refused', reason: own?.reason ?? `it is linked with ${first.name}: ${first.reason}` };
  }

  #findRefusal({ doubtIndex, hasOtherResults, isDone, name, obstacle }: Victim): Refusal | undefined {
    const { withResults } = this.#options;
    if (obstacle !== undefined) return { name, reason: obstacle };
    if (isDone) return undefined;
    if (hasOtherResults && !withResults)
      return { name, reason: 'its results or messages differ; decide, and add --with-results' };
    if (doubtIndex === undefined) return undefined;
    const problem = `it has an intervention or a dead letter at entry ${doubtIndex}`;
    // The operator has only decided on the history that the plan shows.
    if (doubtIndex !== this.#planned.get(name)?.doubtIndex)
      return { name, reason: `${problem}, which the plan lacks; make a new plan` };
    return withResults
      ? undefined
      : { name, reason: `${problem}; check the candidate's state, and add --with-results` };
  }

  async #send(victims: readonly Victim[]): Promise<RepairResult> {
    const encoded = victims.map(({ repair }) => Buffer.from(repair!, 'base64'));
    const bytes = encoded.reduce((sum, { length }) => sum + length, 0);
    if (victims.length > MAX_LINKED_REPAIRS || bytes > MAX_REPAIR_BYTES) {
      const problem = `it is one of ${victims.length} linked keys with ${bytes} bytes, but a repair may have ${MAX_LINKED_REPAIRS} and ${MAX_REPAIR_BYTES}`;
      return {
        kind: 'refused',
        reason: `${problem}; correct them with commands of your own, from the list of --json`,
      };
    }
    const repairs = encoded.map((each) => ({
      ...(decodeProposal(each) as RepairProposal),
      operator: this.#operator,
    }));
    const proposal = repairs.length === 1 ? repairs[0]! : ({ kind: 'repair.linked', repairs } as const);
    return this.#options.client.repair(victims[0]!.part, proposal);
  }
}

const isWrong = ({ isDone, obstacle, repair }: Victim): boolean =>
  obstacle !== undefined || (!isDone && repair !== undefined);

/** All holders of the cluster's secret are one principal, so the log also gets this name. */
function getOperator(): string {
  try {
    return `${userInfo().username}@${hostname()}`;
  } catch {
    // The user of a container may have no name.
    return hostname();
  }
}
