import { entities } from 'decoraft/server';
import { simulate } from 'decoraft/testing';
import { expect, it } from 'vitest';
import { Gateway, Hall, Purchase } from './generated/operations.js';
import { PurchaseClient } from './generated/purchase.client.js';

it('simulate runs workflows with their services', { tags: 'slow' }, async () => {
  const totals = new Set<number>();
  await simulate({
    machines: { halls: () => entities(Hall), purchases: () => entities(Purchase) },
    services: { gateway: () => new Gateway() },
    async workload({ client, name, round }) {
      const id = `${name}/${round}`;
      totals.add(await PurchaseClient.entities(client, 'purchases').get(id).run('main', id, 'flaky'));
    },
    faults: { kill: 1 },
    durationMs: 3_000,
  });
  expect([...totals]).toEqual([40]);
});
