import { choose, integerBetween, type SimulatedNode } from 'decoraft/internal/testing';
import { check, type Feature } from '../feature.js';
import { KEYS } from '../wallets/wallet.machine.js';

/** The simulator reads tokens as JSON. A world without authentication ignores them. */
const TOKEN = JSON.stringify({ id: 'http', roles: ['decoraft:admin'] });

/** Sends each command over HTTP several times, to any nodes. It runs once, and has one reply. */
export const idempotencyKeys: Feature = {
  name: 'idempotency-keys',
  needs: ['entities'],
  create({ books, note, random }) {
    const replies = new Map<number, unknown>();
    let count = 0;
    function assertOnce(): void {
      const ran = KEYS.flatMap((key) => books.statements.get(key)?.received['http'] ?? []);
      for (const number of [...ran, ...replies.keys()]) {
        const times = ran.filter((other) => other === number).length;
        check(times === 1, 'keys-run-once', `the command with the key ${number} ran ${times} times`);
      }
    }
    return {
      checks: [() => ({ ended: assertOnce })],
      operate({ cluster, operator }) {
        const number = random() < 0.4 ? ++count : integerBetween(random, 0, count + 1);
        const node = choose(random, cluster.nodes);
        operator.request(node, 'http', async () => {
          const { body, status } = await post(node, number);
          const finding = `the key ${number} has the response ${status} ${body as string}`;
          const isRefusal = status === 429 || status > 501 || /DiskFailed|Corrupted/.test(finding);
          check(status === 200 || isRefusal, 'keys-run-once', finding);
          if (status !== 200) return;
          const first = replies.get(number) ?? body;
          check(body === first, 'keys-run-once', `${finding}, after ${first as string}`);
          replies.set(number, body);
          note();
        });
      },
    };
  },
};

function post({ api }: SimulatedNode, number: number) {
  return api!({
    method: 'POST',
    path: `/api/wallets/${KEYS[number % KEYS.length]}/add`,
    query: '',
    headers: {
      host: 'localhost',
      'content-type': 'application/json',
      'idempotency-key': String(number),
      authorization: `Bearer ${TOKEN}`,
    },
    remoteAddress: '127.0.0.1',
    isEncrypted: true,
    certificate: undefined,
    ended: new AbortController().signal,
    readBody: async () => Buffer.from(JSON.stringify({ source: 'http', number, amount: 0, route: [] })),
  });
}
