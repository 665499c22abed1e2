import { hasCode } from 'decoraft/internal/base';
import { choose } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { call, check, type Feature } from '../feature.js';
import { Diary } from '../machines/generated/operations.js';

/** The empty key is the single machine. */
const KEYS = ['', 'a', 'a/b', 'c', 'd', '😀'];
const WAYS = ['add', 'add', 'add', 'add', 'add', 'take', 'take', 'later', 'throw', 'clear', 'destroy'];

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
