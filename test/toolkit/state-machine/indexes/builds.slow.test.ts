import { table } from 'decoraft';
import { defineOperations } from 'decoraft/generated/server';
import {
  describeStaged,
  type Fingerprint,
  mergePages,
  type PartPage,
  type RollbackRequest,
} from 'decoraft/internal/protocol';
import { decodeValue } from 'decoraft/internal/rpc';
import { describe, expect, it } from 'vitest';
import { EntityLog } from '../entities/entity-log.js';
import { defineMigration, defineRelease, toRollback } from '../../../support/releases.js';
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
  list(): unknown {
    const part = this.query('ranking', ALL) as PartPage | string;
    return typeof part === 'string' ? part : mergePages([part], ALL, decodeValue).items.map(({ key }) => key);
  }

  get application() {
    return this.replica.upgrades.listReleases()[0]!;
  }

  get problems(): readonly string[] | undefined {
    return this.application.staged?.indexes.flatMap(({ problems }) => problems);
  }

  rollBack(request: RollbackRequest = {}): void {
    this.append(toRollback(this.replica, request));
  }
}

const countUp = (first: number, length: number) => Array.from({ length }, (_, at) => first + at);

describe('a release with a new index', () => {
  class Unique extends Ranked {}
  defineRelease(Unique, Ranked, { declarations: { indexes: { ranking: { isUnique: true } } } });

  it('switches at once if there is little data', () => {
    const log = new ScoreLog(Ranked, Score, 3);
    log.deploy(Ranked);
    expect([log.list(), log.replica.nextDueMs]).toEqual([[1, 2, 3], Infinity]);
  });

  it('lets the old index serve during the build, and follows the writes', () => {
    const log = new ScoreLog(Inverted, Ranked, 125);
    log.deploy(Inverted);
    expect(log.application.staged?.indexes).toEqual([{ name: 'things.ranking', pending: 25, problems: [] }]);
    log.call('add', 's1', 125);
    log.call('add', 'a', 1);
    expect(log.list()).toEqual(countUp(1, 126));
    log.step();
    expect(log.list()).toEqual(countUp(-126, 126));
  });

  it('is replaced by a newer one', () => {
    const log = new ScoreLog(Inverted, Score, 125);
    log.deploy(Ranked);
    log.deploy(Inverted);
    expect(log.application).toMatchObject({ release: 1, staged: { release: 3 } });
    log.step();
    expect(log.list()).toEqual(countUp(-125, 125));
  });

  it('lists its duplicates, also those of later commands, and switches when they are resolved', () => {
    const log = new ScoreLog(Unique, Ranked, 3);
    log.call('add', 'twin', 2);
    log.deploy(Unique);
    log.call('add', 'late', 3);
    log.sweep();
    expect(log.problems).toEqual(['"s2", "twin" have the same key', '"late", "s3" have the same key']);
    log.call('add', 'twin', 10);
    log.sweep();
    expect(log.list()).toEqual([1, 2, 3, 3, 12]);
    log.call('clear', 'late');
    log.sweep();
    expect(log.call('add', 'third', 2)).toContain('already taken');
  });

  it.each([
    ['keys', (at: number) => at, 21, 'There are more than these 20.'],
    ['holders of one key', () => 1, 20, '" and more have the same key'],
  ])('says if its duplicates have more than 20 %s', (_what, getScore, count, notice) => {
    const log = new ScoreLog(Unique, Ranked, 21);
    for (let at = 1; at <= count; at++) log.call('add', `twin${at}`, getScore(at));
    log.deploy(Unique);
    log.sweep();
    expect(describeStaged(log.application).join()).toContain(notice);
    log.call('clear', 'twin1');
    log.sweep();
    expect(describeStaged(log.application).join()).not.toContain('more');
  });

  it('waits for entities whose new code throws, and refuses none of their commands', () => {
    class Picky extends Ranked {
      override migrate(): object {
        if (this.key === 's1') throw new Error('cannot wake');
        return {};
      }

      override ranking() {
        if (this.total() === 2) throw new Error('no rank');
        return super.ranking();
      }
    }
    class Repaired extends Picky {
      override migrate(): object {
        return {};
      }
    }
    defineMigration(Picky, Score);
    defineRelease(Repaired, Picky);
    const log = new ScoreLog(Repaired, Score, 3);
    log.deploy(Picky);
    expect([log.call('add', 's2', 2), log.call('add', 's3', -1)]).toEqual([undefined, undefined]);
    log.sweep();
    expect(log.problems).toEqual(['the new code throws for "s1"', 'the new code throws for "s3"']);
    log.call('add', 's3', 1);
    log.deploy(Repaired);
    expect(log.list()).toEqual([1, 3, 4]);
  });

  it('fails after one fault of its code, and frees its entries', () => {
    class Endless extends Ranked {
      override ranking(): { key: number } {
        return { key: this.key === 's99' ? this.ranking().key : 0 };
      }
    }
    defineRelease(Endless, Score);
    const log = new ScoreLog(Endless, Score, 101);
    log.deploy(Endless);
    log.sweep();
    expect(log.application).toMatchObject({ release: 1, staged: undefined, failure: { release: 2 } });
    expect(log.replica.rows.bytes).toBe(new ScoreLog(Score, Score, 101).replica.rows.bytes);
  });

  it('waits for the end of a hold', () => {
    const log = new ScoreLog(Ranked, Score, 101);
    log.deploy(Ranked);
    log.append({ kind: 'hold-upgrades', isHeld: true });
    log.sweep();
    expect(log.application.release).toBe(1);
    log.append({ kind: 'hold-upgrades', isHeld: false });
    log.sweep();
    expect(log.application.release).toBe(2);
  });

  it('is cancelled by a rollback, even with a migration, until that is undone', () => {
    class Migrated extends Inverted {}
    defineMigration(Migrated, Ranked);
    const log = new ScoreLog(Migrated, Score, 0);
    log.deploy(Ranked);
    for (const points of countUp(1, 101)) log.call('add', `s${points}`, points);
    log.deploy(Migrated);
    log.rollBack();
    log.rollBack();
    log.deploy(Migrated);
    log.sweep();
    expect(log.application).toMatchObject({ release: 2, rolledBackFrom: 3, staged: undefined });
    log.rollBack({ to: 'newest' });
    log.sweep();
    expect(log.list()).toEqual(countUp(-101, 101));
  });

  it.each(['deployment', 'undo'])('revives no withdrawn release when its %s is cancelled', (cause) => {
    const log = new ScoreLog(Inverted, Score, 101);
    for (const type of cause === 'undo' ? [Ranked, Inverted] : [Ranked]) {
      log.deploy(type);
      log.sweep();
    }
    log.rollBack({ to: 1 });
    if (cause === 'undo') log.rollBack({ to: 'newest' });
    else log.deploy(Inverted);
    log.rollBack();
    log.deploy(Ranked);
    expect(log.application).toMatchObject({ release: 1, rolledBackFrom: 3, staged: undefined });
  });

  it('serves until a rollback has built the old index again', () => {
    const log = new ScoreLog(Inverted, Ranked, 101);
    log.deploy(Inverted);
    log.sweep();
    log.rollBack();
    log.deploy(Inverted);
    expect(log.list()).toEqual(countUp(-101, 101));
    log.step();
    expect(log.list()).toEqual(countUp(1, 101));
  });
});

describe('an index', () => {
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
  function migrate(parts?: Fingerprint): ScoreLog {
    class Doubled extends Ranked {
      override migrate({ points }: { points: number[] }): object {
        return { points: [...points, ...points] };
      }
    }
    defineMigration(Doubled, Ranked, {}, parts && { parts });
    const log = new ScoreLog(Doubled, Ranked, 50);
    log.deploy(Doubled);
    return log;
  }
  const doubled = countUp(1, 50).map((points) => 2 * points);

  it('shows in a rebuilt index at once, and is stored slowly', () => {
    const log = migrate();
    log.step();
    expect([log.status.outdated, log.query('total', 's9'), log.list()]).toEqual([30, 18, doubled]);
  });

  it('updates the entries of any other index as a command would', () => {
    const log = migrate({ 'index ranking': '1 Ranked' });
    expect(log.list()).toHaveLength(50);
    log.sweep();
    expect(log.list()).toEqual(doubled);
  });
});
