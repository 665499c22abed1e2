import os from 'node:os';
import {
  afterEventLoopTurn,
  compareText,
  createChildLogger,
  emitSafely,
  type EventEmitter,
  IS_LEADER,
  type Logger,
  UNTIMED_SANDBOX,
  PendingWaits,
  secureRandom,
  systemClock,
} from '../../base/index.js';
import {
  addAccess,
  assertCanReplay,
  DiskSpace,
  Duties,
  GroupMeters,
  GroupService,
  GroupState,
  type HostPorts,
  listMembers,
  LocalEventObservers,
  MemberDirectory,
  RaftNode,
  type RaftNodeOptions,
  resolveSettings,
  Volume,
} from '../../host/index.js';
import { localProject } from '../../project/index.js';
import {
  ADMIN_SERVICE,
  checkGroupLimits,
  checkMaxMessageBytes,
  CONFIGURATION_NAME,
  DEFAULT_GROUP,
  getNodeName,
  groupServiceName,
  MASTER_NAME,
  toMemberId,
} from '../../protocol/index.js';
import { nodeId } from '../../raft/index.js';
import { decodeValue, encodeValue, type Method, serviceId } from '../../rpc/index.js';
import { openProcessSandbox } from '../../sandbox/index.js';
import { Configuration, Master } from '../../service/standard/index.js';
import { Replica, shareStack } from '../../state-machine/index.js';
import { createReportMethod } from '../health/report.js';
import { HistoryExpiry } from '../history/history-expiry.js';
import type { LogCopy } from './feature.js';
import { GroupLifecycle, type LifecycleSteps } from './group-lifecycle.js';
import { GroupStatus } from './group-status.js';
import { LogTimeKeeper } from './log-time-keeper.js';
import type { RaftServiceOptions } from './options.js';
import { openCache } from './server-cache.js';
import { processHeap, processMemory } from './process-heap.js';
import { AdminService } from './generated/operations.js';
import { ServerGroups } from './operator-service.js';
import type { RaftEvents } from './raft-events.js';
import { GroupPeerLinks } from './server-links.js';

const LARGE_ENTITY =
  'an entity is larger than 1 MB, so waking it delays other commands; keep data that grows in a table()';
const LARGE_MACHINE =
  'a machine has more than 32 MB in the heap, which every snapshot and restart must process; keep data that grows in a table()';

const volumeByServer = new WeakMap<object, Volume>();
const runningGroupsByServer = new WeakMap<object, Set<object>>();

interface GroupOptions extends RaftServiceOptions {
  readonly group: string;
  readonly logger: Logger;
  /** Emits the group's events. */
  readonly events: EventEmitter<RaftEvents>;
}

export interface AssembledGroup {
  readonly lifecycle: GroupLifecycle;
  readonly status: GroupStatus;
  readonly duties: Duties;
  /** Listeners for events in this process. */
  readonly observers: LocalEventObservers;
  /** Encodes the whole state at once. */
  readonly getStateHash: () => string;
}

/** A replica exists before its log is open, so that machines can register. The start completes it. */
interface LocalState {
  readonly replica: Replica;
  group: GroupState;
}

/**
 * Builds one group on this node and registers its RPC service, without starting it.
 *
 * @throws DecoraftError `InvalidArgument`
 */
export function assembleGroup(options: GroupOptions): AssembledGroup {
  const { group, id, priority = 0, server, storage } = options;
  const settings = resolveSettings(options.settings);
  const limits = options.groupLimits === undefined ? undefined : checkGroupLimits(options.groupLimits);
  const { maxMessageBytes } = server.limits;
  checkMaxMessageBytes(maxMessageBytes);
  const service = serviceId(groupServiceName(group));
  const ports = createPorts(options, service);
  const { channels: links, clock, logger, soon } = ports;
  const { openSandbox = clock === systemClock ? openProcessSandbox : () => UNTIMED_SANDBOX } = options;
  const meters = new GroupMeters(clock, logger);
  const state = createState(options, ports, meters);
  const { replica } = state;
  const duties = new Duties();
  const common = { duties, meters, ports, service, settings };

  const steps: LifecycleSteps = {
    openLog() {
      links.open((payload, call) => rpc.messages.step(payload, call));
      return storage.open({
        nodeId: nodeId(id),
        canRepair: true,
        logger: options.logger,
        onDiskFull: (isFull) => void (rpc.disk.isFull = isFull),
        onDamage(error) {
          // During a start, the restore reports the damage.
          const { node } = lifecycle;
          soon(() => node?.driver.fail(error));
        },
      });
    },
    async openState(log) {
      if (replica.rows.isUsed && log.loadRowEngine) replica.rows.useEngine(await log.loadRowEngine());
    },
    restoreState(log, { hints }) {
      state.group = new GroupState(new MemberDirectory(hints), replica);
      return state.group.restoreNewest(log, () => new Promise((resolve) => soon(resolve)));
    },
    createNode(log, inputs) {
      assertCanReplay(log, replica);
      return new RaftNode({
        ...common,
        ...inputs,
        ...createListeners(options, status, duties),
        id: nodeId(toMemberId(id, log.owner.generation)),
        disk: log.diskId,
        joinedClusterId: log.owner.clusterId,
        group: state.group,
        priority,
        log,
        sandbox: openSandbox({ group, directory: log.directory, logger }),
        shared: links.shared(settings),
        getUserLogger({ id: user, roles }) {
          const account = server.getAccount({ id: user, roles });
          return account && createChildLogger(account.logger, { node: id, group });
        },
        isDiskFull: (): boolean => rpc.disk.isFull,
        defersWork: (): boolean => logTime.isWaiting || rpc.switchWait.defersWork(lifecycle.node!),
        limitCompaction: logCopy?.limitCompaction.bind(logCopy),
      });
    },
    closeState: () => replica.close(),
    assertRunnable: (definition) => replica.upgrades.assertRunnable(definition),
  };
  const lifecycle = new GroupLifecycle({ ...options, ...common, links, steps });
  const volume = getVolume(options);
  const diskSpace = new DiskSpace(volume, () => lifecycle.log?.measureSpace?.(), ports);
  const runningGroups = runningGroupsByServer.getOrInsertComputed(server, () => new Set());
  const rpc = new GroupService({
    ...common,
    diskSpace,
    runningGroups,
    hasRowsOnDisk: () => lifecycle.log?.loadRowEngine !== undefined,
    host: lifecycle,
    maxMessageBytes,
    isRevoked: (principal) => server.isRevoked(principal),
    getAccount: (principal) => server.getAccount(principal),
    limits,
  });

  const isLeader = (): boolean => lifecycle.node?.isLeader ?? false;
  const { indexOffset } = replica;
  const observers = new LocalEventObservers({ soon, logger, decode: decodeValue, indexOffset, isLeader });
  replica.subscriptions.localListener = observers;
  const logTime = new LogTimeKeeper(clock, (jump) => options.events.emit('clockJumped', jump));
  duties.add(logTime, { stopped: () => observers.close() });
  const expiry = new HistoryExpiry({
    group: lifecycle,
    maxHistoryMs: settings.maxHistoryMs,
    findCopy: () => logCopy,
  });
  duties.add(expiry, diskSpace);
  const status = new GroupStatus({
    nodeId: id,
    expiry,
    logTime,
    volume,
    lifecycle,
    meters,
    replica,
    service: rpc,
    duties,
    server,
    settings,
  });
  const features = (options.features ?? []).toSorted((left, right) => compareText(left.name, right.name));
  for (const { attach } of new Set(features)) {
    const part = attach?.(status);
    if (part) status.addPart(part);
  }
  const logCopy: LogCopy | undefined = status.parts.find((part) => part.logCopy)?.logCopy;

  // From now on, callers receive the reason why the node is not ready instead of an unknown service.
  const { wrap = (method: Method) => method } = options.placed ?? {};
  const methods = [
    ...rpc.methods,
    createReportMethod(status),
    ...status.parts.flatMap((part) => part.methods ?? []),
  ]
    .map(addAccess)
    .map(wrap);
  server.register(groupServiceName(group), { methods, ignoresContext: true });
  const groups = ServerGroups.of(server);
  const services = features.flatMap((feature) => Object.entries(feature.services ?? {}));
  groups.add(status, Object.fromEntries([[ADMIN_SERVICE, AdminService], ...services]));
  duties.add({ close: async () => groups.delete(status) });
  // `IS_LEADER` in the handlers of other services refers to the default group.
  if (group === DEFAULT_GROUP) server.wrapHandlers((handle) => IS_LEADER.run(isLeader(), handle));
  return { lifecycle, status, duties, observers, getStateHash: () => state.group.stateHash };
}

/**
 * The main group and the placed groups share a data directory. A group that was added by hand has its own.
 */
function getVolume({ group, placed, server }: GroupOptions): Volume {
  if (!placed && group !== DEFAULT_GROUP) return new Volume();
  const volume = volumeByServer.get(server) ?? new Volume();
  volumeByServer.set(server, volume);
  return volume;
}

function createPorts(options: GroupOptions, service: number): HostPorts & { channels: GroupPeerLinks } {
  const { group, id: node, logger, server, transport } = options;
  const { clock = systemClock, random = secureRandom, soon = afterEventLoopTurn } = options;
  const ownLogger = createChildLogger(logger, { node, group });
  return {
    clock,
    readUptimeMs:
      clock === systemClock && process.platform === 'linux' ? () => os.uptime() * 1_000 : undefined,
    random,
    scheduler: server.scheduler,
    logger: ownLogger,
    heap: processHeap,
    memory: processMemory,
    waits: new PendingWaits(clock, ownLogger),
    channels: new GroupPeerLinks({ server, node, clock, random, logger, soon, transport }, service),
    soon,
  };
}

function createState(
  { features = [], server, settings }: GroupOptions,
  { logger }: HostPorts,
  meters: GroupMeters,
): LocalState {
  const isDevelopment = process.env['NODE_ENV'] !== 'production';
  const replica: Replica = new Replica(
    { encode: encodeValue, decode: decodeValue },
    {
      getExternalHashes: () => state.group.getExternalHashes(),
      cache: openCache(server, resolveSettings(settings)),
      project: localProject,
      features: features.flatMap((feature) => feature.state ?? []),
      onLargeMachine: (machine, bytes) => logger.log('warn', LARGE_MACHINE, { machine, bytes }),
      onLargeEntity: (entity) => logger.log('warn', LARGE_ENTITY, { ...entity }),
      onBug(bug) {
        meters.addBug(bug);
        if (isDevelopment) shareStack(bug);
      },
    },
  );
  const state: LocalState = { replica, group: new GroupState(new MemberDirectory(), replica) };
  const { dispatcher, machines } = replica;
  dispatcher.findObserver = (kind, machine, method) => meters.getMethod(kind, machine.name, method);
  // Clients query a group's machines and configuration through these two.
  const members = () => listMembers(state.group.members, state.group.configuration);
  machines.registerBuiltIn(MASTER_NAME, new Master(() => machines.registered()));
  machines.registerBuiltIn(
    CONFIGURATION_NAME,
    new Configuration({ replica, named: replica.features.named, members }),
  );
  return state;
}

/** Passes each change of the node to the duties, and then to the listeners of the application. */
function createListeners({ events, server }: GroupOptions, status: GroupStatus, duties: Duties) {
  return {
    onState({ leader, role, term }, previous) {
      if (role !== previous.role) {
        duties.notify('leadershipChanged', status.node!);
        emitSafely(() => events.emit('roleChanged', { role, previous: previous.role }));
      }
      if (leader !== previous.leader) {
        if (leader) duties.notify('leaderFound', status.node!);
        emitSafely(() => events.emit('leaderChanged', { leader: getNodeName(leader) || undefined }));
      }
      if (term !== previous.term) emitSafely(() => events.emit('termChanged', { term }));
    },
    onApplied: () => duties.applied(),
    onConfiguration() {
      duties.notify('membersChanged', status.node!);
      server.reportMemberChange();
      emitSafely(() => events.emit('membersChanged', { members: status.members }));
    },
    onVersion: (change) => emitSafely(() => events.emit('versionChanged', change)),
    onDiverged(found) {
      status.meters.hasDiverged = true;
      emitSafely(() => events.emit('diverged', found));
    },
  } satisfies Partial<RaftNodeOptions>;
}
