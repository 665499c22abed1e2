/** The oracle for live results is a plain query of the same caller, which never uses a remembered result. */
import type { Principal } from 'decoraft';
import type { CheckAccess, Random } from 'decoraft/internal/base';
import { type Call, machineId, operationId, type Outcome } from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { areEqualOutcomes, type Replica } from 'decoraft/internal/state-machine';
import { choose } from 'decoraft/internal/testing';
import { createViolation } from '../feature.js';
import { type CardCall, type Scenario, VIEWERS } from './scenario.js';

const admit = (principal: Principal | undefined): CheckAccess | undefined =>
  principal && Object.assign(() => principal, { principal });

export const listArguments = ({ args, key }: CardCall) => (key === undefined ? args : [key, ...args]);

export const describeOutcome = (outcome: Outcome): string =>
  outcome.kind === 'value'
    ? JSON.stringify(decodeValue(outcome.value))
    : `${outcome.code} ${outcome.message}`;

/** Throws a violation unless a plain query has the same outcome now. */
export function checkFresh(
  replica: Replica,
  call: Call,
  principal: Principal | undefined,
  live: Outcome,
): void {
  const fresh = replica.query(call, admit(principal));
  if (areEqualOutcomes(live, fresh)) return;
  const query = `${JSON.stringify(principal)} watches ${JSON.stringify(decodeValue(call.args))}`;
  const finding = `${query}\n live: ${describeOutcome(live)}\nfresh: ${describeOutcome(fresh)}`;
  throw createViolation('live-results-are-fresh', `at entry ${replica.appliedIndex}, ${finding}`);
}

/** One live query, which uses its replica as a node does. */
class Viewer {
  isOutdated = true;
  readonly #replica: Replica;
  readonly #call: Call;
  readonly #principal: Principal | undefined;
  readonly #onChange = (): void => void (this.isOutdated = true);
  #outcome: Outcome | undefined;

  constructor(replica: Replica, view: CardCall, principal: Principal | undefined) {
    const args = new Uint8Array(encodeValue(listArguments(view)));
    this.#replica = replica;
    this.#call = { machine: machineId(view.machine), operation: operationId(view.method), args };
    this.#principal = principal;
  }

  refresh(): Outcome {
    this.isOutdated = false;
    // The next line throws for a replica that has closed.
    this.#outcome = undefined;
    const result = this.#replica.watch(this.#call, this.#onChange, admit(this.#principal));
    this.#outcome = result.outcome;
    this.isOutdated ||= result.trackingBytes === undefined;
    checkFresh(this.#replica, this.#call, this.#principal, result.outcome);
    return result.outcome;
  }

  check(): void {
    if (!this.isOutdated && this.#outcome)
      checkFresh(this.#replica, this.#call, this.#principal, this.#outcome);
  }

  leave(): void {
    this.#replica.live.unwatch(this.#onChange);
  }
}

/** Viewers of one replica, which come and go. Some refresh their results late, or without a reason. */
export class Audience {
  readonly #random: Random;
  readonly #createViewer: () => Viewer;
  readonly #viewers: Viewer[];

  constructor(replica: Replica, { joins, pages }: Scenario, random: Random, size: number) {
    const views = [...joins, ...pages];
    this.#random = random;
    this.#createViewer = () => {
      // The first views are the most popular.
      const view = views[Math.floor(random() ** 2 * views.length)]!;
      return new Viewer(replica, view, random() < 0.1 ? undefined : choose(random, VIEWERS));
    };
    this.#viewers = Array.from({ length: size }, this.#createViewer);
  }

  /** Returns the new results. Throws a violation for a wrong one, and for an outdated one without a notification. */
  step(): readonly Outcome[] {
    const outcomes: Outcome[] = [];
    const random = this.#random;
    for (const [at, viewer] of this.#viewers.entries()) {
      viewer.check();
      const refreshShare = viewer.isOutdated && at % 3 > 0 ? 0.9 : 0.1;
      if (random() < refreshShare) outcomes.push(viewer.refresh());
      if (random() >= 0.05) continue;
      viewer.leave();
      this.#viewers[at] = this.#createViewer();
    }
    return outcomes;
  }

  leave(): void {
    for (const viewer of this.#viewers.splice(0)) viewer.leave();
  }
}
