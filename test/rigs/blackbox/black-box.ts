import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { getErrorMessage, seededRandom } from 'decoraft/internal/base';
import { Auditor } from './auditor.js';
import { countSubscriptions } from './checks/events-check.js';
import { readHistories } from './checks/history-file.js';
import { describeOperations, longestSilence } from './checks/report.js';
import { violationsIn } from './checks/violations.js';
import { ClientProcess } from './client-process.js';
import { Nodes } from './cluster.js';
import { injectFaults } from './faults/injector.js';
import { FaultLog } from './faults/fault-log.js';
import { NetworkFaultInjector } from './faults/network-injector.js';
import { ProcessFaultInjector } from './faults/process-injector.js';
import { FaultyNetwork } from './network/faulty-network.js';
import { freePeers } from '../../support/node-process.js';
import { monotonicMs } from './processes/monotonic.js';

const NODES = ['a', 'b', 'c'] as const;
const KEYS = ['k0', 'k1', 'k2', 'k3', 'k4', 'k5'] as const;
const CONNECT_LIMIT_MS = 120_000;
/** Timeout of calls that were in flight when the last fault ended; their own timeouts are shorter. */
const FINISH_LIMIT_MS = 120_000;
/** After recovery, every command must succeed within this time, even on a busy computer. */
const ANSWER_LIMIT_MS = 30_000;
/** Faults this long before a period without successful commands may have caused it. */
const BEFORE_SILENCE_MS = 3_000;
const DRAIN_LIMIT_MS = 60_000;
/** Short enough that some disconnected clients lose their session, and start a new one. */
const SESSION_TIMEOUTS_MS = [5_000, 5_000, 30_000, 30_000] as const;

export interface BlackBoxOptions {
  readonly seed: number;
  /** Duration of the faults. */
  readonly forMs: number;
  readonly clients: number;
  readonly clientProcesses: number;
  /** Keeps disks and histories after a violation, and prints their location. */
  readonly isKept: boolean;
}

export interface BlackBoxReport {
  readonly violations: readonly string[];
  /** Summary in plain text. */
  readonly lines: readonly string[];
  /** All faults in order. */
  readonly faultLog: readonly string[];
  readonly commandsDone: number;
  readonly output: string;
}

/** One test run: real processes, a proxy between each pair, faults for some time, then all checks. */
export async function runBlackBox(options: BlackBoxOptions): Promise<BlackBoxReport> {
  const { clientProcesses, clients, seed } = options;
  const names = Array.from({ length: clients }, (_, number) => `client${number}`);
  const directory = await mkdtemp(join(tmpdir(), 'decoraft-blackbox-'));
  const peers = await freePeers(NODES);
  const network = await FaultyNetwork.open({ nodes: peers, clients: names, random: seededRandom(seed + 2) });
  const nodes = new Nodes({ directory, peers, network });
  const groups = Array.from({ length: clientProcesses }, (_, group) =>
    names.filter((_name, number) => number % clientProcesses === group),
  );
  const paths = groups.map((_, group) => join(directory, `history${group}.jsonl`));
  const processes: ClientProcess[] = [];
  let auditor: Auditor | undefined;
  let isClean = false;
  try {
    nodes.start();
    auditor = await Auditor.begin(Object.values(peers), KEYS);
    for (const [group, members] of groups.entries()) {
      const described = members.map((name, number) => ({
        name,
        routes: network.getRoutes(name),
        sessionTimeoutMs: SESSION_TIMEOUTS_MS[number % SESSION_TIMEOUTS_MS.length] ?? 30_000,
      }));
      const historyPath = paths[group] ?? '';
      const addresses = Object.values(peers);
      processes.push(
        new ClientProcess(`clients ${group}`, {
          seed,
          addresses,
          clients: described,
          keys: KEYS,
          historyPath,
        }),
      );
    }
    const report = await play(options, { auditor, names, network, nodes, paths, processes });
    isClean = report.violations.length === 0;
    return isClean || !options.isKept
      ? report
      : { ...report, lines: [...report.lines, `kept in ${directory}`] };
  } finally {
    await Promise.all([nodes.kill(), ...processes.map((process) => process.kill())]);
    await auditor?.close();
    await network.close();
    if (isClean || !options.isKept) await rm(directory, { recursive: true, force: true });
  }
}

interface Stage {
  readonly auditor: Auditor;
  readonly names: readonly string[];
  readonly network: FaultyNetwork;
  readonly nodes: Nodes;
  readonly paths: readonly string[];
  readonly processes: readonly ClientProcess[];
}

async function play({ forMs, seed }: BlackBoxOptions, stage: Stage): Promise<BlackBoxReport> {
  const { auditor, names, network, nodes, paths, processes } = stage;
  await Promise.all(processes.map((process) => process.said('connected', CONNECT_LIMIT_MS)));
  const faultLog = new FaultLog();
  const began = new Date().toISOString();
  const { startedMs } = faultLog;
  const leader = (): string => nodes.leader();
  await injectFaults({
    seed,
    forMs,
    faultLog,
    progress: () => auditor.changeLog.count,
    processes: new ProcessFaultInjector({ nodes: nodes.processes, clients: processes, leader }, faultLog),
    network: new NetworkFaultInjector(network, { nodes: NODES, clients: names, leader }, faultLog),
  });
  const healedMs = monotonicMs() - startedMs;
  faultLog.note('all faults have ended');
  const late: string[] = [];
  const attempt = async (work: () => Promise<void>): Promise<void> => {
    await work().catch((thrown: unknown) => void late.push(getErrorMessage(thrown)));
  };
  await attempt(async () => {
    for (const process of processes) process.tell({ kind: 'finish' });
    await Promise.all(processes.map((process) => process.said('finished', FINISH_LIMIT_MS)));
    for (const process of processes) process.tell({ kind: 'settle', timeoutMs: ANSWER_LIMIT_MS });
    const settled = await Promise.all(
      processes.map((process) => process.said('settled', ANSWER_LIMIT_MS * 2)),
    );
    late.push(...settled.flatMap(({ failures }) => failures));
  });
  let versions: Readonly<Record<string, number>> = {};
  await attempt(async () => void (versions = await auditor.versions()));
  await attempt(async () => void (await nodes.assertEqual()));
  for (const process of processes) process.tell({ kind: 'drain', versions, timeoutMs: DRAIN_LIMIT_MS });
  await Promise.all(processes.map((process) => process.said('written', DRAIN_LIMIT_MS * 2)));
  const history = await readHistories(paths, startedMs);
  const witnesses = await auditor.witnesses();
  const { changeLog } = auditor;
  const violations = [
    ...nodes.problems,
    ...auditor.problems,
    ...late,
    ...violationsIn({ history, changeLog, witnesses }),
  ];
  const silence = longestSilence(history, 0, healedMs);
  const subscriptions = countSubscriptions(history);
  const lines = [
    `seed ${seed}, began at ${began}, ${names.length} clients, ${Math.round(healedMs / 1_000)} s of faults, ${nodes.elections} elections`,
    `operations: ${history.length}`,
    ...describeOperations(history),
    `subscriptions: ${subscriptions.all}, of which ${subscriptions.live} to the end`,
    'faults:',
    ...faultLog.counts.map(([kind, count]) => `  ${kind.padEnd(48)} ${count}`),
    `longest time without an answered command: ${Math.round(silence.forMs)} ms, from ${silence.sinceMs} ms on`,
    `slowest start of a node: ${nodes.slowestStartMs} ms`,
    ...faultLog.between(silence.sinceMs - BEFORE_SILENCE_MS, silence.sinceMs + silence.forMs),
    `violations: ${violations.length}`,
  ];
  const commandsDone = witnesses.reduce((sum, { last, skipped }) => sum + last - skipped.length, 0);
  return {
    violations,
    lines,
    faultLog: faultLog.between(0, Infinity),
    commandsDone,
    output: nodes.output,
  };
}
