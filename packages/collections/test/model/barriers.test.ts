import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { BarrierResponse, BarrierNotice, BarrierState } from '../../src/barriers/barriers.machine.js';
import { Barriers } from '../../src/index.js';
import { Crowd, type Member } from '../support/crowd.js';
import { MachineLog } from '../support/machine-log.js';
import { scaled } from '../../../../test/support/seeds.js';

const NAMES = ['a', '__proto__'] as const;

const who = fc.nat(9);
const which = fc.nat(1_000);
const name = fc.constantFrom(...NAMES);
const kind = <Kind extends string>(one: Kind): fc.Arbitrary<Kind> => fc.constant(one);

const anyStep = fc.oneof(
  {
    weight: 10,
    arbitrary: fc.record({
      kind: kind('enter'),
      who,
      name,
      parties: fc.constantFrom(2, 2, 2, 2, 2, 3, 1, 0),
      isStaying: fc.constantFrom(true, true, true, false),
    }),
  },
  { weight: 5, arbitrary: fc.record({ kind: kind('leave'), which }) },
  { weight: 3, arbitrary: fc.record({ kind: kind('withdraw'), which }) },
  { weight: 1, arbitrary: fc.record({ kind: kind('meddle'), which }) },
  { weight: 2, arbitrary: fc.record({ kind: kind('arrive'), who }) },
  { weight: 2, arbitrary: fc.record({ kind: kind('unregister'), who }) },
  { weight: 2, arbitrary: fc.record({ kind: kind('end'), who }) },
  { weight: 1, arbitrary: fc.record({ kind: kind('join') }) },
);
type Step = typeof anyStep extends fc.Arbitrary<infer One> ? One : never;

interface Party {
  readonly member: Member;
  readonly requestId: number;
  readonly name: string;
  readonly isStaying: boolean;
  where: 'waiting' | 'inside' | 'out';
  generation: number;
}

/** Barriers and a model: one list of parties in order of arrival, each with its position. */
class Pair {
  readonly #log = new MachineLog(() => new Barriers());
  readonly #crowd = new Crowd(this.#log, 'onNotice', 3);
  /** Parties of open sessions. */
  #parties: Party[] = [];
  #leaving: { readonly member: Member; readonly requestId: number; readonly generation: number }[] = [];
  /** The number of parties that the current waiters expect. */
  readonly #wanted = new Map<string, number>();
  #notifications: BarrierNotice[] = [];
  #lastRequest = 0;
  #lastGeneration = 0;

  take(step: Step): void {
    switch (step.kind) {
      case 'enter':
        this.#enter(this.#crowd.at(step.who), step);
        break;
      case 'leave':
        this.#leave(this.#partyAt(step.which));
        break;
      case 'withdraw': {
        const party = this.#partyAt(step.which);
        if (!party) break;
        const { member, requestId, where } = party;
        expect(this.#log.command(member.session, 'withdraw', member.waiter, requestId)).toBe(where !== 'out');
        party.where = 'out';
        if (where === 'inside') this.#maybeClose(party.generation);
        break;
      }
      case 'meddle':
        this.#meddle(this.#partyAt(step.which));
        break;
      case 'arrive':
        this.#crowd.arrive(this.#crowd.at(step.who).session);
        break;
      case 'unregister': {
        const member = this.#crowd.at(step.who);
        this.#crowd.unregister(member);
        this.#breakFor([member]);
        break;
      }
      case 'end':
        this.#breakFor(this.#crowd.end(this.#crowd.at(step.who).session));
        break;
      default:
        this.#log.join();
    }
    this.#assertEqual();
  }

  #enter(
    member: Member,
    request: { readonly name: string; readonly parties: number; readonly isStaying: boolean },
  ): void {
    const requestId = ++this.#lastRequest;
    const { session, waiter } = member;
    const { isStaying, name: at, parties } = request;
    const enter = () =>
      this.#log.command(session, 'enter', at, { waiter, requestId, parties, isStaying }) as BarrierResponse;
    const before = this.#at(at, 'waiting');
    const wanted = before.length > 0 ? this.#wanted.get(at) : parties;
    if (parties < 1) return expect(enter).toThrow('parties must be an integer of at least 1, got 0');
    if (wanted !== parties) return expect(enter).toThrow(`expect ${wanted} parties, got ${parties}`);
    const answer = enter();
    const party: Party = { member, requestId, name: at, isStaying, where: 'waiting', generation: 0 };
    this.#parties.push(party);
    this.#wanted.set(at, parties);
    const all = [...before, party];
    expect(answer.kind).toBe(all.length < parties ? 'waiting' : 'opened');
    // The machine chooses the generation; the model checks that it is shared and higher than all before.
    const seen =
      'generation' in answer
        ? answer.generation
        : (this.#log.query('inspect', at) as BarrierState | undefined)?.generation;
    party.generation = seen ?? 0;
    if (before.length === 0) expect(party.generation).toBeGreaterThan(this.#lastGeneration);
    else expect(party.generation).toBe(before[0]?.generation);
    this.#lastGeneration = Math.max(this.#lastGeneration, party.generation);
    if (answer.kind === 'waiting') return;
    for (const one of all) {
      one.where = one.isStaying ? 'inside' : 'out';
      if (one !== party) this.#notify(one, 'opened', party.generation);
    }
  }

  #leave(party: Party | undefined): void {
    if (!party) return;
    const { generation, member, requestId: entered, name: at, where } = party;
    const requestId = ++this.#lastRequest;
    const leave = (from: string) =>
      this.#log.command(member.session, 'leave', from, member.waiter, entered, requestId);
    // The party is unknown to the other barrier.
    expect(leave(at === 'a' ? '__proto__' : 'a')).toEqual({ kind: 'broken', generation: 0 });
    const answer = leave(at);
    if (where !== 'inside') return expect(answer).toEqual({ kind: 'broken', generation: 0 });
    party.where = 'out';
    const isLast = this.#inside(generation).length === 0;
    expect(answer).toEqual(isLast ? { kind: 'left', generation } : { kind: 'waiting' });
    if (isLast) this.#maybeClose(generation);
    else this.#leaving.push({ member, requestId, generation });
  }

  /** Other sessions cannot change a party. */
  #meddle(party: Party | undefined): void {
    const stranger = party && this.#crowd.strangerTo(party.member);
    if (!stranger) return;
    const { session } = stranger;
    const { member, name: at, requestId } = party;
    const { waiter } = member;
    const arrival = { waiter, requestId: 1e9, parties: 1, isStaying: false };
    expect(this.#log.command(session, 'withdraw', waiter, requestId)).toBe(false);
    const unknown = { kind: 'unknown-waiter' };
    expect(this.#log.command(session, 'leave', at, waiter, requestId, 1e9)).toEqual(unknown);
    expect(this.#log.command(session, 'enter', at, arrival)).toEqual(unknown);
    this.#log.command(session, 'unregister', waiter);
  }

  #partyAt(at: number): Party | undefined {
    return this.#parties[at % Math.max(1, this.#parties.length)];
  }

  #at(at: string, where: Party['where']): readonly Party[] {
    return this.#parties.filter((one) => one.name === at && one.where === where);
  }

  #inside(generation: number): readonly Party[] {
    return this.#parties.filter((one) => one.where === 'inside' && one.generation === generation);
  }

  #notify(
    { member, requestId }: Pick<Party, 'member' | 'requestId'>,
    what: BarrierNotice['kind'],
    generation: number,
  ) {
    const news = { requestId, kind: what, generation };
    this.#notifications.push(news);
    member.expected.push(news);
  }

  #maybeClose(generation: number): void {
    if (this.#inside(generation).length === 0) this.#notifyLeaving(generation, 'left');
  }

  #notifyLeaving(generation: number, what: 'left' | 'broken'): void {
    for (const one of this.#leaving) if (one.generation === generation) this.#notify(one, what, generation);
    this.#leaving = this.#leaving.filter((one) => one.generation !== generation);
  }

  /** Removes members one by one, and breaks the barrier for parties that wait or are inside with them. */
  #breakFor(gone: readonly Member[]): void {
    for (const member of gone) {
      for (const party of this.#parties.filter((one) => one.member === member)) {
        const { generation, where } = party;
        party.where = 'out';
        if (where === 'out') continue;
        if (where === 'inside') this.#notifyLeaving(generation, 'broken');
        for (const other of this.#parties) {
          if (other.where !== where || other.generation !== generation) continue;
          other.where = 'out';
          this.#notify(other, 'broken', generation);
        }
      }
      this.#parties = this.#parties.filter((one) => one.member !== member);
    }
  }

  #assertEqual(): void {
    expect(this.#log.takeNotifications()).toEqual(this.#notifications);
    this.#notifications = [];
    for (const at of NAMES) {
      const [waiting, inside] = [this.#at(at, 'waiting'), this.#at(at, 'inside')];
      const state = this.#log.query('inspect', at) as BarrierState | undefined;
      if (waiting.length + inside.length === 0) {
        expect(state).toBeUndefined();
        continue;
      }
      expect(state).toMatchObject({ waiting: waiting.length, inside: inside.length });
      const [first] = waiting;
      if (first) expect(state).toMatchObject({ generation: first.generation, parties: this.#wanted.get(at) });
    }
    this.#crowd.assertReceived();
    this.#log.assertAgreement();
  }
}

it(
  'barriers behave like a single list of parties, and generations only increase',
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
