import { expect, expectTypeOf, it } from 'vitest';
import {
  cmd,
  defineOperations,
  event,
  qry,
  StateMachine,
  sub,
} from '../../src/toolkit/state-machine/index.js';
import { testMachine } from '../../src/testing/index.js';

class Visits extends StateMachine {
  private readonly sessions: number[] = [];

  @sub onRung = event<(name: string) => number>();

  @cmd enter(): number {
    return this.sessions.push(this.context.session ?? 0);
  }

  @cmd ring(name: string, everyMs: number): void {
    this.onRung(name).notify(name === 'function' ? ((() => 0) as never) : this.context.time);
    if (name === 'broken' && this.context.session === undefined) throw new Error('no bell');
    this.schedule(everyMs, 'ring', name, everyMs);
  }

  @qry present(): number[] {
    return this.sessions;
  }

  @qry pop(): void {
    this.sessions.pop();
  }

  override sessionEnded(session: number): 'more' | undefined {
    if (!this.sessions.includes(session)) return undefined;
    this.sessions.splice(this.sessions.indexOf(session), 1);
    return 'more';
  }
}

defineOperations(
  Visits,
  `machine Visits version 2
sub onRung(name: string): number
cmd enter(): number
cmd ring(name: string, everyMs: number): void
qry present(): number[]
qry pop(): void`,
);

it('runs the newest version synchronously, and returns copies', () => {
  const visits = testMachine(new Visits());
  expect(visits.enter()).toBe(1);
  visits.present().pop();
  expect(visits.present()).toEqual([visits.$session]);
  expectTypeOf(visits.enter).toEqualTypeOf<() => number>();
  expectTypeOf(visits.onRung).toEqualTypeOf<(name: string) => number[]>();
});

it('fires each timer at its due time, and selects events by their parameters', () => {
  const visits = testMachine(new Visits(), { timeMs: 1_000 });
  visits.ring('a', 100);
  visits.ring('b', 251);
  visits.$advance(250);
  expect([visits.onRung('a'), visits.onRung('b'), visits.$time]).toEqual([
    [1_000, 1_100, 1_200],
    [1_000],
    1_250,
  ]);
  visits.$advance(1);
  expect(visits.onRung('b')).toEqual([1_000, 1_251]);
});

it('calls as any session, and releases everything when one ends', () => {
  const visits = testMachine(new Visits());
  const first = visits.$session;
  visits.enter();
  visits.$session = visits.$openSession();
  visits.enter();
  visits.enter();
  visits.$endSession(visits.$session);
  expect(visits.present()).toEqual([first]);
  expect(() => visits.enter()).toThrow('SessionExpired');
});

it('throws the error of a timer, and drops its events', () => {
  const visits = testMachine(new Visits());
  visits.ring('broken', 5);
  expect(() => visits.$advance(10)).toThrow('CommandRejected: Visits.ring: no bell');
  expect(visits.onRung('broken')).toHaveLength(1);
});

it('reports mistakes of the test and of the machine', () => {
  const visits = testMachine(new Visits());
  visits.enter();
  expect(() => visits.pop()).toThrow(/Visits.pop.*sessions/);
  expect(() => visits.ring('a', NaN)).toThrow(/InvalidArgument.*everyMs/);
  expect(() => visits.$advance(-1)).toThrow('got -1');
  expect(() => testMachine(new Visits(), { timeMs: 0 })).toThrow('got 0');
  visits.ring('a', 0);
  expect(() => visits.$advance(1)).toThrow('a delay above 0');
  expect(() => visits.ring('function', 1)).toThrow('cannot be encoded: a function');
});
