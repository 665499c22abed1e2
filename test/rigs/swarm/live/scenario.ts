import type { Principal } from 'decoraft';
import type { Random } from 'decoraft/internal/base';
import { choose } from 'decoraft/internal/testing';
import { CALLS, CHANGES, LOOKUPS, MEMBERS, OWN_READS, type Step } from './card.machine.js';

export const BACKEND: Principal = { id: 'backend', roles: ['decoraft:admin'] };
/** Some only differ in their roles. */
export const VIEWERS: readonly Principal[] = [
  ...MEMBERS.map((id) => ({ id, roles: [] })),
  { id: 'bob', roles: ['auditor'] },
  { id: 'ada', roles: ['auditor'] },
  BACKEND,
];

const NUMBERS = [0, 0, 1, 2, 3];
const LEVELS = 4;
const PLANS_PER_LEVEL = 3;
const VIEW_COUNT = 10;

export interface CardCall {
  readonly machine: string;
  /** `undefined` for an index, and for the single machine. */
  readonly key: string | undefined;
  readonly method: string;
  readonly args: readonly unknown[];
}

/** A name that is repeated is drawn more often. */
interface ScenarioOptions {
  /** `board` is the single machine. */
  readonly machines: readonly string[];
  readonly tenants: readonly string[];
  /** The share of the steps that read the clock. On a node, a plain query would see a later time. */
  readonly clockShare?: number;
}

/** The queries and commands of one seed. The queries consist of a few plans, so that they share many parts. */
export class Scenario {
  readonly joins: readonly CardCall[];
  readonly pages: readonly CardCall[];
  readonly #random: Random;
  readonly #clockShare: number;
  readonly #plans: Step[][] = [];
  readonly #machines: readonly string[];
  readonly #tenants: readonly string[];

  constructor(random: Random, { clockShare = 0, machines, tenants }: ScenarioOptions) {
    this.#clockShare = clockShare;
    this.#random = random;
    this.#machines = machines;
    this.#tenants = tenants;
    const plans = this.#plans;
    for (let level = 0; level < LEVELS; level++)
      plans.push(...Array.from({ length: PLANS_PER_LEVEL }, () => this.#drawPlan(plans)));
    this.joins = Array.from({ length: VIEW_COUNT }, () => this.#drawCall('look', choose(random, plans)));
    this.pages = [0, 1].map((tag) => {
      const range = { prefix: [tenants[0], tag], limit: 2 };
      return { machine: 'cards', key: undefined, method: 'byTag', args: [range] };
    });
  }

  drawKey(): string {
    return `${choose(this.#random, this.#tenants)}/${choose(this.#random, NUMBERS)}`;
  }

  drawChange(): CardCall {
    const kind = choose(this.#random, [...CHANGES, 'count', 'member']);
    const plan = kind === 'rule' ? choose(this.#random, this.#plans) : [];
    return this.#drawCall('change', kind, choose(this.#random, NUMBERS), plan);
  }

  /** Returns a command that changes a single card, and never fails. */
  drawRepair(): CardCall & { readonly key: string } {
    const args = [choose(this.#random, ['count', 'tag', 'row', 'member']), choose(this.#random, NUMBERS)];
    return { machine: 'cards', key: this.drawKey(), method: 'change', args };
  }

  #drawCall(method: string, ...args: unknown[]): CardCall {
    const machine = choose(this.#random, this.#machines);
    return { machine, key: machine === 'board' ? undefined : this.drawKey(), method, args };
  }

  #drawPlan(lower: readonly Step[][]): Step[] {
    const random = this.#random;
    const receivers = this.#machines.filter((machine) => machine !== 'board');
    return Array.from({ length: choose(random, [1, 2, 3]) }, (_, at) => {
      // The first step makes the plan deep.
      const kinds = at === 0 ? CALLS : [...CALLS, ...LOOKUPS, ...choose(random, [LOOKUPS, OWN_READS])];
      const kind = choose<Step['kind']>(random, lower.length > 0 ? kinds : [...OWN_READS, ...LOOKUPS]);
      const isCall = CALLS.some((each) => each === kind);
      return {
        kind: random() < this.#clockShare ? 'clock' : kind,
        machine: choose(random, receivers),
        ...(random() < 0.1 && { tenant: choose(random, this.#tenants) }),
        number: choose(random, NUMBERS),
        isSystem: random() < 0.3,
        catches: random() < 0.5,
        plan: isCall ? choose(random, at === 0 ? lower.slice(-PLANS_PER_LEVEL) : lower) : [],
      };
    });
  }
}
