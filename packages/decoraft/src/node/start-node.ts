import {
  assertSpelling,
  afterEventLoopTurn,
  createSafeLogger,
  DecoraftError,
  describeUnfinished,
  getErrorMessageWithoutCode,
  hasCode,
  type Logger,
  processWorkers,
  runDisposer,
  runOutsideHolders,
  SHUTDOWN_TIMEOUT_MS,
  systemClock,
  secureRandom,
  throwUncaught,
} from '../toolkit/base/index.js';
import { isMarkOfFiles, type MarkedDirectory } from '../features/files/index.js';
import { addConsole, resolveConsoleMode } from '../features/console/index.js';
import { isProduction } from '../toolkit/project/index.js';
import { simulation, stderrLogger } from '../toolkit/rpc/server/index.js';
import {
  assertKnownFormat,
  durableReplicaStore,
  durableStorage,
  getPlacedDirectory,
  memoryReplicaStore,
  memoryStorage,
  readMarks,
  writeMarks,
} from '../toolkit/storage/index.js';
import { assembleNode, type DecoraftNode } from './assemble-node.js';
import { checkNodeOptions } from './check-options.js';
import { checkDataDirectory, DEVELOPMENT_MARK, IN_MEMORY } from './data-directory.js';
import { announceNode } from './drafts.js';
import { type Placement, readEnvironment, resolvePlacement, resolveZone } from './environment.js';
import type { NodeOptions, PlainServerOptions } from './options.js';
import { type PlainServer, startPlainServer } from './plain-server.js';
import { offerProgram } from './program.js';
import { rethrowRefusal } from './refusals.js';
import { assertSafeguards, listDropped, listSafeguards } from './safeguards.js';
import { beginShutdown } from './shutdown.js';
import { closeOnSignal, type RequestsAtSignal } from './signals.js';

/** Names the program's requests among the workers. */
const REQUESTS = 'HTTP requests';

/**
 * Starts a plain server, which has services but no Raft group and no data directory. It has the security, probes and
 * metrics of a node, and reads `DECORAFT_LISTEN`, `DECORAFT_ADVERTISE`, `DECORAFT_SECRET` and `DECORAFT_INSECURE`.
 *
 * @throws DecoraftError `InvalidArgument`, also for an option or a variable of a group; `Unavailable` if the port is
 *   in use.
 */
export function startNode(options: PlainServerOptions): Promise<PlainServer>;
/**
 * Starts a node in this process, with the system clock, files and WebSockets. {@link assembleNode} accepts
 * other ones. Omitted options come from `DECORAFT_ID`, `DECORAFT_PEERS`, `DECORAFT_DATA`, `DECORAFT_LISTEN`,
 * `DECORAFT_ADVERTISE`, `DECORAFT_ZONE`, `DECORAFT_SECRET`, `DECORAFT_INSECURE` and `DECORAFT_BACKUP`. With
 * `NODE_ENV=production`, the node needs authentication or `insecure: true`, creates only a directory that was
 * named, and runs only the code that `decoraft release` has kept.
 *
 * @throws DecoraftError `InvalidArgument`, also for a lost, misspelled or contradicted setting; `Corrupted`,
 *   `DiskFailed`, `Unavailable` if the port is in use,
 *   `SchemaMismatch` if the stored data does not fit the machines, `Unimplemented` if it has a format or
 *   layout that this build cannot read.
 */
export function startNode(options: NodeOptions): Promise<DecoraftNode>;
export function startNode(options: NodeOptions | PlainServerOptions): Promise<DecoraftNode | PlainServer> {
  return start(options).catch(rethrowRefusal);
}

async function start(options: NodeOptions | PlainServerOptions): Promise<DecoraftNode | PlainServer> {
  const simulated = simulation.findHost();
  // The options may be missing if the caller has bypassed the types.
  if (options?.machines === false) {
    const starting = runOutsideHolders(() => startPlainServer(options, simulated));
    return options.handleSignals === false || simulated ? starting : withSignals(starting, options);
  }
  if (simulated) {
    const message = 'simulate starts the nodes itself; pass machines: false to start a plain server';
    throw new DecoraftError('InvalidArgument', `startNode: ${message}`);
  }
  // The command line runs a program up to here, to replay a backup through its machines.
  if (offerProgram(options)) return new Promise(() => undefined);
  assertSpelling(process.env, ['NODE_ENV']);
  checkNodeOptions(options);
  const placement = resolvePlacement(options, readEnvironment());
  const starting = runOutsideHolders(() => startWithKnownSettings(options, placement));
  return options.handleSignals === false ? starting : withSignals(starting, options);
}

/** Also covers the start, because the first process of a container ignores signals without a listener. */
async function withSignals<Started extends Pick<DecoraftNode, 'close' | 'server'>>(
  starting: Promise<Started>,
  options: Pick<NodeOptions, 'logger' | 'shutdownTimeoutMs'>,
): Promise<Started> {
  const { logger = stderrLogger(), shutdownTimeoutMs = SHUTDOWN_TIMEOUT_MS } = options;
  let node: Started | undefined;
  const close = (): Promise<void> => starting.then((started) => started.close()).finally(release);
  const release = closeOnSignal(async (requests) => {
    if (node) beginShutdown(node.server);
    // A request may call this node, and a job may need it for its acknowledgement.
    await finishWork(requests, shutdownTimeoutMs, logger);
    await Promise.all(processWorkers.sayFarewells());
    const closing = close();
    closing.catch((err: unknown) => logger.log('error', 'could not close the node', { err }));
    // A start may take long, and has nothing to hand over.
    if (node) await closing;
  });
  try {
    node = await starting;
  } catch (error) {
    release();
    throw error;
  }
  return { ...node, close, [Symbol.asyncDispose]: () => runDisposer(close) };
}

/** The requests count as a worker, so that the wait also covers the jobs that they start. */
async function finishWork(requests: RequestsAtSignal, timeoutMs: number, logger: Logger): Promise<void> {
  void processWorkers.run(REQUESTS, () => requests.responded);
  const unfinished = await processWorkers.stop(timeoutMs);
  const jobs = unfinished.filter((name) => name !== REQUESTS);
  if (jobs.length > 0) logger.log('warn', describeUnfinished(jobs, 'shutdownTimeoutMs', timeoutMs));
  if (!unfinished.includes(REQUESTS)) return;
  const problem = `closing after ${timeoutMs} ms in the middle of ${requests.countRequests()} HTTP request(s)`;
  logger.log('warn', `${problem}; raise shutdownTimeoutMs to wait longer`);
}

/** Compares the settings with the data directory before anything is written, and marks it after the start. */
async function startWithKnownSettings(given: NodeOptions, placement: Placement): Promise<DecoraftNode> {
  const { dataDir } = placement;
  const isOnDisk = dataDir !== IN_MEMORY;
  const variables = { ...process.env };
  if (isOnDisk) await assertKnownFormat(dataDir);
  const { conflict, isNamed } = await checkDataDirectory(given, placement, variables);
  const known = isOnDisk ? await readMarks(dataDir) : [];
  assertSafeguards(given, variables, known);
  const abandonsFiles = listDropped(variables).includes('files');
  const directory = isOnDisk ? { path: dataDir, marks: abandonsFiles ? [] : known } : undefined;
  const node = await assembleWithSystem({ ...given, ...placement }, directory);
  const { logger } = node.server.options;
  if (conflict) {
    logger.log('warn', conflict);
    node.raft.groupStatus.addPart({ findProblems: () => [{ code: 'settings-conflict', message: conflict }] });
  }
  if (!isOnDisk) return node;
  const developmentMarks = isNamed ? [] : [DEVELOPMENT_MARK];
  const marks = isProduction() ? listSafeguards(given, variables) : developmentMarks;
  const isReplaced = (mark: string): boolean => abandonsFiles || !isMarkOfFiles(mark);
  // A node must also start on a full disk. Its next start writes the marks.
  const marking = writeMarks(dataDir, marks, isReplaced).catch((err: unknown) =>
    logger.log('warn', `could not record the settings in ${dataDir}`, { err }),
  );
  // The program must receive the node before any probe or call is served, so only the end of the node waits.
  node.raft.groupStatus.addPart({ close: () => marking });
  return node;
}

async function assembleWithSystem(
  options: NodeOptions & Placement,
  directory: MarkedDirectory | undefined,
): Promise<DecoraftNode> {
  const { dataDir, logger: given = stderrLogger(), ...description } = options;
  const logger = createSafeLogger(given);
  const { onFatal = (error) => void setImmediate(throwUncaught, offerReset(error, dataDir)) } = options;
  const mode = resolveConsoleMode(options);
  const zone = resolveZone(options.placement?.zone, options, readEnvironment());
  const placement = (options.placement ?? options.groups) && { ...options.placement, zone };
  const node = await assembleNode(
    { ...description, onFatal, ...(placement && { placement }) },
    {
      clock: systemClock,
      random: secureRandom,
      logger,
      storage: (sizes) => (dataDir === IN_MEMORY ? memoryStorage() : durableStorage(dataDir, sizes)),
      replicas:
        dataDir === IN_MEMORY
          ? memoryReplicaStore()
          : durableReplicaStore(getPlacedDirectory(dataDir), { isNested: true, logger }),
      soon: afterEventLoopTurn,
      directory,
    },
  ).catch((thrown: unknown) => {
    throw offerReset(thrown, dataDir);
  });
  // Also without placement, the check of the cluster compares the zones of the voters.
  node.raft.groupStatus.zone = zone;
  const { secret } = node.server.options;
  if (mode)
    addConsole(node, { origins: options.origins ?? [], secret: mode === 'open' ? secret : undefined });
  announceNode(node);
  return node;
}

/** In development, stored data that does not fit the code is often not worth a migration. */
function offerReset(thrown: unknown, dataDir: string): unknown {
  if (!hasCode(thrown, 'SchemaMismatch') || dataDir === IN_MEMORY || isProduction()) return thrown;
  const reset = `In development, you can start over without the data: stop all nodes, and delete ${dataDir} and the data directories of the other nodes.`;
  const { data } = thrown as DecoraftError;
  // The generator repairs that.
  if ('stale' in Object(data)) return thrown;
  const { unregistered } = Object(data) as { unregistered?: string };
  // The reset comes first only for a removed machine. Other mismatches have a remedy that keeps the data.
  if (unregistered !== undefined && !unregistered.startsWith('decoraft.')) {
    const problem = `this node has data of machine ${unregistered}, which is no longer registered`;
    const message = `${problem}. ${reset}\n    If you need the data: ${getErrorMessageWithoutCode(thrown)}`;
    const error = new DecoraftError('SchemaMismatch', message, { data });
    // The frames would only name this function, and each node of a local cluster would print them.
    error.stack = String(error);
    return error;
  }
  return new DecoraftError('SchemaMismatch', `${getErrorMessageWithoutCode(thrown)}\n    ${reset}`, { data });
}
