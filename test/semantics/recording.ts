/** The code that the recorder and the test share. */
import { type Cluster, connect, type ConnectOptions } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import { openSource, select } from 'decoraft/internal/features/replay';
import { getNewestSemantics, type Replica } from 'decoraft/internal/state-machine';
import { createToken, type DecoraftNode, entities, type NodeOptions, startNode } from 'decoraft/server';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { toProgram } from 'decoraft/internal/node';
import { createBuiltInMachines, queryBuiltInMachines } from './built-in-machines.js';
import { BUILDS, FirstBooth, RecordedRelay } from './builds.js';
import { BoothClient } from './generated/booth.client.js';
import { ErrandClient } from './generated/errand.client.js';
import { JournalClient } from './generated/journal.client.js';
import { Courier } from './generated/operations.js';
import { PurseClient } from './generated/purse.client.js';
import { RelayClient } from './generated/relay.client.js';

/** Returns the folder with `data`, `archive`, `expected.json` and `constants.json`. */
export const getRecording = (version = getNewestSemantics().version): string =>
  join(import.meta.dirname, 'recordings', String(version));
export const GROUPS = ['main', 'shop', 'shop--2'] as const;
/** Purses in both parts of the split. */
export const KEYS = Array.from({ length: 10 }, (_, key) => String(key));
/** The secret of the cluster, and the key of its archive. */
export const SECRET = 'not-a-secret-0123456789abcdefghijklmnopqrstuvwxyz';
const PATIENT = { timeoutMs: 60_000, consistency: 'linearizable' } as const;

/** The content of `expected.json`. */
export interface Expected {
  readonly results: Awaited<ReturnType<typeof query>>;
  /** By group, then by index. */
  readonly hashes: Record<string, Record<number, string>>;
}

export function createCode(build: keyof typeof BUILDS = 'changed') {
  const [Journal, Purse, Errand] = BUILDS[build];
  const shop = () => ({
    machines: {
      purses: entities(Purse),
      errands: entities(Errand),
      relays: entities(RecordedRelay),
      booths: entities(FirstBooth),
    },
  });
  return {
    machines: { journal: new Journal(), ...createBuiltInMachines() },
    membership: true,
    groups: { shop },
  };
}

export function start(options: Partial<NodeOptions>): Promise<DecoraftNode> {
  return startNode({
    ...createCode(),
    services: { courier: new Courier() },
    id: 'a',
    secret: SECRET,
    segmentBytes: 32_768,
    settings: { stateCheckEntries: 20 },
    logger: noopLogger,
    handleSignals: false,
    ...options,
  });
}

export const createWriterToken = () =>
  createToken({ secret: SECRET, id: 'ada', roles: ['writer', 'decoraft:admin', 'decoraft:backend'] });

export async function signIn({ address }: DecoraftNode, options?: ConnectOptions): Promise<Cluster> {
  return connect([address], { token: await createWriterToken(), connectTimeoutMs: 60_000, ...options });
}

export const getJournal = (cluster: Cluster) => new JournalClient(cluster, 'journal', PATIENT);
export const getPurses = (cluster: Cluster) => PurseClient.entities(cluster.group('shop'), 'purses', PATIENT);
export const getBooths = (cluster: Cluster, actAs?: { id: string; roles: string[] }) =>
  BoothClient.entities(cluster.group('shop'), 'booths', { ...PATIENT, ...(actAs && { actAs }) });
export const getErrands = (cluster: Cluster) =>
  ErrandClient.entities(cluster.group('shop'), 'errands', PATIENT);
export const getRelay = (cluster: Cluster) =>
  RelayClient.entities(cluster.group('shop'), 'relays', PATIENT).get('0');

/** Reads state of all groups that no remaining timer or session changes. */
export async function query(cluster: Cluster) {
  const purses = getPurses(cluster);
  const sums = await Promise.all(KEYS.map((key) => purses.get(key).getSum()));
  return { lines: await getJournal(cluster).list(), sums, builtIn: await queryBuiltInMachines(cluster) };
}

/**
 * Replays a group from its oldest state, and again from each snapshot. Yields the replica after each entry.
 * Throws if the state differs from a snapshot or a state check of the recorded node.
 */
export async function* replayGroup(
  from: string,
  group: string,
): AsyncGenerator<[index: number, replica: Replica]> {
  const { chain } = (await select(await openSource(from, { key: SECRET }), { group })).position;
  const scratchDirectory = mkdtempSync(join(tmpdir(), 'decoraft-semantics-'));
  const replay = await toProgram(createCode()).openReplay({ chain, scratchDirectory, verifies: true });
  try {
    for (const [at, state] of chain.starts.entries()) {
      await replay.startAt(state);
      yield [state.index, replay.replica];
      for await (const { index } of replay.run((chain.starts[at + 1] ?? chain.end).index))
        yield [index, replay.replica];
    }
  } finally {
    await replay.close();
    rmSync(scratchDirectory, { recursive: true, force: true });
  }
}
