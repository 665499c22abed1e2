/** Counts entities, their bytes and their timers for quotas, and refuses commands above a quota. */
import type { CommandPosition } from '../../replica/calls/running-command.js';
import type { OpenTables } from '../../replica/tables/open-tables.js';
import { getUser, type Usage, weighCall } from '../../replica/quotas/holdings.js';
import type { UserQuotas } from '../../replica/quotas/user-quotas.js';
import { ShortageError } from '../../replica/shortage.js';
import type { Entity } from './entity.js';
import {
  addMeasurement,
  addWrite,
  createMeter,
  type Meter,
  needsMeasurement,
  NO_USER,
  sumBytes,
} from './meter.js';
import type { EntityHeader } from './record.js';

/** Above this part of `storedBytes`, each command is measured. A change needs a new `SEMANTICS_VERSION`. */
const EXACT_FRACTION = 0.5;

type Counted = Pick<EntityHeader, 'meter' | 'timers'>;

/** Returns the changes of usage between two headers of an entity, by user. */
export function compareUsage(before: Counted, after: Counted): readonly (readonly [string, Usage])[] {
  const changes = new Map<string, Usage>();
  const add = (user: string | undefined, holding: keyof Usage, amount: number): void => {
    if (!user) return;
    if (!changes.has(user)) changes.set(user, { entities: 0, storedBytes: 0, timers: 0 });
    changes.get(user)![holding] += amount;
  };
  const count = ({ meter, timers }: Counted, other: Counted, sign: 1 | -1): void => {
    add(meter?.creator, 'entities', sign);
    if (meter && meter.shares !== other.meter?.shares)
      for (const [user, bytes] of meter.shares) add(user, 'storedBytes', sign * bytes);
    if (timers !== other.timers)
      for (const timer of timers) add(getUser(timer.principal), 'timers', sign * weighCall(timer));
  };
  count(before, after, -1);
  count(after, before, 1);
  return [...changes].filter(([, change]) => Object.values(change).some(Boolean));
}

interface MeteredOptions {
  readonly quotas: UserQuotas;
  /** Must be awake. */
  readonly entity: Entity;
  readonly tables: OpenTables | undefined;
  readonly version: number;
  readonly position: CommandPosition;
  readonly argumentBytes: number;
}

/** A command of a user, or on an entity that a user has written. Create it before the command runs. */
export class MeteredCommand {
  readonly #options: MeteredOptions;
  readonly #user: string;
  /** Whether the fields from before the command are known, so that it can be refused afterwards. */
  readonly #isExact: boolean;
  meter: Meter;

  constructor(options: MeteredOptions) {
    const { argumentBytes, entity, position, quotas, version } = options;
    const { meter } = entity.header;
    this.#options = options;
    this.#user = getUser(position.principal) ?? NO_USER;
    this.#isExact =
      !entity.exists || quotas.getFraction(position.principal, 'storedBytes', argumentBytes) > EXACT_FRACTION;
    this.meter = meter ?? createMeter(entity.exists ? NO_USER : this.#user, version);
    if (!entity.exists) return;
    if (this.#isExact) entity.keepState();
    // The writer pays neither for earlier commands nor for a migration.
    if (meter?.version !== version || (this.#isExact && meter.writes.length > 0))
      this.#measure(NO_USER, options.tables?.bytes);
  }

  /** Updates {@link meter} after the command. @throws ShortageError The entity has its earlier fields then. */
  verify(tableBytes = 0): void {
    const { argumentBytes, entity, position, quotas } = this.#options;
    const { shares } = this.meter;
    this.meter = addWrite(this.meter, this.#user, argumentBytes);
    const allowedBytes = sumBytes(shares) + sumBytes(this.meter.writes) - tableBytes;
    if (this.#isExact || needsMeasurement(this.meter, position.time) || entity.isLargerThan(allowedBytes))
      this.#measure(this.#user, tableBytes);
    if (!this.#isExact) return;
    const shortage =
      quotas.findShortage(position, 'storedBytes', sumBytes(this.meter.shares) - sumBytes(shares)) ??
      quotas.findShortage(position, 'entities', Number(!entity.exists));
    if (!shortage) return;
    entity.machine = undefined;
    throw new ShortageError(shortage);
  }

  #measure(payer: string, tableBytes = 0): void {
    const { entity, position, version } = this.#options;
    // A user near its quota must gain the space that the next command frees, whatever its caller.
    const timeMs = this.#isExact ? 0 : position.time;
    this.meter = addMeasurement(this.meter, { bytes: entity.measure() + tableBytes, payer, timeMs, version });
  }
}
