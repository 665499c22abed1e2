import type { SubscriptionId } from 'decoraft/internal/protocol';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { CampaignResponse, Election, LeaderChange } from '../../src/elections/elections.machine.js';
import { Elections } from '../../src/index.js';
import { Crowd, type Member } from '../support/crowd.js';
import { MachineLog } from '../support/machine-log.js';
import { scaled } from '../../../../test/support/seeds.js';

const NAMES = ['a', 'b', '__proto__'] as const;

const who = fc.nat(9);
const which = fc.nat(1_000);
const value = fc.constantFrom('', 'x', 'y');
const kind = <Kind extends string>(name: Kind): fc.Arbitrary<Kind> => fc.constant(name);

const anyStep = fc.oneof(
  {
    weight: 8,
    arbitrary: fc.record({
      kind: kind('campaign'),
      who,
      name: fc.constantFrom(...NAMES),
      value,
      shouldWait: fc.boolean(),
    }),
  },
  { weight: 1, arbitrary: fc.record({ kind: kind('campaign-again'), which }) },
  { weight: 4, arbitrary: fc.record({ kind: kind('resign'), which }) },
  { weight: 3, arbitrary: fc.record({ kind: kind('proclaim'), which, value }) },
  { weight: 1, arbitrary: fc.record({ kind: kind('meddle'), which }) },
  { weight: 2, arbitrary: fc.record({ kind: kind('arrive'), who }) },
  { weight: 1, arbitrary: fc.record({ kind: kind('unregister'), who }) },
  { weight: 1, arbitrary: fc.record({ kind: kind('end'), who }) },
  { weight: 1, arbitrary: fc.record({ kind: kind('join') }) },
);
type Step = typeof anyStep extends fc.Arbitrary<infer One> ? One : never;

interface Candidate {
  readonly member: Member;
  readonly requestId: number;
  readonly name: string;
  value: string;
  /** Set when elected; 0 before. */
  term: number;
  sinceMs: number;
}

type Notification =
  | { readonly kind: 'elected'; readonly candidate: Candidate }
  | { readonly kind: 'led'; readonly candidate: Candidate; readonly value: string }
  | { readonly kind: 'vacant'; readonly name: string };

/** Elections and a model: one list of candidates in order of arrival, where the first of each name leads. */
class Pair {
  readonly #log = new MachineLog(() => new Elections());
  readonly #crowd = new Crowd(this.#log, 'onElected', 3);
  readonly #watching = new Map<string, { subscription: SubscriptionId; changes: unknown[] }>();
  /** Every campaign of open sessions, and the subset that is still active. */
  #all: Candidate[] = [];
  #candidates: Candidate[] = [];
  #notifications: Notification[] = [];
  #lastRequest = 0;
  #lastTerm = 0;

  constructor() {
    const session = this.#log.open();
    for (const name of NAMES) {
      const subscription = this.#log.subscribe(session, 'onLeaderChanged', name);
      this.#watching.set(name, { subscription, changes: [] });
    }
  }

  take(step: Step): void {
    this.#log.wait(10);
    switch (step.kind) {
      case 'campaign':
        this.#campaign(this.#crowd.at(step.who), step);
        break;
      case 'campaign-again':
        this.#campaignAgain(this.#candidateAt(step.which));
        break;
      case 'resign': {
        const candidate = this.#candidateAt(step.which);
        if (!candidate) break;
        const { member, requestId } = candidate;
        expect(this.#log.command(member.session, 'resign', member.waiter, requestId)).toBe(
          this.#candidates.includes(candidate),
        );
        this.#remove([candidate]);
        break;
      }
      case 'proclaim': {
        const candidate = this.#candidateAt(step.which);
        if (!candidate) break;
        const { member, name, requestId } = candidate;
        const leads = this.#findLeader(name) === candidate;
        const proclaimed = this.#log.command(
          member.session,
          'proclaim',
          member.waiter,
          requestId,
          step.value,
        );
        expect(proclaimed).toBe(leads);
        if (!leads) break;
        candidate.value = step.value;
        this.#notifications.push({ kind: 'led', candidate, value: step.value });
        break;
      }
      case 'meddle':
        this.#meddle(this.#candidateAt(step.which));
        break;
      case 'arrive':
        this.#crowd.arrive(this.#crowd.at(step.who).session);
        break;
      case 'unregister': {
        const member = this.#crowd.at(step.who);
        this.#crowd.unregister(member);
        this.#remove(this.#all.filter((one) => one.member === member));
        break;
      }
      case 'end': {
        const gone = this.#crowd.end(this.#crowd.at(step.who).session);
        this.#remove(gone.flatMap((member) => this.#all.filter((one) => one.member === member)));
        this.#all = this.#all.filter((one) => !gone.includes(one.member));
        break;
      }
      default:
        this.#log.join();
    }
    this.#assertEqual();
  }

  #campaign(
    member: Member,
    request: { readonly name: string; readonly value: string; readonly shouldWait: boolean },
  ): void {
    const requestId = ++this.#lastRequest;
    const answer = this.#sendRequest(member, requestId, request);
    const leader = this.#findLeader(request.name);
    expect(answer.kind).toBe(leader ? (request.shouldWait ? 'waiting' : 'busy') : 'elected');
    if (answer.kind !== 'waiting' && answer.kind !== 'elected') return;
    const { name, value: said } = request;
    const candidate = { member, requestId, name, value: said, term: 0, sinceMs: 0 };
    this.#all.push(candidate);
    this.#candidates.push(candidate);
    if (answer.kind === 'waiting') return;
    this.#elect(candidate, answer.term);
    this.#notifications.push({ kind: 'led', candidate, value: said });
  }

  /** A requestId can be used for one campaign only, whatever its name. */
  #campaignAgain(candidate: Candidate | undefined): void {
    if (!candidate || !this.#candidates.includes(candidate)) return;
    const name = this.#findLeader('a') ? 'b' : 'a';
    const sendRequest = () =>
      this.#sendRequest(candidate.member, candidate.requestId, { name, value: '', shouldWait: true });
    expect(sendRequest).toThrow(`requestId ${candidate.requestId} was used before`);
  }

  /** Other sessions cannot change a candidate. */
  #meddle(candidate: Candidate | undefined): void {
    const stranger = candidate && this.#crowd.strangerTo(candidate.member);
    if (!stranger) return;
    const { waiter } = candidate.member;
    const { session } = stranger;
    expect(this.#log.command(session, 'resign', waiter, candidate.requestId)).toBe(false);
    expect(this.#log.command(session, 'proclaim', waiter, candidate.requestId, 'z')).toBe(false);
    const request = { name: 'a', value: 'z', shouldWait: true };
    expect(this.#sendRequest({ ...candidate.member, session }, 1e9, request)).toEqual({
      kind: 'unknown-waiter',
    });
    this.#log.command(session, 'unregister', waiter);
  }

  #sendRequest(
    { session, waiter }: Member,
    requestId: number,
    { name, ...request }: { readonly name: string; readonly value: string; readonly shouldWait: boolean },
  ): CampaignResponse {
    return this.#log.command(session, 'campaign', name, {
      waiter,
      requestId,
      ...request,
    }) as CampaignResponse;
  }

  #candidateAt(at: number): Candidate | undefined {
    return this.#all[at % Math.max(1, this.#all.length)];
  }

  #findLeader(name: string): Candidate | undefined {
    return this.#candidates.find((one) => one.name === name);
  }

  /** All are removed at once, so none of them leads in between. Changes are reported in their order. */
  #remove(candidates: readonly Candidate[]): void {
    const gone = candidates.filter((one) => this.#candidates.includes(one));
    const leadersBefore = new Map(NAMES.map((name) => [name as string, this.#findLeader(name)]));
    this.#candidates = this.#candidates.filter((one) => !gone.includes(one));
    for (const name of new Set(gone.map((one) => one.name))) {
      const candidate = this.#findLeader(name);
      if (candidate === leadersBefore.get(name)) continue;
      if (!candidate) this.#notifications.push({ kind: 'vacant', name });
      else
        this.#notifications.push(
          { kind: 'elected', candidate },
          { kind: 'led', candidate, value: candidate.value },
        );
    }
  }

  #elect(candidate: Candidate, term: number): void {
    expect(term).toBeGreaterThan(this.#lastTerm);
    this.#lastTerm = term;
    candidate.term = term;
    candidate.sinceMs = this.#log.timeMs;
  }

  #assertEqual(): void {
    const notifications = this.#log.takeNotifications() as (Election | LeaderChange)[];
    expect(notifications).toHaveLength(this.#notifications.length);
    for (const [at, expected] of this.#notifications.entries()) {
      const actual = notifications[at];
      switch (expected.kind) {
        case 'elected': {
          const { candidate } = expected;
          // The machine chooses the term; the model checks that it is higher than all before.
          this.#elect(candidate, (actual as Election).term);
          const election = { requestId: candidate.requestId, term: candidate.term };
          expect(actual).toEqual(election);
          candidate.member.expected.push(election);
          break;
        }
        case 'led': {
          const { candidate } = expected;
          const change = { kind: 'led', leader: { ...leaderFrom(candidate), value: expected.value } };
          expect(actual).toEqual(change);
          this.#watching.get(candidate.name)?.changes.push(change);
          break;
        }
        case 'vacant':
          expect(actual).toEqual({ kind: 'vacant' });
          this.#watching.get(expected.name)?.changes.push({ kind: 'vacant' });
          break;
      }
    }
    this.#notifications = [];
    for (const name of NAMES) {
      const [leader, ...others] = this.#candidates.filter((one) => one.name === name);
      expect(this.#log.query('leaderOf', name)).toEqual(leader && leaderFrom(leader));
      expect(this.#log.query('candidatesOf', name)).toBe(others.length);
    }
    for (const { changes, subscription } of this.#watching.values()) {
      expect(this.#log.received(subscription)).toEqual(changes);
    }
    this.#crowd.assertReceived();
    const { queues } = this.#log.state as { queues: { byName: Map<string, unknown> } };
    expect(new Set(queues.byName.keys())).toEqual(new Set(this.#candidates.map(({ name }) => name)));
    this.#log.assertAgreement();
  }
}

function leaderFrom({ member, sinceMs, term, value: said }: Candidate): object {
  return { term, value: said, session: member.session, sinceMs };
}

it(
  'elections behave like a single list of candidates, and terms only increase',
  { tags: 'sampled' },
  async () => {
    await fc.assert(
      fc.property(fc.array(anyStep, { maxLength: 60 }), (steps) => {
        const pair = new Pair();
        for (const step of steps) pair.take(step);
      }),
      { numRuns: scaled(150) },
    );
  },
);
