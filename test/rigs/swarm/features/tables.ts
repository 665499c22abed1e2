import { cmd, qry, StateMachine, table } from 'decoraft';
import { hasCode } from 'decoraft/internal/base';
import { defineOperations } from 'decoraft/internal/state-machine';
import { choose } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { call, check, type Feature } from '../feature.js';

/** The empty key is the single machine. */
const KEYS = ['', 'a', 'a/b', 'c', 'd', '😀'];
const WAYS = ['add', 'add', 'add', 'add', 'add', 'take', 'take', 'later', 'throw', 'clear', 'destroy'];
const FULL = 30;

/** Keeps the same numbers in a field and in a table. */
class Diary extends StateMachine {
  private numbers: number[] = [];
  private rows = table<number, number, 'falling'>({ indexes: { falling: (number) => -number } });

  /** Returns the difference from before the change, which the change could hide. */
  @cmd change(way: string): string {
    const difference = this.compare();
    const next = (this.numbers.at(-1) ?? 0) + 1;
    this.rows.set(next, next);
    this.numbers.push(next);
    if (way === 'throw') throw new Error('rolled back');
    if (way === 'take' || this.numbers.length > FULL) this.rows.delete(this.numbers.shift()!);
    if (way === 'later') this.schedule(50, 'change', 'add');
    if (way === 'destroy' && this.key) this.destroy();
    if (way === 'clear') {
      this.rows.clear();
      this.numbers = [];
    }
    return difference;
  }

  /** Returns nothing if the field, the rows and the index agree. */
  @qry compare(): string {
    const { numbers, rows } = this;
    const lists = [rows.range({ limit: 99 }), rows.index('falling').range({ reverse: true, limit: 99 })];
    const texts = lists.map((list) => list.map(({ value }) => value).join());
    const isEqual = rows.size === numbers.length && texts.every((text) => text === numbers.join());
    return isEqual ? '' : `${numbers.join()} are stored as ${rows.size} rows: ${texts.join(' and ')}`;
  }
}

defineOperations(Diary, '\nmachine Diary\ncmd change(way: string): string\nqry compare(): string\n');

const open = (client: Parameters<typeof call>[0], key: string) =>
  call(client, key ? 'diaries' : 'diary', key || undefined);
const assertEqual = (difference: string): void => check(difference === '', 'rows-follow-fields', difference);

/** The rows of a table change, move and are restored together with the other fields. */
export const tables: Feature = {
  name: 'tables',
  needs: ['entities'],
  create: ({ note }) => ({
    machines: { diary: () => new Diary(), diaries: () => entities(Diary) },
    use: ({ client, random }) => ({
      async round() {
        const way = choose(random, WAYS);
        try {
          assertEqual(await open(client, choose(random, KEYS)).run('change', way));
          note();
        } catch (thrown) {
          if (way !== 'throw' || !hasCode(thrown, 'CommandRejected')) throw thrown;
        }
      },
    }),
    async audit(client) {
      for (const key of KEYS) assertEqual(await open(client, key).read('compare'));
    },
  }),
};
