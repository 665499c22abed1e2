/**
 * `npm run drill -- bad-release [--accounts 100000]`: three processes with a split group receive a release
 * that rounds wrongly for one account in 300, under load. Then the commands of
 * `docs/operations/bad-release.md` run, word for word. No call may fail, and every balance must equal a
 * model. Runs of a workflow wait across the releases, and must end with the code that they began with.
 *
 * `--split-late` splits while the bad release runs. Each replay then repeats that split, which takes minutes.
 * `--transfers` pays each fee to another account, in one transaction. Such a group cannot be split.
 * `--timeout` is the time limit of a call, in seconds: raise it on a computer that has other work.
 */
import { deepStrictEqual, match, ok } from 'node:assert';
import { exec } from 'node:child_process';
import { setTimeout as pause } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { parseArgs, promisify } from 'node:util';
import { type Cluster, connect } from 'decoraft/client';
import { openPlacement } from 'decoraft/features/placement';
import { ClusterAdmin, createSecret } from 'decoraft/server';
import { PAGES } from '../../support/documentation.js';
import { freePeers, NodeProcess, until } from '../../support/node-process.js';
import { Caller } from '../swarm/feature.js';
import { createProject, FEES, SOURCE } from './bad-release-project.js';

const LIMIT_MS = 1_800_000;
/** A damaged account that always has a command in flight while it is repaired. */
const BUSY = 150;
const CALLS_PER_PASS = 500;

const { values } = parseArgs({
  options: {
    accounts: { type: 'string', default: '100000' },
    timeout: { type: 'string', default: '10' },
    'split-late': { type: 'boolean' },
    transfers: { type: 'boolean', default: false },
  },
});
const accounts = Array.from({ length: Number(values.accounts) }, (_, at) => at);
ok(accounts.length > BUSY && accounts.length % 2 === 0, `--accounts must be even, and above ${BUSY}`);
const timeoutMs = 1_000 * Number(values.timeout);
const project = createProject(values.transfers);
const peers = await freePeers();
const addresses = Object.values(peers);
const secret = createSecret();
Object.assign(process.env, {
  NODE_ENV: 'production',
  DECORAFT_ADDRESSES: addresses[0],
  DECORAFT_BACKUP: pathToFileURL(project.path('backup')).href,
  DECORAFT_SECRET: secret,
  TSX_TSCONFIG_PATH: project.path('tsconfig.json'),
});
let lastShellStartMs = 0;
const nodes = new Map<string, NodeProcess>();
const admin = new ClusterAdmin({ addresses, secret, timeoutMs: 10 * timeoutMs });

const getAmount = (account: number): number => 3_000 + (account % 3_000);
const getPartner = (account: number): number => (values.transfers ? account ^ 1 : account);
const paysWrongFee = (account: number): boolean => getAmount(account) % 300 === 150;
const report = (text: string): void =>
  console.log(`${`${Math.round(performance.now() / 1_000)} s`.padStart(7)}  ${text}`);

/** Deposits, and counts the deposits of each account. */
class Load {
  readonly counts = accounts.map(() => 0);
  slowestMs = 0;
  isStopped = false;
  isRepairing = false;
  readonly #client: Cluster;

  constructor(client: Cluster) {
    this.#client = client;
  }

  /** Rejects when a call fails. */
  async run(): Promise<void> {
    const repeat = async (work: () => Promise<unknown>): Promise<void> => {
      while (!this.isStopped) await work();
    };
    const depositAnywhere = () => this.deposit(Math.floor(Math.random() * accounts.length));
    await Promise.all([
      repeat(() => (this.isRepairing ? this.deposit(BUSY) : pause(100))),
      repeat(() => Promise.all([pause(100), ...Array.from({ length: 10 }, depositAnywhere)])),
    ]);
  }

  async deposit(account: number): Promise<void> {
    const startMs = performance.now();
    await this.#open(account).run('deposit', getAmount(account));
    this.slowestMs = Math.max(this.slowestMs, performance.now() - startMs);
    this.counts[account]! += 1;
  }

  #open(account: number): Caller {
    return Caller.entities(this.#client, 'accounts', { timeoutMs }).get(String(account));
  }

  async assertBalance(account: number): Promise<void> {
    const cents = this.counts[account]! * getAmount(account) - this.#sumFees(account);
    const stored = await this.#open(account).read<object>('read');
    deepStrictEqual({ account, ...stored }, { account, cents, fees: this.#sumFees(getPartner(account)) });
  }

  startQuote(id: string): Promise<unknown> {
    return this.#openQuote(id).run('start', getAmount(BUSY));
  }

  async assertQuote(id: string, fee: number): Promise<void> {
    const quote = this.#openQuote(id);
    const readFee = async () => (await quote.read<{ result?: number }>('status')).result;
    await quote.run('accept');
    await until(`the quote ${id} has ended`, async () => (await readFee()) !== undefined);
    deepStrictEqual({ id, fee: await readFee() }, { id, fee });
  }

  #openQuote(id: string): Caller {
    return Caller.entities(this.#client, 'quotes', { timeoutMs }).get(id);
  }

  #sumFees(payer: number): number {
    return this.counts[payer]! * Math.round(getAmount(payer) / 300);
  }
}

async function forAllAccounts(work: (account: number) => Promise<void>): Promise<void> {
  for (let at = 0; at < accounts.length; at += CALLS_PER_PASS)
    await Promise.all(accounts.slice(at, at + CALLS_PER_PASS).map(work));
}

async function shell(line: string): Promise<string> {
  lastShellStartMs = performance.now();
  const { stdout } = await promisify(exec)(
    line.replace('npx decoraft', 'node node_modules/@decoraft/cli/dist/main.js'),
    { cwd: project.root, maxBuffer: 2 ** 28 },
  );
  report(`$ ${line}\n         ${stdout.trim().split('\n').at(-1)}`.trim());
  return stdout;
}

/** Runs the commands of a numbered step of the page, and returns the output of the last. */
async function followStep(step: number): Promise<string> {
  const section = PAGES.get('docs/operations/bad-release.md')!.split(/^## /m)[step]!;
  let output = '';
  for (const [, block = ''] of section.matchAll(/^```sh\n([^]*?)\n```/gm))
    for (const line of block.split('\n')) output = await shell(line);
  return output;
}

async function stop(id: string, signal?: NodeJS.Signals): Promise<void> {
  const node = nodes.get(id);
  await node?.kill(signal);
  if (node) project.write({ [`logs/${id}-${node.pid}.log`]: node.output });
}

async function deploy(release: number): Promise<void> {
  const program = [
    await project.bundle('src/node.ts', `release-${release}`).then((path) => path.replace('/src/', '/')),
  ];
  for (const id of Object.keys(peers)) {
    await stop(id, 'SIGTERM');
    const node = new NodeProcess(id, project.path(`data/${id}`), peers, { program });
    nodes.set(id, node);
    node.start();
    if (release > 1) await node.whenReady();
  }
  for (const node of nodes.values()) await node.whenReady();
  await until(`release ${release} is active`, () => runsRelease(admin, release));
  await awaitRelease(release);
  report(`Release ${release} is active.`);
}

async function causeDamage(load: Load): Promise<void> {
  if (!values['split-late'] && !values.transfers) await splitGroup();
  await forAllAccounts((account) => load.deposit(account));
  await load.startQuote('good');
  project.replace(SOURCE, FEES[0], FEES[1]);
  await shell('npx decoraft release');
  await deploy(2);
  await load.startQuote('bad');
  await Promise.all([
    values['split-late'] && splitGroup(),
    forAllAccounts((account) => load.deposit(account)),
  ]);
  report('Every account has had a deposit under release 2.');
}

async function splitGroup(): Promise<void> {
  await openPlacement(admin).startSplit('accounts');
  const isSplit = async () =>
    (await openPlacement(admin).overview()).groups.every(({ split }) => split?.isDone);
  await until('the split has finished', () => pause(500).then(isSplit), LIMIT_MS);
  report('The group has split.');
}

/** Reports the time from the start of the command line to a deposit that has run on release 1. */
async function measureRollback(load: Load): Promise<void> {
  await awaitRelease(1);
  await load.deposit(0);
  const tookMs = Math.round(performance.now() - lastShellStartMs);
  report(`All groups run release 1, ${tookMs} ms after the start of the command.`);
}

/** The parts of a split group switch after their root. */
async function awaitRelease(release: number): Promise<void> {
  const groups = ['main', ...(await openPlacement(admin).overview()).groups.map(({ name }) => name)];
  const awaitSwitch = async (group: string): Promise<void> => {
    const own = new ClusterAdmin({ addresses, group, secret });
    await until(`${group} runs release ${release}`, () => runsRelease(own, release)).finally(() =>
      own.close(),
    );
  };
  await Promise.all(groups.map(awaitSwitch));
}

async function runsRelease(group: ClusterAdmin, release: number): Promise<boolean> {
  const { view } = await group.survey();
  return view.applications.some((each) => each.application === 'bank' && each.release === release);
}

async function followPage(load: Load): Promise<void> {
  const damaged = accounts.filter((account) => paysWrongFee(account) || paysWrongFee(getPartner(account)));
  await Promise.all([followStep(1), measureRollback(load)]);
  await load.startQuote('rolled-back');
  const listed = (await followStep(2)).match(/^accounts\/.*/gm);
  deepStrictEqual(listed, damaged.map((account) => `accounts/${account}`).toSorted());
  load.isRepairing = true;
  await load.deposit(BUSY);
  match(
    await followStep(3),
    new RegExp(`^Repaired ${damaged.length.toLocaleString('en')} keys?, and skipped 0`, 'm'),
  );
  load.isRepairing = false;
  match(await followStep(4), /^No key differs/);
  project.replace(SOURCE, FEES[1], FEES[2]);
  match(await followStep(5), /^No key differs/);
  await deploy(3);
  await Promise.all([
    load.assertQuote('good', 11),
    load.assertQuote('bad', 10),
    load.assertQuote('rolled-back', 11),
  ]);
  report('Each waiting run has ended with the code of its own release.');
}

async function drill(): Promise<void> {
  await shell('npx decoraft release');
  await deploy(1);
  await using client = await connect(addresses, { secret, sessionTimeoutMs: 60_000 });
  const load = new Load(client);
  const story = causeDamage(load)
    .then(() => followPage(load))
    .finally(() => (load.isStopped = true));
  await Promise.all([load.run(), story]);
  await forAllAccounts((account) => load.assertBalance(account));
  const total = load.counts.reduce((sum, count) => sum + count);
  report(`All ${accounts.length} balances equal the model, after ${total} deposits.`);
  report(`No call has failed. The slowest took ${Math.round(load.slowestMs)} ms.`);
}

console.log(`After a failure, the project and the logs stay in ${project.root}.`);
try {
  await drill();
} finally {
  admin.close();
  await Promise.all([...nodes.keys()].map((id) => stop(id)));
}
project.remove();
