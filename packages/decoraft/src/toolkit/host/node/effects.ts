import { type Logger, ThrottledLogger } from '../../base/index.js';
import { isSystemMachine, machineId } from '../../protocol/index.js';
import {
  type DeliveryFailed,
  type Effect,
  type EntityFailed,
  type ErrorWithheld,
  type MachineUpgraded,
  type MigrationFailed,
  type RunPaused,
  groupByApplication,
  type HookFailed,
} from '../../state-machine/index.js';
import type { NodeView } from '../common/node-view.js';
import type { DivergenceChecker } from '../snapshots/divergence.js';
import type { SnapshotScheduler } from '../snapshots/snapshots.js';
import type { RaftNodeOptions } from './node-options.js';

const FAILURES = {
  'message-failed': 'a message failed, and is kept as a dead letter',
  'timer-failed': "a timer's command failed, and is kept as a dead letter",
  'message-waits': 'a message waits',
  'timer-waits': 'a timer waits',
  'session-end-failed': 'a machine failed as a session ended',
  'cleanup-failed': 'an entity was erased without its cleanup',
  'entity-failed': 'an entity could not be woken, migrated or indexed',
  'row-failed': 'a row of a table could not be migrated or indexed, or is a duplicate',
  'error-withheld': 'a workflow or one of its steps failed',
} as const;

/** The most paused runs that are logged in one period of a `ThrottledLogger`. One bug may pause every run. */
const MAX_LOGGED_PAUSES = 10;

export interface EffectHandlerParts {
  readonly node: Pick<NodeView, 'isLeader'>;
  readonly checker: Pick<DivergenceChecker, 'due'>;
  readonly snapshots: Pick<SnapshotScheduler, 'adopt' | 'requireCoverage'>;
}

/**
 * Performs the side effects that applying an entry has returned as data: reports, and comparisons of the
 * state.
 */
export class EffectHandler {
  readonly #options: RaftNodeOptions;
  readonly #parts: EffectHandlerParts;
  /** For the failures of timers and messages, which clients can cause. */
  readonly #failureLogger: Logger;
  readonly #pauseLogger: ThrottledLogger;

  constructor(options: RaftNodeOptions, parts: EffectHandlerParts) {
    this.#options = options;
    this.#parts = parts;
    this.#failureLogger = new ThrottledLogger(options.ports.logger, options.ports.clock);
    this.#pauseLogger = new ThrottledLogger(options.ports.logger, options.ports.clock, MAX_LOGGED_PAUSES);
  }

  /** Must be called before any later entry is applied. */
  handle(effects: readonly Effect[]): void {
    for (const effect of effects) {
      if (effect.kind === 'state-check-due')
        this.#parts.checker.due(effect, (view) => this.#parts.snapshots.adopt(view));
      if ('code' in effect && effect.kind !== 'migration-failed') this.#logFailure(effect);
      if (effect.kind === 'machine-agreed' || effect.kind === 'migration-failed')
        this.#reportVersionChange(effect);
      if (effect.kind === 'operator-acted' && this.#parts.node.isLeader) {
        const { action, index, key, operator: principal } = effect;
        this.#options.ports.logger.log('warn', `an operator has ${action}`, { principal, key, index });
      }
      if (effect.kind === 'release-staged' || effect.kind === 'release-dropped') this.#reportStaging(effect);
      if (effect.kind === 'run-paused') this.#logPause(effect);
      if (effect.kind === 'machine-removed') this.#parts.snapshots.requireCoverage(effect.index);
      if (effect.kind === 'entities-purged') this.#parts.snapshots.requireCoverage(effect.index);
    }
    this.#logSwitches(effects.filter((effect) => effect.kind === 'machine-agreed'));
  }

  /**
   * Logs the failure of a command without a caller. It is the same on every server, so only the leader logs
   * it.
   */
  #logFailure(failure: DeliveryFailed | HookFailed | EntityFailed | ErrorWithheld): void {
    if (!this.#parts.node.isLeader) return;
    const { code, kind, message, principal, ...details } = { principal: undefined, ...failure };
    const logger = (principal && this.#options.getUserLogger?.(principal)) ?? this.#failureLogger;
    logger.log('warn', `${FAILURES[kind]}: ${code}: ${message}`, details);
  }

  #logPause({ key, machine, reason }: RunPaused): void {
    if (!this.#parts.node.isLeader) return;
    // A user chooses the ID of a run, so the ID must not be in a command that an operator pastes into a shell.
    const message = `a run of ${machine} has paused: ${reason}; run \`npx decoraft work runs list ${machine} --state paused\``;
    this.#pauseLogger.logOnce(`${machine}/${key}: ${reason}`, 'warn', message, { machine, key });
  }

  #reportStaging({
    application,
    index,
    kind,
    release,
  }: Extract<Effect, { kind: `release-${string}` }>): void {
    const message =
      kind === 'release-staged'
        ? `${application} switches to release ${release} when its indexes are built; \`decoraft status\` shows the progress`
        : `the switch of ${application} to release ${release} was cancelled or replaced`;
    this.#options.ports.logger.log('info', message, { application, index });
    if (kind === 'release-dropped') this.#parts.snapshots.requireCoverage(index);
  }

  /** Writes one line for each application. */
  #logSwitches(changes: readonly MachineUpgraded[]): void {
    for (const [application, own] of groupByApplication(changes.filter((each) => each.hasNewBehaviour))) {
      const [{ index, release }] = own;
      const migrations = own
        .filter(({ from, to }) => from !== to)
        .map(({ from, machine, to }) => `, and the state of ${machine} from version ${from} to ${to}`);
      const message = `${application} switched to release ${release} at index ${index}${migrations.join('')}`;
      this.#options.ports.logger.log('info', message, { application, index });
    }
  }

  /** Called on every server, because each has either switched or not. */
  #reportVersionChange(change: MachineUpgraded | MigrationFailed): void {
    const { onVersion, ports } = this.#options;
    const { application, from, index, machine, to } = change;
    if (change.kind === 'migration-failed') {
      const reason =
        from === to ? `of machine ${machine}` : `the migration of ${machine} to version ${to} failed`;
      const message = `${application} cannot switch to release ${change.release}, because ${reason}`;
      ports.logger.log('error', `${message}: ${change.code}: ${change.message}`, { machine, index });
    }
    // After a snapshot, a restart needs only the code that is active.
    if (change.kind === 'migration-failed' || change.hasNewBehaviour)
      this.#parts.snapshots.requireCoverage(index);
    if (!isSystemMachine(machineId(machine))) onVersion(change);
  }
}
