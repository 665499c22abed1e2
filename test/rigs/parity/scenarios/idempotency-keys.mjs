import { IdempotencyKeys } from '@decoraft/collections/client';
import { Gate, sleep } from '../observe.mjs';

export const pages = ['docs/jobs/api.md'];

const CONFLICTS = { REQUEST_IN_PROGRESS: 'pending', IDEMPOTENCY_FINGERPRINT_MISSMATCH: 'mismatch' };

/** `open` returns `run(work, fingerprint)` of another process, which returns a result or names an error. */
export const setUp = {
  async theirs(world) {
    const { Idempotency } = await import('@node-idempotency/core');
    const storage = await world.connectIdempotencyStorage();
    const open = ({ ttlMs = 60_000, waitMs = 0 } = {}) => {
      const keys = new Idempotency(storage, {
        cacheTTLMS: ttlMs,
        inProgressStrategy: { wait: waitMs > 0, maxWaitMs: waitMs },
      });
      const run = async (work, fingerprint) => {
        const request = {
          method: 'POST',
          path: '/',
          headers: { 'idempotency-key': 'a' },
          body: { fingerprint },
        };
        const stored = await keys.onRequest(request);
        const response =
          stored ??
          (await Promise.resolve()
            .then(work)
            .then(
              (body) => ({ body }),
              ({ message }) => ({ error: message }),
            ));
        if (!stored) await keys.onResponse(request, response);
        return response.body ?? response.error;
      };
      return (work, fingerprint) => run(work, fingerprint).catch(({ code }) => CONFLICTS[code] ?? code);
    };
    return { open };
  },
  ours(world) {
    const open = async (options, cluster) => {
      const keys = new IdempotencyKeys(cluster ?? (await world.connect()), 'results', options);
      return (work, fingerprint) =>
        keys.run('a', work, { fingerprint }).catch(({ message, reason }) => reason ?? message);
    };
    return { open };
  },
};

const onBothSides = (run) => ({ theirs: run, ours: run });

export const scenarios = [
  {
    rows: ['replay, fingerprint, time to live | the same'],
    ...onBothSides(async ({ open }) => {
      const run = await open({ ttlMs: 2_000 });
      const early = [await run(() => 1, 'tea'), await run(() => 2, 'tea'), await run(() => 3, 'coffee')];
      return [...early, await sleep(2_500).then(() => run(() => 4, 'tea'))];
    }),
    both: [1, 1, 'mismatch', 4],
  },
  {
    rows: ['a duplicate fails or waits | the same'],
    ...onBothSides(async ({ open }) => {
      const [gate, run, runOrWait] = [new Gate(), await open(), await open({ waitMs: 10_000 })];
      const first = run(gate.pass);
      const refused = await gate.reached().then(() => run(() => 2));
      const [waited] = await Promise.all([runOrWait(() => 3), sleep(300, 1).then(gate.open)]);
      return [await first, refused, waited];
    }),
    both: [1, 'pending', 1],
  },
  {
    rows: ['a dead process blocks its key until it expires | the key is free after leaseMs'],
    async theirs({ open }) {
      const [dying, run] = [new Gate(), open({ ttlMs: 4_000 })];
      void run(dying.pass);
      await dying.reached();
      return [await sleep(2_000).then(() => run(() => 2)), await sleep(2_500).then(() => run(() => 3))];
    },
    async ours({ open, world }) {
      const [dying, { cluster, cut }, run] = [new Gate(), await world.connectThroughProxy(), await open()];
      world.defer(dying.open);
      void (await open({ leaseMs: 1_000 }, cluster))(dying.pass);
      await dying.reached().then(cut);
      return [await sleep(2_000).then(() => run(() => 2)), await run(() => 3)];
    },
    differ: [
      ['pending', 3],
      [2, 2],
    ],
  },
  {
    rows: ['stores errors | stores only results and HTTP responses', 'no fencing token | token'],
    ...onBothSides(async ({ open }) => {
      const [run, tokens] = [await open(), []];
      const results = [
        await run((flight) => (tokens.push(flight?.token), Promise.reject(new Error('declined')))),
        await run((flight) => (tokens.push(flight?.token), 'charged')),
      ];
      return { results, tokenGrows: tokens[1] > tokens[0] };
    }),
    differ: [
      { results: ['declined', 'declined'], tokenGrows: false },
      { results: ['declined', 'charged'], tokenGrows: true },
    ],
  },
];
