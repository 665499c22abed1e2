/**
 * Measures one event per command to 1,000 subscribers of one key. Each subscriber has its own connection and
 * session; all run in one process. Compares with plain `ws` with as many connections and bytes. Then measures
 * sequential commands with and without an additional subscriber whose process is stopped.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { encodeEventBody, encodeEventRecords, type SubscriptionId } from 'decoraft/internal/protocol';
import { encodeValue } from 'decoraft/internal/rpc';
import { connect } from 'decoraft/client';
import { KeyValueClient } from '../../examples/key-value/src/generated/key-value.client.js';
import { until } from '../../test/support/node-process.js';
import { RawPublisher } from './raw-publisher.js';
import { findLeader, getProgramPath, TYPESCRIPT_FLAGS, withNodes } from '../support/processes.js';
import { quantile } from '../support/quantiles.js';
import { rounded } from '../support/rounded.js';

const SUBSCRIBERS = Number(process.env['FAN_OUT_SUBSCRIBERS'] ?? 1_000);
const COMMANDS = Number(process.env['FAN_OUT_COMMANDS'] ?? 200);
const ROUNDS = Number(process.env['FAN_OUT_ROUNDS'] ?? 3);
/** Commands in flight during the measurement. With several, events to one connection are batched. */
const LEVELS = [1, 8] as const;
const VALUE = 'x'.repeat(64);
const FRAME_BYTES = 11;
/** Events for the stopped subscriber: more than fit into all buffers on the way. */
const BACKLOG = { commands: 2_000, value: 'y'.repeat(4_096) } as const;

export interface FanOutRow {
  readonly scenario: string;
  readonly subscribers: number;
  readonly inFlight: number;
  readonly deliveriesPerSecond: number;
  /** Relative to plain `ws` in the same round. */
  readonly ratio: number;
  /** CPU time of the sending process, which other load on the computer hardly affects. */
  readonly cpuMicrosecondsPerDelivery: number;
}

export interface CommandRow {
  readonly scenario: string;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

export interface FanOutResult {
  readonly deliveries: readonly FanOutRow[];
  readonly commands: readonly CommandRow[];
}

export function benchFanOut(): Promise<FanOutResult> {
  const signal = process.env['FAN_OUT_PROFILE'] ? 'SIGTERM' : 'SIGKILL';
  return withNodes({ flags: (id) => getProfileFlags(`node-${id}`), signal }, (addresses) =>
    measure(addresses, signal),
  );
}

async function measure(addresses: readonly string[], signal: NodeJS.Signals): Promise<FanOutResult> {
  const children: ChildProcess[] = [];
  try {
    await using cluster = await connect(addresses, { connectTimeoutMs: 30_000 });
    const users = new KeyValueClient(cluster, 'users').with({ timeoutMs: 60_000 });
    await users.set('ready', '1');
    const leader = await findLeader(addresses);
    await using onLeader = await connect([leader]);
    const raw = await start(children, 'fan-out/raw', []);
    const { port } = await raw.next<{ port: number }>();
    const rawPublisher = await RawPublisher.connect(`ws://127.0.0.1:${port}`, getMessageBytes());
    const decoraft = await start(children, 'fan-out/subscribers', ['decoraft', leader, `${SUBSCRIBERS}`]);
    const plain = await start(children, 'fan-out/subscribers', ['ws', `127.0.0.1:${port}`, `${SUBSCRIBERS}`]);
    await Promise.all([decoraft.next(), plain.next()]);

    const rounds: Round[] = [];
    for (let round = 0; round <= ROUNDS; round++) {
      for (const inFlight of LEVELS) {
        const measured = {
          inFlight,
          plain: await measureDeliveries(plain, inFlight, {
            publish: () => rawPublisher.publish(),
            cpuMicroseconds: () => rawPublisher.cpuMicroseconds(),
          }),
          decoraft: await measureDeliveries(decoraft, inFlight, {
            publish: async () => void (await users.set('hot', VALUE)),
            cpuMicroseconds: async () =>
              (await onLeader.node(leader).service('bench').call('cpuMicroseconds')) as number,
          }),
        };
        // The first round is a warm-up.
        if (round > 0) rounds.push(measured);
      }
    }
    const commands = [await measureCommands('no stopped subscriber', users)];
    const stopped = await start(children, 'fan-out/subscribers', ['decoraft', leader, '1', 'flood']);
    await stopped.next();
    stopped.child.kill('SIGSTOP');
    for (let sent = 0; sent < BACKLOG.commands; sent += 50) {
      await Promise.all(Array.from({ length: 50 }, () => users.set('flood', BACKLOG.value)));
    }
    commands.push(await measureCommands('one stopped subscriber', users));
    stopped.child.kill('SIGKILL');
    commands.push(await measureCommands('stopped subscriber killed', users));
    commands.push(await measureCommands('stopped subscriber killed, repeated', users));
    rawPublisher.close();
    return { deliveries: createRows(rounds), commands };
  } finally {
    for (const child of children) child.kill(signal);
  }
}

/** Returns Node flags that write a CPU profile, if `FAN_OUT_PROFILE` is set. */
function getProfileFlags(name: string): readonly string[] {
  const directory = process.env['FAN_OUT_PROFILE'];
  if (!directory) return [];
  const onSignal = 'data:text/javascript,process.on("SIGTERM",()=>process.exit())';
  return ['--cpu-prof', `--cpu-prof-dir=${directory}/${name}`, '--import', onSignal];
}

/** Size of one event message to one subscriber. */
function getMessageBytes(): number {
  const body = encodeEventBody({ index: 1, ordinal: 1 }, encodeValue(VALUE));
  const record = { kind: 'event', subscription: 1 as SubscriptionId, body } as const;
  return encodeEventRecords([record]).length + FRAME_BYTES;
}

interface Sender {
  readonly publish: () => Promise<void>;
  readonly cpuMicroseconds: () => Promise<number>;
}

interface Deliveries {
  readonly perSecond: number;
  readonly cpuMicroseconds: number;
}

/** Measures deliveries from the first command to the last event received. */
async function measureDeliveries(to: Child, inFlight: number, sender: Sender): Promise<Deliveries> {
  const count = COMMANDS * SUBSCRIBERS;
  to.child.send({ expect: count });
  const cpuBefore = await sender.cpuMicroseconds();
  const startMs = performance.now();
  let started = 0;
  const lane = async (): Promise<void> => {
    while (started++ < COMMANDS) await sender.publish();
  };
  await Promise.all([...Array.from({ length: inFlight }, lane), to.next()]);
  const perSecond = (count * 1_000) / (performance.now() - startMs);
  return { perSecond, cpuMicroseconds: ((await sender.cpuMicroseconds()) - cpuBefore) / count };
}

async function measureCommands(scenario: string, users: KeyValueClient): Promise<CommandRow> {
  const latenciesMs: number[] = [];
  for (let number = 0; number < COMMANDS; number++) {
    const startMs = performance.now();
    await users.set('hot', VALUE);
    latenciesMs.push(performance.now() - startMs);
  }
  const sorted = latenciesMs.toSorted((left, right) => left - right);
  return { scenario, p50Ms: quantile(sorted, 0.5), p99Ms: quantile(sorted, 0.99) };
}

interface Round {
  readonly inFlight: number;
  readonly decoraft: Deliveries;
  readonly plain: Deliveries;
}

function createRows(rounds: readonly Round[]): readonly FanOutRow[] {
  return rounds.flatMap(({ plain, inFlight, decoraft }) =>
    [
      { scenario: 'plain ws', measured: plain },
      { scenario: 'decoraft', measured: decoraft },
    ].map(({ measured, scenario }) => ({
      scenario,
      subscribers: SUBSCRIBERS,
      inFlight,
      deliveriesPerSecond: measured.perSecond,
      ratio: measured.perSecond / plain.perSecond,
      cpuMicrosecondsPerDelivery: measured.cpuMicroseconds,
    })),
  );
}

interface Child {
  readonly child: ChildProcess;
  /** Resolves with the next message of the process. */
  next<Message>(): Promise<Message>;
}

async function start(children: ChildProcess[], name: string, args: readonly string[]): Promise<Child> {
  const child = fork(getProgramPath(name), args, {
    execArgv: [...TYPESCRIPT_FLAGS, ...getProfileFlags(`${name.replace('/', '-')}-${args[0] ?? ''}`)],
  });
  children.push(child);
  const messages: unknown[] = [];
  child.on('message', (message) => void messages.push(message));
  return {
    child,
    next: async <Message>() =>
      (
        await until(`a message from ${name}`, () => messages.length > 0, 300_000),
        messages.shift()
      ) as Message,
  };
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const { commands, deliveries } = await benchFanOut();
  console.table(deliveries.map(rounded));
  console.table(commands.map(rounded));
}
