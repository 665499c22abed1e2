import { hasCode } from 'decoraft/internal/base';
import { choose } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { call, check, type Feature, follow, sum } from '../feature.js';
import type { DrawerView } from '../machines/drawer.machine.js';
import { Drawer } from '../machines/generated/operations.js';

const TENANTS = ['t0', 't1', 't2', 't3', 't4'];
const LABELS = ['a', 'b', 'c', 'd', 'e', 'f'];

/** Transactions, joins and unique keys within tenants, which splits move between groups. */
export const partitions: Feature = {
  name: 'partitions',
  needs: ['entities'],
  create({ count, fail, note }) {
    const audited = new Map<string, readonly DrawerView[]>();
    let lastId = 0;
    return {
      machines: { drawers: () => entities(Drawer) },
      use({ client, random }) {
        /** The number of rows that each transfer with a known outcome must have. */
        const rowCounts = new Map<number, number>();
        const watched = choose(random, TENANTS);
        const live = call(client, 'drawers', `${watched}/0`).watch<DrawerView[]>('readAll');
        follow(live, fail, ({ value = [] }) => {
          try {
            checkTenant(watched, value);
          } catch (thrown) {
            fail(thrown);
          }
        });
        return {
          async round() {
            const id = ++lastId;
            const tenant = choose(random, TENANTS);
            const payer = call(client, 'drawers', `${tenant}/${id % 4}`);
            try {
              await payer.run('pay', id, `${tenant}/${(id + 1) % 4}`, choose(random, LABELS));
              rowCounts.set(id, 2);
              note();
            } catch (thrown) {
              if (!hasCode(thrown, 'AlreadyExists')) throw thrown;
              rowCounts.set(id, 0);
              count('taken', String(id));
            }
          },
          verify() {
            const lines = [...audited.values()].flat().flatMap((drawer) => drawer.lines);
            for (const [id, expected] of rowCounts) {
              const found = lines.filter(([line]) => line === id).length;
              check(
                found === expected,
                'transactions-are-whole',
                `transfer ${id} has ${found} rows, not ${expected}`,
              );
            }
            const shown = JSON.stringify(live.current);
            check(
              shown === JSON.stringify(audited.get(watched)),
              'live-queries-converge',
              `${watched} shows ${shown}`,
            );
          },
        };
      },
      async audit(client) {
        for (const tenant of TENANTS) {
          const drawers = await call(client, 'drawers', `${tenant}/1`).read<DrawerView[]>('readAll');
          checkTenant(tenant, drawers);
          audited.set(tenant, drawers);
        }
      },
    };
  },
};

function checkTenant(tenant: string, drawers: readonly DrawerView[]): void {
  const finding = `${tenant} has ${JSON.stringify(drawers)}`;
  const hasAllRows = drawers.every(({ cents, lines }) => cents === sum(lines.map(([, amount]) => amount)));
  check(hasAllRows, 'partitions-stay-together', finding);
  check(sum(drawers.map(({ cents }) => cents)) === 0, 'totals-never-move', finding);
  check(new Set(drawers.map(({ label }) => label)).size === drawers.length, 'keys-are-unique', finding);
}
