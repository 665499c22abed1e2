import { table } from 'decoraft';
import { defineOperations } from 'decoraft/generated/server';
import { mergePages, type PartPage, UNIQUE_PART } from 'decoraft/internal/protocol';
import { decodeValue } from 'decoraft/internal/rpc';
import { describe, expect, it } from 'vitest';
import { EntityLog } from '../entities/entity-log.js';
import { defineMigration, defineRelease } from '../../support/releases.js';
import { Inverted, PLAIN, Ranked, Score } from './scores.js';

const ALL = { limit: 1_000 };

/** Its twin is restored from a snapshot before each entry. */
class ScoreLog extends EntityLog {
  constructor(newest: typeof Score, first: typeof Score, count: number) {
    super(newest);
    const { twin } = this;
    this.twin = undefined;
    this.deploy(first);
    for (let at = 1; at <= count; at++) this.call('add', `s${at}`, at);
    (this.twin = twin!).restore(this.replica.snapshot());
  }

  step(): void {
    this.timeMs = Math.max(this.timeMs, this.replica.nextDueMs);
    this.append({ kind: 'advance-time' });
  }

  sweep(): void {
    while (this.replica.nextDueMs < Infinity) this.step();
  }

  /** Returns the keys of the index, or the message of the error. */
  list(allowIncomplete?: true): unknown {
    const part = this.query('ranking', ALL) as PartPage | string;
    if (typeof part === 'string') return part;
    const { isIncomplete, items } = mergePages([part], { ...ALL, allowIncomplete }, decodeValue);
    return [...items.map(({ key }) => key), ...(isIncomplete ? ['incomplete'] : [])];
  }
}

describe('an index', () => {
  it('lists the duplicates from before it became unique, until they are resolved', () => {
    class Unique extends Ranked {}
    defineRelease(Unique, Ranked, { [`${UNIQUE_PART}ranking`]: '' });
    const log = new ScoreLog(Unique, Score, 3);
    log.deploy(Ranked);
    log.call('add', 'twin', 2);
    log.deploy(Unique);
    log.sweep();
    expect(log.replica.indexes.describeProblems()).toEqual([
      expect.stringMatching(/share keys: \(.*s2.*twin.*\)/),
    ]);
    expect(log.call('add', 'third', 2)).toContain('already taken');
    expect(log.call('add', 'twin', 0)).toBeUndefined();
    log.call('add', 'twin', 10);
    expect(log.replica.indexes.describeProblems()).toEqual([]);
  });

  it('responds only when it is built, also after a second release in between', () => {
    const log = new ScoreLog(Inverted, Score, 125);
    log.deploy(Ranked);
    log.step();
    expect(log.list()).toContain('is being built (80 %)');
    expect(log.replica.indexes.describeProblems()).toEqual([expect.stringContaining('25 entities are left')]);
    log.deploy(Inverted);
    log.step();
    log.call('add', 's1', 125);
    log.call('add', 'a', 1);
    expect(log.list()).toContain('is being built');
    log.step();
    expect(log.list()).toEqual(Array.from({ length: 126 }, (_, at) => at - 126));
  });

  it('stays in service through another release, and frees its rows when it is removed', () => {
    class Unrelated extends Ranked {}
    class Removed extends Score {}
    defineRelease(Unrelated, Ranked);
    defineRelease(defineOperations(Removed, PLAIN), Unrelated);
    const log = new ScoreLog(Removed, Score, 3);
    const { bytes } = log.replica.rows;
    log.deploy(Ranked);
    log.sweep();
    log.deploy(Unrelated);
    expect([log.list(), log.replica.nextDueMs]).toEqual([[1, 2, 3], Infinity]);
    log.deploy(Removed);
    log.sweep();
    expect(log.replica.rows.bytes).toBe(bytes);
  });

  it('says that it lacks entities whose code throws, until they are repaired', () => {
    let isRepaired = false;
    class Picky extends Ranked {
      override migrate(): object {
        if (this.key === 's1' && !isRepaired) throw new Error('cannot wake');
        return {};
      }

      override ranking() {
        if (this.total() === 2) throw new Error('no rank');
        return super.ranking();
      }
    }
    class Repaired extends Picky {}
    defineMigration(Picky, Score);
    defineRelease(Repaired, Picky);
    const log = new ScoreLog(Repaired, Score, 3);
    log.deploy(Picky);
    log.sweep();
    expect(() => log.list()).toThrow('lacks entities');
    expect(log.list(true)).toEqual([3, 'incomplete']);
    expect(log.replica.indexes.describeProblems()).toEqual([expect.stringContaining('lacks "s1", "s2";')]);
    expect(log.call('add', 's3', -1)).toContain('no rank');
    log.call('add', 's2', 2);
    isRepaired = true;
    log.deploy(Repaired);
    log.sweep();
    expect([log.list(), log.query('total', 's3')]).toEqual([[1, 3, 4], 3]);
  });

  it('is built over a long stored string', () => {
    class Titled extends Ranked {
      override ranking() {
        return { key: 'title '.repeat(100 * this.total()) as never };
      }
    }
    defineRelease(Titled, Score);
    const log = new ScoreLog(Titled, Score, 2);
    log.deploy(Titled);
    log.sweep();
    log.call('add', 's1', 5);
    expect(log.query('total', 's1')).toBe(6);
    expect(log.list()).toHaveLength(2);
  });

  it.each(['before', 'after'])(
    'refuses no command of an entity that it has never covered, %s its build',
    (when) => {
      class Wordy extends Ranked {
        override ranking() {
          return { key: this.total(), value: 'x'.repeat(this.total() > 1 ? 2_000 : 1) };
        }
      }
      defineRelease(Wordy, Score);
      const log = new ScoreLog(Wordy, Score, 150);
      log.deploy(Wordy);
      if (when === 'after') log.sweep();
      log.call('add', 's99', 1);
      expect(log.query('total', 's99')).toBe(100);
      expect(log.call('add', 'new', 2)).toContain('the limit is 1000');
      log.sweep();
      expect(log.list(true)).toEqual([1, 'incomplete']);
      log.call('add', 's99', -100);
      expect(log.list(true)).toEqual([0, 1, 'incomplete']);
      expect(log.call('add', 's99', 2)).toContain('the limit is 1000');
    },
  );

  it('refuses a command that spoils a valid entity, also before its build has reached that entity', () => {
    class Wordy extends Ranked {
      override ranking() {
        return { key: this.total(), value: 'x'.repeat(this.total() > 1_000 ? 2_000 : 1) };
      }
    }
    defineRelease(Wordy, Score);
    const log = new ScoreLog(Wordy, Score, 150);
    log.deploy(Wordy);
    expect(log.call('add', 's99', 5_000)).toContain('the limit is 1000');
    log.sweep();
    expect(log.list()).toHaveLength(150);
  });

  it('cannot change the state, or use the context', () => {
    class Meddling extends Ranked {
      override ranking() {
        const key = structuredClone(this.points).at(-1)!;
        if (key === 2) this.points.push(100);
        if (key === 3) this.schedule(0, 'clear');
        if (key === 4) this.points = [];
        return { key };
      }
    }
    defineRelease(Meddling);
    const log = new ScoreLog(Meddling, Meddling, 1);
    for (const points of [2, 4])
      expect(log.call('add', 's1', points)).toContain('only a command may change this.points');
    expect(log.call('add', 's1', 3)).toContain('while a command runs');
    expect([log.list(), log.query('total', 's1')]).toEqual([[1], 1]);
  });

  it('follows messages, and reads all fields except tables', () => {
    class Mixed extends Ranked {
      private seen = new Set([{ at: new Date(7) }]);
      private history = table<number, number>();

      override add(points: number): void {
        super.add(points);
        this.history.set(points, points);
        if (this.key === 's1') this.send(Score, 'things', 'other').add(points);
      }

      override ranking() {
        return { key: this.total() > 1 ? this.history.get(1)! : this.#rank(), value: this.seen };
      }

      #rank(): number {
        return this.key.length + [...this.seen][0]!.at.getTime();
      }
    }
    defineRelease(Mixed);
    const log = new ScoreLog(Mixed, Mixed, 1);
    expect(log.call('add', 's1', 2)).toMatch(/ranking has failed: .*table/);
    expect(log.list()).toEqual([9, 12]);
  });
});

describe('a migration', () => {
  it.each([
    ['slowly if nothing waits for it', Score, 30],
    ['fast if an index does', Ranked, 0],
  ])('sweeps %s', (_, base: typeof Score, left) => {
    class Doubled extends base {
      override migrate({ points }: { points: number[] }): object {
        return { points: [...points, ...points] };
      }
    }
    defineMigration(Doubled, base);
    const log = new ScoreLog(Doubled, base, 50);
    log.deploy(Doubled);
    log.step();
    expect([log.status.outdated, log.query('total', 's9')]).toEqual([left, 18]);
    if (base === Ranked) expect(log.list()).toContain(100);
  });
});
