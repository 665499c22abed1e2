/** Cases in which a remembered part could change a live result, and which random joins rarely reach. */
import { type AccessRule, cmd, qry, ref, StateMachine } from 'decoraft';
import { machineId } from 'decoraft/internal/protocol';
import { defineOperations, getSources } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { describe, expect, it, vi } from 'vitest';
import { MEMBERS } from '../../../rigs/swarm/live/card.machine.js';
import { Card } from '../../../rigs/swarm/live/generated/operations.js';
import { Card as ClosedCard } from '../../../rigs/swarm/live/release-3/generated/operations.js';
import { createReplica, lowerLimits, SharedLog, view } from './support.js';

type Script = (self: Probe, argument?: unknown) => unknown;

const scripts: Script[] = [];
const register = (script: Script): number =>
  scripts.includes(script) ? scripts.indexOf(script) : scripts.push(script) - 1;

/** Runs the functions of a test as queries and as its access rule. */
class Probe extends StateMachine {
  static override readonly access: AccessRule<Probe> = ({ id }, _key, probe, { method }) =>
    method !== 'hidden' && (probe.rule < 0 || Boolean(probe.run(probe.rule, id)));
  value = 0;
  rule = -1;

  @cmd set(field: 'rule' | 'value', number: number): void {
    this[field] = number;
  }

  @qry run(script: number, argument?: unknown): unknown {
    return scripts[script]!(this, argument);
  }

  @qry hidden(): void {}
}

defineOperations(
  Probe,
  `machine Probe
cmd set(field: string, number: number): void
qry run(script: number, argument?: unknown): unknown
qry hidden(): void
`,
);

class Probes extends SharedLog {
  constructor(limits = {}) {
    super([createReplica({ probes: entities(Probe), others: entities(Probe) })]);
    lowerLimits(this.replica, limits);
  }

  set(key: string, value: number): void {
    this.call('probes.set', key, 'value', value);
  }

  /** The rule receives the ID of the user. */
  guard(key: string, rule: Script): void {
    this.call('probes.set', key, 'rule', register(rule));
  }

  view(script: Script, user = 'ada', key = 'root') {
    return view(this.replica, user, 'probes.run', [key, register(script)]);
  }

  passTime(timeMs: number): void {
    this.replica.readClock = () => timeMs;
    this.replica.live.tick();
  }
}

const at = (key: string, script: Script, argument?: unknown): unknown =>
  ref(Probe, 'probes', key).run(register(script), argument);
const readValue: Script = (self) => self.value;
const readA: Script = () => at('a', readValue);
const readThroughB: Script = () => at('b', readA);
const isNegative: Script = (self) => self.value < 0;
const isAda: Script = (_self, user) => user === 'ada';
const echo: Script = (_self, argument) => argument;
const readClock: Script = () => getSources().now();

const orCaught =
  (script: Script): Script =>
  (self) => {
    try {
      return script(self);
    } catch {
      return 'caught';
    }
  };

const viewPage = ({ replica }: SharedLog, tenant: string): unknown =>
  view(replica, 'ada', 'cards.byTag', [{ prefix: [tenant], limit: 1 }]).read();

describe('access', () => {
  it('is not refused for good by a node that has stopped', () => {
    const probes = new Probes();
    probes.guard('root', () => {
      probes.replica.rows.close();
      return at('a', isNegative);
    });
    expect(() => probes.view(readValue).read()).toThrow(expect.objectContaining({ code: 'Unavailable' }));
  });

  it('is checked at each level of a current result, also after a remembered refusal', () => {
    const probes = new Probes();
    probes.guard('a', isAda);
    probes.view(readThroughB);
    expect(probes.view(orCaught(readThroughB), 'bob').read()).toBe('caught');
    expect(probes.view(readThroughB, 'bob').read()).toBe('PermissionDenied');
  });

  it('is checked below an unchanged step of a doubtful result', () => {
    const probes = new Probes();
    const query: Script = () => [at('c', isNegative), at('b', readA)];
    probes.guard('a', isAda);
    probes.view(query);
    probes.set('c', 1);
    expect(probes.view(query, 'bob').read()).toBe('PermissionDenied');
  });

  it('is checked although a rule has made the same call without checks', () => {
    const probes = new Probes();
    const part = orCaught(readA);
    const query: Script = () => at('b', part);
    probes.guard('a', isAda);
    probes.guard('root', (self) => query(self) !== 1);
    const viewer = probes.view(query, 'bob');
    expect(viewer.read()).toBe('caught');
    // Now the part runs again without its rule, and must still skip the check.
    probes.set('a', 1);
    expect(viewer.read()).toBe('PermissionDenied');
  });

  it('to one key or method admits to no other', () => {
    const probes = new Probes();
    probes.guard('a', isAda);
    probes.view(readValue, 'bob');
    expect(probes.view(readValue, 'bob', 'a').read()).toBe('PermissionDenied');
    expect(view(probes.replica, 'bob', 'probes.hidden', ['root']).read()).toBe('PermissionDenied');
  });

  it('to one prefix of an index admits to no other', () => {
    const log = new SharedLog([createReplica({ cards: entities(Card) })]);
    log.call('cards.change', 't0/0', 'member', MEMBERS.indexOf('ada'));
    expect(viewPage(log, 't1')).toMatchObject({ items: [] });
    expect(viewPage(log, 't0')).toBe('PermissionDenied');
  });

  it('to an index by its active rule does not replace that of the newest release', () => {
    const leader = createReplica({ cards: entities(Card) });
    const log = new SharedLog([createReplica({ cards: entities(ClosedCard) })], undefined, leader);
    expect(viewPage(log, 't0')).toBe('PermissionDenied');
  });

  it('that has ended leaves no viewer and no input', () => {
    const probes = new Probes();
    const viewer = probes.view(readA, 'bob');
    probes.guard('root', isAda);
    expect(viewer.read()).toBe('PermissionDenied');
    expect(probes.replica.live.listMethods()).toEqual([]);
    // Without any viewer, the replica would not look for inputs.
    view(probes.replica, 'ada', 'others.run', ['a', register(readValue)]);
    expect(probes.replica.live.find(machineId('probes'))).toBeUndefined();
  });
});

describe('a limit', () => {
  it('that a part has caught does not reach a caller with more room', () => {
    const probes = new Probes({ maxRead: 2 });
    const part = orCaught(readA);
    const small: Script = () => at('b', part);
    expect(probes.view((self) => [at('c', readValue), small(self)]).read()).toEqual([0, 'caught']);
    expect(probes.view(small).read()).toBe(0);
  });

  it('of depth includes the calls of a remembered rule', () => {
    const probes = new Probes({ maxDepth: 5 });
    const readC: Script = () => at('c', readValue);
    const descend: Script = (self, levels) =>
      levels === 0 ? readC(self) : at('d', descend, Number(levels) - 1);
    probes.guard('c', () => at('e', readThroughB) === 0);
    expect(probes.view(readC).read()).toBe(0);
    expect(probes.view((self) => descend(self, 3)).read()).toBe('PermissionDenied');
  });

  it('makes a result personal, because its checks are not listed', () => {
    const probes = new Probes({ maxDepth: 2 });
    probes.guard('a', isAda);
    const results = ['ada', 'bob'].map((user) => probes.view(readThroughB, user).read());
    expect(results).toEqual([0, 'PermissionDenied']);
  });

  it('refuses no user whose rule has grown up to it', () => {
    const probes = new Probes({ maxRead: 2 });
    // The entity of the rule would count as a third one when this part runs without the rule.
    const part = orCaught((self) => self.value === 0 || [at('a', readValue), at('b', readValue)]);
    probes.guard('root', () => at('root', part) !== 'caught');
    const viewer = probes.view(readValue);
    probes.set('root', 1);
    expect(viewer.read()).toBe(1);
  });

  it('applies to a rule that refuses', () => {
    const probes = new Probes({ maxRead: 3 });
    const readFour = orCaught((self) => [readThroughB(self), at('c', readValue), at('e', readValue)]);
    probes.guard('d', (self) => readThroughB(self) === 0);
    probes.view(() => 0, 'ada', 'd');
    probes.guard('root', (self) => readFour(self) === 'caught');
    expect(probes.view(readValue).read()).toBe(0);
  });
});

describe('a nested query', () => {
  it.each([
    ['with large arguments', 20, 17_000],
    ['among very many', 10_100, 0],
  ])('%s is followed, but not remembered', { tags: 'slow' }, (_, length, padding) => {
    const probes = new Probes();
    const read = (text: string) => ref.asSystem(Probe, 'probes', 'a').run(register(readValue), text);
    const watch = vi.spyOn(probes.replica, 'watch');
    const viewer = probes.view(
      () => Array.from({ length }, (_item, id) => read(`${id}`.padStart(padding)))[0],
    );
    expect(watch.mock.results[0]!.value.trackingBytes).toBeLessThan(10_000);
    probes.set('a', 1);
    expect(viewer.read()).toBe(1);
  });

  it('that reads the clock makes its callers run again', () => {
    const probes = new Probes();
    const part: Script = (self) => at('b', isNegative) || readClock(self);
    const viewer = probes.view(() => at('a', part));
    // The part is verified once, without a run.
    probes.set('b', 1);
    viewer.read();
    probes.passTime(5_000);
    expect(viewer.read()).toBe(5_000);
  });

  it.each([
    ['numbers', () => getSources().random()],
    ['bytes', () => getSources().fillSecret!(new Uint8Array(1))],
  ])('that draws random %s runs for each call of each viewer', (_, draw) => {
    const probes = new Probes();
    const part = vi.fn<Script>(draw);
    const query: Script = () => [at('a', part), at('a', part)];
    for (const user of ['ada', 'bob']) probes.view(query, user);
    expect(part).toHaveBeenCalledTimes(4);
  });

  it('receives and returns odd values unchanged', () => {
    const values = [
      0,
      -0,
      NaN,
      undefined,
      null,
      1n,
      '\uD800',
      '\uD801',
      new Date(1),
      new Map([[1, [2]]]),
      Uint8Array.of(1),
      JSON.parse('{"__proto__":[1]}'),
    ];
    const viewer = new Probes().view(() => values.map((value) => at('a', echo, value)));
    expect(viewer.read()).toEqual(values);
  });

  it('returns a copy of each Set', () => {
    const probes = new Probes();
    const create: Script = () => new Set();
    const viewer = probes.view(() => [1, 2].map((item) => (at('a', create) as Set<number>).add(item).size));
    expect(viewer.read()).toEqual([1, 1]);
  });
});

describe('a query that exceeds a limit', () => {
  const overflow = (): number => 1 + overflow();
  const FAULT = 'ResourceExhausted';

  it('runs once for all its viewers, and again after growing pauses', () => {
    const probes = new Probes();
    const query = vi.fn<Script>(() => (at('a', readValue) === 1 ? overflow() : 'fine'));
    const viewers = ['ada', 'bob'].map((user) => probes.view(query, user));
    const readAfter = (seconds: number): unknown[] => {
      for (let left = seconds; left > 0; left--) probes.replica.live.tick();
      return [...viewers.map(({ read }) => read()), query.mock.calls.length];
    };
    probes.set('a', 1);
    expect(readAfter(0)).toEqual([FAULT, FAULT, 2]);
    expect(readAfter(2)).toEqual([FAULT, FAULT, 3]);
    probes.set('a', 2);
    expect(readAfter(3)).toEqual([FAULT, FAULT, 3]);
    expect(readAfter(1)).toEqual(['fine', 'fine', 4]);
  });

  const readAsAda: Script = (self) => self['context'].principal.id !== 'ada' || overflow();

  it.each<[string, Script, Script, unknown]>([
    ['has read its caller', () => at('a', readAsAda), () => true, true],
    ['does so in a rule', readA, (_self, user) => user !== 'ada' || overflow(), 0],
    ['has passed a rule that refuses the others', () => at('a', overflow), isAda, 'PermissionDenied'],
  ])('only fails for one viewer if it %s', (_, query, rule, ofOthers) => {
    const probes = new Probes();
    probes.guard('a', rule);
    expect(['ada', 'bob'].map((user) => probes.view(query, user).read())).toEqual([FAULT, ofOthers]);
  });
});
