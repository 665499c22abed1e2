import { randomUUID } from 'node:crypto';
import { fileURLToPath } from 'node:url';
import { Cron } from '@decoraft/collections/client';
import { createRecorder, findMethods, Gate, outcome, sleep, until } from '../observe.mjs';

export const pages = ['docs/jobs/cron.md'];

/** `start` returns the scheduler of another process: a copy of the module, or a connection. */
export const setUp = {
  async theirs(world) {
    const start = async () => {
      const { default: cron } = await import(`${import.meta.resolve('node-cron')}?${randomUUID()}`);
      cron.setLogger({ debug() {}, info() {}, warn() {}, error() {} });
      world.defer(() => cron.shutdown(0));
      return cron;
    };
    const coordinate = async () => {
      const redis = await world.connectRedis();
      const shouldRun = async (key, ttlMs) => (await redis.set(key, '', 'PX', ttlMs, 'NX')) === 'OK';
      return { name: 'job', distributed: true, runCoordinator: { shouldRun } };
    };
    return { cron: await start(), start, coordinate };
  },
  async ours(world) {
    const start = async () => new Cron(await world.connect(), 'cron');
    return { cron: await start(), start };
  },
};

const EVERY_SECOND = '* * * * * *';
const NEW_YEAR = '0 0 1 1 *';
const NEXT_NEW_YEAR_MS = Date.UTC(new Date().getUTCFullYear() + 1);
const idle = () => undefined;

/** Returns a recorder of due times, as a job for either side. */
const recordDueTimes = () => createRecorder(({ date, dueMs }) => dueMs ?? date.getTime());
const getSteps = (timesMs) => timesMs.slice(1).map((ms, index) => ms - timesMs[index]);

/** Returns the number of runs that start while the first one does not end. */
async function countOverlapping(schedule) {
  const gate = new Gate();
  await schedule(gate.pass);
  await gate.reached();
  await sleep(2_500);
  gate.open();
  return gate.arrivals.length;
}

async function isRunning({ values }) {
  await sleep(500);
  const before = values.length;
  return (await sleep(2_000).then(() => values.length)) > before;
}

export const scenarios = [
  {
    rows: ['schedule(pattern, job, { timezone }) | schedule(name, pattern, { timeZone }, job)'],
    theirs: ({ cron }) =>
      [
        ['0 8 * * *', 'UTC'],
        ['15 0 8 * * *', 'Asia/Kathmandu'],
      ].map(([pattern, timezone]) =>
        cron.schedule(pattern, idle, { timezone }).getNextRun().toISOString().slice(11, 19),
      ),
    async ours({ cron }) {
      await cron.schedule('a', '0 8 * * *', idle).ready;
      await cron.schedule('b', '15 0 8 * * *', { timeZone: 'Asia/Kathmandu' }, idle).ready;
      const statuses = [await cron.status('a'), await cron.status('b')];
      return statuses.map(({ nextDueMs }) => new Date(nextDueMs).toISOString().slice(11, 19));
    },
    both: ['08:00:00', '02:15:15'],
  },
  {
    rows: ['the job receives date | dueMs, attempt, token, signal'],
    async theirs({ cron }) {
      const { date } = await new Promise((resolve) => cron.schedule(EVERY_SECOND, resolve));
      return { fractionMs: date % 1_000 };
    },
    async ours({ cron }) {
      const { attempt, dueMs, signal, token } = await new Promise((resolve) =>
        cron.schedule('job', EVERY_SECOND, resolve),
      );
      return { fractionMs: dueMs % 1_000, attempt, token: typeof token, isAborted: signal.aborted };
    },
    differ: [{ fractionMs: 0 }, { fractionMs: 0, attempt: 1, token: 'number', isAborted: false }],
  },
  {
    rows: ['distributed, with a coordinator such as Redis | always'],
    async theirs({ coordinate, start }) {
      const [coordinated, fixed] = [recordDueTimes(), recordDueTimes()];
      for (let count = 0; count < 3; count++)
        (await start()).schedule(EVERY_SECOND, coordinated, await coordinate());
      const steps = getSteps(await coordinated.first(4));
      process.env.NODE_CRON_RUN = 'false';
      (await start()).schedule(EVERY_SECOND, fixed, { name: 'job', distributed: true });
      const runsElsewhere = await isRunning(fixed);
      process.env.NODE_CRON_RUN = 'true';
      return { hasDuplicates: steps.includes(0) || runsElsewhere, runs: await isRunning(fixed) };
    },
    async ours({ start }) {
      const due = recordDueTimes();
      for (let count = 0; count < 3; count++) (await start()).schedule('job', EVERY_SECOND, due);
      return { hasDuplicates: getSteps(await due.first(4)).includes(0), runs: await isRunning(due) };
    },
    both: { hasDuplicates: false, runs: true },
  },
  {
    rows: ['a run whose process dies is lost | it is repeated'],
    async theirs({ coordinate, cron, start }) {
      const [dying, due, options] = [
        new Gate(),
        recordDueTimes(),
        { ...(await coordinate()), distributedLease: 1_000 },
      ];
      const task = cron.schedule(EVERY_SECOND, dying.pass, options);
      const { date } = await dying.reached();
      await task.destroy();
      (await start()).schedule(EVERY_SECOND, due, options);
      return { isRepeated: (await due.first(4)).includes(date.getTime()) };
    },
    async ours({ cron, world }) {
      const [dying, due, { cluster, cut }] = [
        new Gate(),
        recordDueTimes(),
        await world.connectThroughProxy(),
      ];
      world.defer(dying.open);
      new Cron(cluster, 'cron').schedule('job', EVERY_SECOND, dying.pass);
      const { dueMs } = await dying.reached();
      cut();
      cron.schedule('job', EVERY_SECOND, due);
      return { isRepeated: (await due.first(4)).includes(dueMs) };
    },
    differ: [{ isRepeated: false }, { isRepeated: true }],
  },
  {
    rows: ['runs during downtime are lost | missed'],
    async theirs({ cron, start }) {
      const due = recordDueTimes();
      cron.schedule(EVERY_SECOND, due, { name: 'job' });
      await due
        .first(1)
        .then(() => cron.shutdown())
        .then(() => sleep(3_000));
      (await start()).schedule(EVERY_SECOND, due, { name: 'job' });
      return { hasGap: getSteps(await due.first(4)).some((stepMs) => stepMs > 1_000) };
    },
    async ours({ cron, start }) {
      const due = recordDueTimes();
      cron.schedule('job', EVERY_SECOND, { missed: 'all' }, due);
      await due
        .first(1)
        .then(() => cron.stop())
        .then(() => sleep(3_000));
      (await start()).schedule('job', EVERY_SECOND, { missed: 'all' }, due);
      return { hasGap: getSteps(await due.first(4)).some((stepMs) => stepMs > 1_000) };
    },
    differ: [{ hasGap: true }, { hasGap: false }],
  },
  {
    rows: ['noOverlap, in one process | always, in the cluster'],
    async theirs({ coordinate, cron, start }) {
      const inOne = await countOverlapping((job) => cron.schedule(EVERY_SECOND, job, { noOverlap: true }));
      const inTwo = await countOverlapping(async (job) => {
        for (const each of [cron, await start()])
          each.schedule(EVERY_SECOND, job, { ...(await coordinate()), noOverlap: true });
      });
      return { inOne, inTwo };
    },
    async ours({ cron, start }) {
      const inOne = await countOverlapping((job) => cron.schedule('a', EVERY_SECOND, job));
      const inTwo = await countOverlapping(async (job) => {
        for (const each of [cron, await start()]) each.schedule('b', EVERY_SECOND, job);
      });
      return { inOne, inTwo };
    },
    differ: [
      { inOne: 1, inTwo: 2 },
      { inOne: 1, inTwo: 1 },
    ],
  },
  {
    rows: ['getNextRun, lastRun, in memory | nextDueMs and history of status, durable'],
    async theirs({ cron, start }) {
      const schedule = (each) => each.schedule(NEW_YEAR, idle, { name: 'job', timezone: 'UTC' });
      const task = schedule(cron);
      await task.execute();
      const runs = [task, schedule(await start())].map((each) => (each.lastRun() ? 1 : 0));
      return { nextMs: task.getNextRun().getTime(), runs: runs[0], afterRestart: runs[1] };
    },
    async ours({ cron, start, world }) {
      await cron.schedule('job', NEW_YEAR, idle).ready;
      await cron.trigger('job');
      const runs = await until(async () => (await cron.status('job')).history.length);
      await world.stopNode().then(() => world.startNode());
      const { history, nextDueMs } = await (await start()).status('job');
      return { nextMs: nextDueMs, runs, afterRestart: history.length };
    },
    differ: [
      { nextMs: NEXT_NEW_YEAR_MS, runs: 1, afterRestart: 0 },
      { nextMs: NEXT_NEW_YEAR_MS, runs: 1, afterRestart: 1 },
    ],
  },
  {
    rows: ['stop, start, destroy, in one process | pause, resume, remove, in the cluster'],
    async theirs({ cron, start }) {
      const [here, there] = [createRecorder(), createRecorder()];
      const task = cron.schedule(EVERY_SECOND, here, { name: 'job' });
      (await start()).schedule(EVERY_SECOND, there, { name: 'job' });
      const runs = {};
      for (const [step, method] of Object.entries({ paused: 'stop', resumed: 'start', deleted: 'destroy' })) {
        await task[method]();
        runs[step] = await Promise.all([here, there].map(isRunning));
      }
      return runs;
    },
    async ours({ cron, start }) {
      const there = createRecorder();
      await (await start()).schedule('job', EVERY_SECOND, there).ready;
      const runs = {};
      for (const [step, method] of Object.entries({
        paused: 'pause',
        resumed: 'resume',
        deleted: 'remove',
      })) {
        await cron[method]('job');
        runs[step] = await isRunning(there);
      }
      return runs;
    },
    differ: [
      { paused: [false, true], resumed: [true, true], deleted: [false, true] },
      { paused: false, resumed: true, deleted: false },
    ],
  },
  {
    rows: ['execute | trigger, which does not wait for the run'],
    async theirs({ cron }) {
      const order = createRecorder();
      await cron.schedule(NEW_YEAR, () => sleep(1_000, 'ran').then(order)).execute();
      order('returned');
      return order.first(2);
    },
    async ours({ cron, start }) {
      const order = createRecorder();
      await (await start()).schedule('job', NEW_YEAR, () => sleep(1_000, 'ran').then(order)).ready;
      await cron.trigger('job');
      order('returned');
      return order.first(2);
    },
    differ: [
      ['ran', 'returned'],
      ['returned', 'ran'],
    ],
  },
  {
    rows: ['cron.shutdown() | cron.stop()'],
    theirs: ({ cron }) =>
      stopDuringRun(
        (job) => cron.schedule(EVERY_SECOND, job),
        () => cron.shutdown(),
      ),
    ours: ({ cron }) =>
      stopDuringRun(
        (job) => cron.schedule('job', EVERY_SECOND, job),
        () => cron.stop(),
      ),
    both: ['finished', 'stopped'],
  },
  {
    rows: ['events, random delay, maximum of runs, child processes | missing'],
    async theirs({ cron }) {
      const events = createRecorder(({ execution }) => execution.result);
      const task = cron.schedule(EVERY_SECOND, () => 'done', { maxRandomDelay: 300, maxExecutions: 2 });
      task.on('execution:finished', events);
      await events.first(2).then(() => sleep(2_000));
      const child = cron.createTask(
        NEW_YEAR,
        fileURLToPath(new URL('../sandboxed-job.cjs', import.meta.url)),
      );
      await child.start();
      return { events: events.values, inChild: (await child.execute()) !== process.pid };
    },
    ours: async ({ cron }) => ({
      events: findMethods(cron.schedule('a', NEW_YEAR, idle), ['on']),
      maxRandomDelay: await outcome(() => cron.schedule('b', NEW_YEAR, { maxRandomDelay: 300 }, idle)),
      maxExecutions: await outcome(() => cron.schedule('c', NEW_YEAR, { maxExecutions: 2 }, idle)),
      inChild: await outcome(() => cron.schedule('d', NEW_YEAR, 'sandboxed-job.cjs')),
    }),
    differ: [
      { events: ['done', 'done'], inChild: true },
      {
        events: [],
        maxRandomDelay: 'InvalidArgument',
        maxExecutions: 'InvalidArgument',
        inChild: 'InvalidArgument',
      },
    ],
  },
  {
    rows: ['needs no server | needs a majority of the nodes'],
    async theirs({ cron }) {
      const runs = createRecorder();
      cron.schedule(EVERY_SECOND, runs);
      return { runsWithoutServer: await isRunning(runs) };
    },
    async ours({ cron, world }) {
      const runs = createRecorder();
      cron.schedule('job', EVERY_SECOND, runs);
      await runs.first(1).then(() => world.stopNode());
      const runsWithoutServer = await isRunning(runs);
      await world.startNode().then(() => runs.first(runs.values.length + 1));
      return { runsWithoutServer };
    },
    differ: [{ runsWithoutServer: true }, { runsWithoutServer: false }],
  },
];

async function stopDuringRun(schedule, stop) {
  const [gate, order] = [new Gate(), []];
  schedule(() => gate.pass().then(() => order.push('finished')));
  await gate.reached();
  await Promise.all([stop().then(() => order.push('stopped')), sleep(300).then(gate.open)]);
  return sleep(1_500, order);
}
