/** The travellers, the operator and the books of tours. Runs may expire, so the books must balance without them. */
import { isRejected, type RunStatus } from 'decoraft';
import type { Cluster } from 'decoraft/client';
import { choose, integerBetween } from 'decoraft/internal/testing';
import { check, type Run, sum } from '../feature.js';
import { PRICE, type VenueState } from './booking.machine.js';
import { TourClient } from './generated/tour.client.js';
import { VenueClient } from './generated/venue.client.js';
import { Provider } from './provider.js';
import { countSold, getCode, readAll } from './sales.js';
import { DEPOSIT, type Itinerary } from './tour.machine.js';

type Action = 'abort' | 'cancel' | 'confirm' | 'pause' | 'resume';

export interface Trip {
  readonly id: string;
  readonly itinerary: Itinerary;
  readonly laps: number;
  readonly actions: readonly Action[];
}

const VENUES = ['v0', 'v1', 'v2', 'v3'];
const PLANS: readonly (readonly Action[])[] = [
  [],
  ['confirm'],
  ['confirm'],
  ['confirm', 'cancel'],
  ['confirm', 'abort', 'abort'],
  ['pause', 'confirm', 'resume'],
  ['pause', 'cancel', 'resume'],
  ['confirm', 'pause', 'abort'],
];

export class Agency {
  readonly provider: Provider;
  /** A restored run may take another way, while the provider keeps the charges and refunds of the first. */
  isRestored = false;
  readonly #trips: Trip[] = [];
  readonly #run: Run;
  /** The twist that the first trip has, because a run of thousands of steps is expensive. */
  readonly #firstTwist: Itinerary['twist'] | undefined;

  constructor(run: Run) {
    this.provider = new Provider(run.random);
    this.#run = run;
    // Such a journal would keep the small nodes of `full-nodes` full for good.
    const share = run.has('full-nodes') ? 0 : 0.2;
    this.#firstTwist = ([undefined, 'overrun', 'runaway'] as const)[
      run.draws.sometimes('overrun', share, [1, 2])
    ];
  }

  draw(): Trip {
    const { random } = this.#run;
    const { length } = this.#trips;
    const id = `t${length}`;
    const itinerary: Itinerary = {
      venues: [...new Set([1, 2, 3].map(() => choose(random, VENUES)))],
      seat: 4 * length + integerBetween(random, 1, 8),
      card: random() < 0.1 ? 'empty' : 'visa',
      timeoutMs: choose(random, [0, 500]),
      twist: choose(random, ['none', 'bug'] as const),
    };
    const twist = length === 0 ? this.#firstTwist : undefined;
    const trip: Trip = twist
      ? {
          id,
          itinerary: { ...itinerary, seat: 0, card: 'visa', timeoutMs: 5_000, twist },
          laps: 0,
          actions: ['confirm'],
        }
      : { id, itinerary, laps: integerBetween(random, 0, 2), actions: choose(random, PLANS) };
    this.#trips.push(trip);
    return trip;
  }

  start(client: Cluster, { id, itinerary, laps }: Trip): Promise<void> {
    return getTour(client, id).start(itinerary, laps);
  }

  /** Makes one call of the traveller or the operator. The run may have ended, or its start may have failed. */
  async act(client: Cluster, id: string, action: Action | 'upgrade'): Promise<void> {
    const tour = getTour(client, id);
    try {
      if (action === 'cancel' || action === 'confirm') await tour[action]();
      else await tour.manage(action);
      this.#run.count(action, id);
    } catch (thrown) {
      // An upgrade is refused until the correction is active.
      if (!['run-ended', 'run-not-started', 'replay-failed'].some((code) => isRejected(thrown, code)))
        throw thrown;
    }
  }

  /** Makes the operator look at one run while the faults continue. */
  async repairAny(client: Cluster): Promise<void> {
    await this.#repair(client, choose(this.#run.random, this.#trips));
  }

  /** Repairs all runs, and compares them with the venues and the provider. */
  async audit(client: Cluster): Promise<void> {
    const statuses = await readAll(this.#trips, (trip) => this.#repair(client, trip));
    for (const [trip, status] of statuses)
      check(!status || 'endedMs' in status, 'runs-end', JSON.stringify({ ...trip, status }));
    const venues = VenueClient.entities(client, 'tour-venues');
    const states = await readAll([...VENUES, 'lobby'], (key) => venues.get(key).read());
    for (const state of states.values()) countSold(state);
    for (const [trip, status] of statuses) {
      this.#checkSteps(trip, states);
      this.#checkMoney(trip, status, states);
      if (status && 'error' in status) this.#checkError(trip, getCode(status.error));
    }
  }

  /** Returns the status before the repair. */
  async #repair(client: Cluster, { id }: Trip): Promise<RunStatus<number> | undefined> {
    const status = await getTour(client, id).status();
    if (status?.state !== 'paused') return status;
    if (status.reason.includes('TypeError')) {
      this.#run.count('bug', id);
      await this.act(client, id, this.#run.has('upgrades') ? 'upgrade' : 'abort');
    }
    // An upgrade does not end an operator's pause. If a bug remains, the run pauses again.
    await this.act(client, id, 'resume');
    return status;
  }

  #checkSteps({ id, laps }: Trip, states: ReadonlyMap<string, VenueState>): void {
    const allLaps = ['lap 2', 'lap 1'].slice(2 - laps).join();
    for (const [key, state] of states) {
      const steps = state.steps.get(id)?.join();
      if (steps === undefined) continue;
      const isValid =
        key === 'lobby' ? allLaps.startsWith(steps) : /^reserve,(sell|release|sell,release)$/.test(steps);
      check(isValid, 'steps-run-once', `${id} has run [${steps}] in ${key}`);
      if (key === 'lobby') continue;
      this.#run.count('child', `${id} ${key}`);
      if (laps > 0) this.#run.count('continue-as-new', id);
      if (steps.endsWith('release')) this.#run.count('undo', `${id} ${key}`);
    }
  }

  #checkMoney(
    trip: Trip,
    status: RunStatus<number> | undefined,
    states: ReadonlyMap<string, VenueState>,
  ): void {
    const { id, itinerary } = trip;
    const { seat, venues } = itinerary;
    const charges = [...this.provider.charges.values()].filter(({ booking }) => booking === id);
    const amounts = charges.map(({ amount }) => amount);
    const sold = PRICE * venues.filter((key) => states.get(key)?.seats.get(seat)?.booking === id).length;
    const paid = status?.state === 'completed' ? status.result : 0;
    const finding = JSON.stringify({ ...trip, status, sold, amounts });
    check(sold === 0 || sold === PRICE * venues.length, 'all-seats-or-none', finding);
    check(!status || paid === sold, 'paid-is-sold-is-charged', finding);
    check(this.isRestored || sum(amounts) === sold, 'paid-is-sold-is-charged', finding);
    check(amounts.filter((amount) => amount === PRICE).length <= venues.length, 'keys-stay', finding);
    if (paid > 0) this.#run.count('paid', id);
    if (amounts.includes(-DEPOSIT)) this.#run.count('race', id);
  }

  #checkError(trip: Trip, code: string): void {
    const { actions, id, itinerary } = trip;
    const isPossible: Record<string, boolean> = {
      taken: true,
      late: true,
      declined: itinerary.card === 'empty',
      Cancelled: actions.includes('cancel'),
      'run-aborted': actions.includes('abort') || (itinerary.twist === 'bug' && !this.#run.has('upgrades')),
      InvalidArgument: itinerary.twist === this.#firstTwist,
    };
    check(isPossible[code] === true, 'answers-fit-calls', JSON.stringify({ ...trip, code }));
    if (code === 'InvalidArgument') this.#run.count('limit', id);
  }
}

function getTour(client: Cluster, id: string): TourClient {
  return TourClient.entities(client, 'tours').get(id);
}
