import {
  type CheckAccess,
  createRefusal,
  DecoraftError,
  getErrorMessage,
  type Wait,
} from '../../base/index.js';
import {
  type Call,
  type Finding,
  getContractHash,
  isBlocked,
  type MachineDefinition,
  type MachineId,
  machineId,
  readContractHash,
  SEMANTICS_MACHINE,
} from '../../protocol/index.js';
import {
  getApplication,
  groupByApplication,
  isWithdrawn,
  type RegisteredMachine,
} from '../../state-machine/index.js';
import { getMemberIds } from '../common/members.js';
import { chooseFirstVersions, isNewGroup } from '../members/first-versions.js';
import {
  getDueVersions,
  getLocalSupportedVersions,
  hashOperationTable,
  listUnfilled,
  type LocalSupportedVersion,
  queryMember,
  type QueryMemberOptions,
  type SupportedVersions,
} from '../members/supported-versions.js';
import type { RaftNode } from '../node/raft-node.js';
import type { Duty } from './duty.js';

/** A machine version that the group cannot switch to yet. */
export interface PendingUpgrade {
  readonly application: string;
  /** Registered name of the machine. */
  readonly machine: string;
  /** The pending version. It may equal the activated one but have another operation table. */
  readonly version: number;
  /** The number of the pending release. Other arguments of a constructor keep that of the active one. */
  readonly release: number;
  /** Members that cannot run it or did not respond; empty if only the hold of upgrades delays it. */
  readonly members: readonly string[];
}

export interface UpgradePlan {
  /** Machine definitions that all members can run. */
  readonly machines: readonly MachineDefinition[];
  readonly waiting: readonly PendingUpgrade[];
}

/** The version of a machine that the group has activated, with the hash of its operation table. */
export interface ActivatedVersion {
  readonly version: number;
  readonly table: string;
}

/**
 * Plans which versions a group can switch to: those that all members offer with the same operation table. If an
 * active machine must wait, its whole application does.
 *
 * @param own The versions that the leader offers.
 * @param others Versions of the other members; `undefined` for a member that did not respond.
 * @param failed Whether the switch to a version has failed before. It is not retried.
 */
export function planUpgrades(
  own: readonly LocalSupportedVersion[],
  activated: (machine: MachineId) => ActivatedVersion | undefined,
  others: ReadonlyMap<string, SupportedVersions | undefined>,
  failed: (offer: LocalSupportedVersion) => boolean = () => false,
): UpgradePlan {
  const machines: MachineDefinition[] = [];
  const waiting: PendingUpgrade[] = [];
  const due = own.filter((offer) => isNew(offer, activated(offer.machine)) && !failed(offer));
  for (const offers of groupByApplication(due).values()) {
    const active = offers.filter(({ machine }) => activated(machine));
    const delayingAll = active.flatMap((offer) => findMembersWithout(offer, others));
    for (const offer of offers) {
      const members = [...new Set([...delayingAll, ...findMembersWithout(offer, others)])];
      if (members.length === 0) machines.push(offer.activated);
      else waiting.push(toPendingUpgrade(offer, members));
    }
  }
  return { machines, waiting };
}

function toPendingUpgrade(offer: LocalSupportedVersion, members: readonly string[]): PendingUpgrade {
  const { activated, application, release, version } = offer;
  return { application, machine: activated.name, version, release, members };
}

export function hasPendingUpgrades(
  own: readonly LocalSupportedVersion[],
  activated: (machine: MachineId) => ActivatedVersion | undefined,
  failed: (offer: LocalSupportedVersion) => boolean = () => false,
): boolean {
  return planUpgrades(own, activated, new Map(), failed).machines.length > 0;
}

function isNew(offer: LocalSupportedVersion, current: ActivatedVersion | undefined): boolean {
  if (!current || offer.version > current.version) return true;
  return offer.version === current.version && offer.table !== current.table;
}

function findMembersWithout(
  offer: LocalSupportedVersion,
  others: ReadonlyMap<string, SupportedVersions | undefined>,
): readonly string[] {
  return [...others].filter(([, other]) => !other || !supports(other, offer)).map(([id]) => id);
}

function supports(
  { offers }: SupportedVersions,
  { machine, table, version }: LocalSupportedVersion,
): boolean {
  return offers.some(
    (other) => other.machine === machine && other.version === version && other.table === table,
  );
}

/** Time between two rounds of queries to the members; doubles while no upgrade is possible. */
const MIN_RETRY_MS = 500;
const MAX_RETRY_MS = 4_000;
/** The time for which a member that does not respond may delay the first commands of a new leader. */
const MAX_QUERY_WAIT_MS = 250;
/** A command that needs a staged release only waits for a short build: it delays all later commands of its session. */
const MAX_BUILD_WAIT_MS = 3_000;

/**
 * Makes the group activate the versions and operation tables of its machines (see `UpgradeMachinesProposal`).
 * The first leader of a group proposes those that all members have. A later leader with another build
 * queries the members and proposes what all of them can run. A member that does not respond delays the
 * upgrade, because it might not support the new version. A build that only registers further machines waits for
 * their first use, so that the previous build can start until then.
 */
export class MachineUpgradeCoordinator implements Duty {
  readonly #options: QueryMemberOptions;
  /** The machine that has failed the switch of each application to this build. A retry would fail again. */
  readonly #failed = new Map<string, MachineId>();
  #waiting: readonly PendingUpgrade[] = [];
  /** Machines for which a call waits. */
  readonly #used = new Set<MachineId>();
  /** See `FirstVersions.disputed`. They count as used, so that an operator sees the wait before any call fails. */
  #disputed: readonly MachineId[] = [];
  /** The round of queries or the proposal in flight. Never rejects. */
  #round: Promise<void> | undefined;
  #firstRounds: PromiseWithResolvers<void> | undefined;
  #nextMs = 0;
  #retryMs = MIN_RETRY_MS;

  constructor(options: QueryMemberOptions) {
    this.#options = options;
  }

  /** Versions that wait for members or for the end of a hold, as of the last round of queries. */
  get waiting(): readonly PendingUpgrade[] {
    return this.#waiting;
  }

  /** Unlike {@link waiting}, this ends with the switch, and not with the next round. */
  isWaiting(node: RaftNode): boolean {
    return this.#waiting.length > 0 && this.#hasDueUpgrades(node, this.#needed);
  }

  waits(node: RaftNode): readonly Wait[] {
    return [...this.#listWaitsForMembers(node), ...listWaitsForCopies(node), ...listWaitsForIndexes(node)];
  }

  /** Other waits for members are part of a deployment, during which the previous release serves. */
  findProblems({ replica }: RaftNode): readonly Finding[] {
    const isRefused = (id: MachineId): boolean =>
      this.#needed.has(id) && !replica.machines.activations.of(id);
    return this.#waiting
      .filter(({ machine, members }) => members.length > 0 && isRefused(machineId(machine)))
      .map(({ machine, members }) => ({
        code: 'deployment-blocked',
        subject: machine,
        message: `calls of ${machine} fail, because ${members.join(', ')} cannot run it`,
        remedy: 'Give all nodes the same build.',
      }));
  }

  #listWaitsForMembers(node: RaftNode): readonly Wait[] {
    return [...groupByApplication(this.#waiting).values()].flatMap(([pending]) => {
      const { members } = pending;
      const subject = describePending(pending, node);
      if (members.length > 0) {
        return {
          what: `all nodes to run ${subject}`,
          details: `${members.join(', ')} cannot run it, or did not respond`,
        };
      }
      if (!node.replica.machines.activations.isHeld) return [];
      return {
        what: `an operator to allow ${subject}`,
        details:
          'all nodes can run it; run `decoraft machine upgrades release`, or call raft.releaseUpgrades()',
      };
    });
  }

  leadershipChanged(node: RaftNode): void {
    if (!node.isLeader) return;
    this.#resetRetry();
    this.#waiting = [];
    // Any difference counts: one that could wait for its first use may become urgent by an entry that is not applied yet.
    const allMachines = new Set(Array.from(node.replica.machines.runnable(), ({ id }) => id));
    if (isNewGroup(node) || this.#hasDueUpgrades(node, allMachines))
      this.#firstRounds ??= Promise.withResolvers();
    void this.#runFirstRounds(node);
  }

  /** Runs two rounds, because the first may precede the replay of the log. Never rejects. */
  async #runFirstRounds(node: RaftNode): Promise<void> {
    await this.#startRound(node);
    if (this.#firstRounds && node.isLeader && !node.containment.hasAppliedInherited)
      await node.reads.linearize('round', { isAwaited: true }).catch(() => undefined);
    if (node.isLeader) await this.#startRound(node);
    this.#admitCommands();
  }

  /**
   * Set while a new leader tries to switch to its build. Commands wait for it, so that the first ones after a
   * restart run the new code. Never rejects.
   */
  get whenSwitched(): Promise<void> | undefined {
    return this.#firstRounds?.promise;
  }

  /**
   * Lets a leader try to switch before it answers queries, so that a new query or argument works directly after a deployment.
   * Returns `undefined` if they need not wait. Never rejects.
   *
   * @throws DecoraftError `NoLeader` for a new query during an election.
   */
  switchForQueries(node: RaftNode, queries: readonly Call[]): Promise<void> | undefined {
    const maySwitch = node.isLeader
      ? this.whenSwitched !== undefined || this.#waiting.length > 0
      : !node.state.leader;
    if (!maySwitch) return undefined;
    const { machines } = node.replica;
    for (const { args, machine, operation } of queries) {
      const found = machines.find(machines.translateId(machine));
      if (!found || found.active === found.newest) continue;
      if (this.whenSwitched) return this.whenSwitched;
      const isAdded = found.newest.operations.has(operation) && !found.active.operations.has(operation);
      // A follower refuses a query with new types, so that its client can adapt it even during an election.
      const needsSwitch = isAdded || (node.isLeader && hasNewestContract(found, operation, args));
      if (!needsSwitch || machines.activations.isHeld) continue;
      if (node.isLeader) return this.trySwitch(node);
      throw createRefusal(
        'NoLeader',
        `no leader has switched ${found.name} to the release with this query yet; retry`,
      );
    }
    return undefined;
  }

  get #needed(): ReadonlySet<MachineId> {
    return new Set([...this.#used, ...this.#disputed]);
  }

  #admitCommands(): void {
    this.#firstRounds?.resolve();
    this.#firstRounds = undefined;
  }

  #hasDueUpgrades(node: RaftNode, used: ReadonlySet<MachineId>): boolean {
    const due = getDueVersions(node.replica, used);
    return hasPendingUpgrades(due, getActivatedVersions(node), this.#getFailed(node));
  }

  /** Followers query the members as well, but only to report {@link waiting}. */
  maintain(node: RaftNode): void {
    const nowMs = this.#options.ports.clock.monotonicMs();
    if (this.#round || nowMs < this.#nextMs) return;
    this.#nextMs = nowMs + this.#retryMs;
    this.#retryMs = Math.min(2 * this.#retryMs, MAX_RETRY_MS);
    if (node.isLeader || !isNewGroup(node)) void this.#startRound(node);
  }

  /**
   * Makes the group activate this leader's build of a machine, if the proposal is the first to use an
   * addition.
   *
   * @param rejection The error of the proposal's check.
   * @returns Resolves when the proposal should be checked again.
   * @throws `rejection` if no upgrade can help. Rejects with `SchemaMismatch` while members or a hold prevent
   *   it.
   */
  async upgradeFor(node: RaftNode, call: Call, rejection: unknown, checkAccess?: CheckAccess): Promise<void> {
    const use = node.replica.checker.findFirstUse(call, checkAccess);
    if (!use) throw rejection;
    await this.#upgrade(node, use.machine, use.name);
  }

  async #upgrade(node: RaftNode, machine: MachineId, call: string): Promise<void> {
    const { machines } = node.replica;
    const refuse = (reason: string): DecoraftError =>
      new DecoraftError(
        'SchemaMismatch',
        `${call}: this call needs the new build of the machine, but ${reason}`,
      );
    machines.assertNotRemoved(machine);
    if (machines.activations.isHeld)
      throw refuse(
        'upgrades are held; run `decoraft machine upgrades release`, or call raft.releaseUpgrades()',
      );
    const { newest } = machines.find(machine)!;
    const running = machines.activations.byApplication.get(getApplication(newest))?.[0];
    if (isWithdrawn(running?.activated, newest.table))
      throw refuse(
        'an operator has rolled it back; deploy a newer release, or run `decoraft rollback --undo`',
      );
    // A round in flight may have started without this machine.
    this.#used.add(machine);
    while (this.#used.has(machine)) await this.#startRound(node);
    if (!node.isLeader) return;
    const staged = machines.staged.find(getApplication(newest));
    if (staged) {
      const reason = 'its release waits for its indexes; retry when `decoraft status` shows it as active';
      const mayWait = node.replica.readClock() - staged.timeMs < MAX_BUILD_WAIT_MS;
      throw mayWait ? createRefusal('Unavailable', `${call}: ${reason}`) : refuse(reason);
    }
    const { members = [] } = this.#waiting.find((wait) => wait.machine === machines.findName(machine)) ?? {};
    if (members.length > 0) {
      throw refuse(`${members.join(', ')} cannot run it, or did not respond; retry when all nodes run it`);
    }
    const own = getLocalSupportedVersions(node.replica).filter((offer) => offer.machine === machine);
    if (hasPendingUpgrades(own, getActivatedVersions(node), this.#getFailed(node))) {
      throw createRefusal('Unavailable', `${call}: the group has not agreed on the new build yet; retry`);
    }
  }

  /** Whether the group will switch to this node's build as soon as its members, and its root, allow that. */
  expectsSwitch(node: RaftNode): boolean {
    if (isNewGroup(node)) return true;
    if (node.replica.machines.activations.isHeld) return false;
    const due = getDueVersions(node.replica, new Set(), { ignoresRoot: true });
    return hasPendingUpgrades(due, getActivatedVersions(node), this.#getFailed(node));
  }

  /** Switches now if all members can, without the pause between two rounds. Never rejects. */
  async trySwitch(node: RaftNode): Promise<void> {
    // A round in flight may have queried a member before its restart.
    await this.#round;
    if (node.isLeader) await this.#startRound(node);
  }

  /** New members may run another build. */
  membersChanged(): void {
    this.#resetRetry();
  }

  /** The edit may have corrected a migration that has failed. */
  classesChanged(node: RaftNode): void {
    this.#failed.clear();
    this.#resetRetry();
    void this.trySwitch(node);
  }

  #resetRetry(): void {
    this.#nextMs = 0;
    this.#retryMs = MIN_RETRY_MS;
  }

  /** A fault costs the proposing leader its term, so the node that sees the failure is usually another one. */
  #getFailed({ replica }: RaftNode): (offer: LocalSupportedVersion) => boolean {
    return ({ application }) => {
      const culprit = this.#failed.get(application);
      // After the removal of that machine, the others can switch.
      if (culprit !== undefined && replica.machines.isRemoved(culprit)) this.#failed.delete(application);
      return this.#failed.has(application) || replica.upgrades.hasFailedForGood(application);
    };
  }

  /** Starts a round, or returns the one in flight. {@link maintain} repeats a round that failed. */
  #startRound(node: RaftNode): Promise<void> {
    const used = this.#needed;
    this.#round ??= this.#runRound(node, used)
      .catch((thrown: unknown) => {
        this.#options.ports.logger.log('debug', 'could not agree on machine versions; retrying', {
          reason: getErrorMessage(thrown),
        });
      })
      .finally(() => {
        this.#round = undefined;
        for (const machine of used) this.#used.delete(machine);
      });
    return this.#round;
  }

  async #runRound(node: RaftNode, used: ReadonlySet<MachineId>): Promise<void> {
    const { replica } = node;
    if (isNewGroup(node)) {
      const first = await chooseFirstVersions(node, this.#options);
      this.#disputed = first.disputed;
      return this.#propose(node, true, first.machines);
    }
    if (!this.#hasDueUpgrades(node, used)) {
      this.#waiting = [];
      return;
    }
    const getOthers = (): readonly string[] =>
      getMemberIds(node.status().configuration).filter((id) => id !== node.id);
    const timer = this.#options.ports.clock.after(MAX_QUERY_WAIT_MS, () => this.#admitCommands());
    const responses = await Promise.all(getOthers().map((id) => queryMember(node, id, this.#options)));
    timer.cancel();
    // Members and activated versions may have changed in the meantime.
    const others = new Map(getOthers().map((id) => [id, responses.find((response) => response?.id === id)]));
    const own = getDueVersions(replica, used);
    const { machines, waiting } = planUpgrades(
      own,
      getActivatedVersions(node),
      others,
      this.#getFailed(node),
    );
    const { isHeld } = replica.machines.activations;
    const held = isHeld ? own.filter(({ activated }) => machines.includes(activated)) : [];
    this.#waiting = [...waiting, ...held.map((offer) => toPendingUpgrade(offer, []))];
    if (!isHeld) await this.#propose(node, false, machines);
  }

  async #propose(node: RaftNode, onlyFirst: boolean, machines: readonly MachineDefinition[]): Promise<void> {
    if (!node.isLeader || machines.length === 0) return;
    const { effects = [] } = await node.proposer.proposeOwn({ kind: 'agree-machines', onlyFirst, machines });
    for (const effect of effects) {
      if (effect.kind !== 'migration-failed') continue;
      const failed = machines.find(({ name }) => name === effect.machine);
      if (failed) this.#failed.set(effect.application, failed.machine);
    }
    this.#resetRetry();
  }
}

function listWaitsForCopies({ replica }: RaftNode): readonly Wait[] {
  return Array.from(listUnfilled(replica), ([application, machine]) => ({
    what: `all copies in ${machine}`,
    details: `the new release of ${application} reads them; they are made once all nodes have this build, unless a hold or a pause is on`,
  }));
}

/** Any client can read a wait, so it names no key. */
function listWaitsForIndexes({ replica }: RaftNode): readonly Wait[] {
  if (replica.machines.staged.all.length === 0) return [];
  // One problem is enough to show that a release is blocked.
  return replica.upgrades.listReleases(1).flatMap(({ application, staged }) => {
    if (!staged) return [];
    const subject = `release ${staged.release} of ${application}`;
    return {
      what: isBlocked({ staged })
        ? `a correction of the data that blocks ${subject}`
        : `the indexes of ${subject}`,
      details: 'see `decoraft status`, or Versions in the console',
    };
  });
}

function describePending(
  { application, machine, release, version }: PendingUpgrade,
  { replica }: RaftNode,
): string {
  const id = replica.machines.translateId(machineId(machine));
  // The semantics have versions, but no releases.
  if (id === SEMANTICS_MACHINE) return `version ${version} of machine ${machine}`;
  const hasActiveNumber =
    replica.machines.activations.byApplication.get(application)?.[0].release === release;
  return hasActiveNumber
    ? `this build of release ${release} of machine ${machine}`
    : `release ${release} of ${application}`;
}

function getActivatedVersions({ replica }: RaftNode): (machine: MachineId) => ActivatedVersion | undefined {
  return (machine) => {
    const activated = replica.machines.activations.of(machine)?.activated;
    if (!activated) return undefined;
    // The active code is new as well, if it replaces a staged release. That happens when a developer undoes an edit.
    const target = replica.machines.findTarget(machine)!.activated;
    return { version: activated.version, table: hashOperationTable(target.table) };
  };
}

/** Whether a call has the types of the newest release, and those differ from the active ones. */
function hasNewestContract(
  { active, newest }: { readonly active: RegisteredMachine; readonly newest: RegisteredMachine },
  id: number,
  args: Uint8Array,
): boolean {
  const hash = readContractHash(args);
  const matches = ({ operations, types }: RegisteredMachine): boolean => {
    const operation = operations.get(id);
    return operation !== undefined && getContractHash(operation, types) === hash;
  };
  return matches(newest) && !matches(active);
}
