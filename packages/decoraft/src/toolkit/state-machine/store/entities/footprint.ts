import type { CompactBytes, RowSource } from '../../../rows/index.js';
import type { RegisteredMachine } from '../../machines/registration.js';
import { weighState } from '../../fields/memory.js';
import { getTable } from '../../fields/table-fields.js';
import type { EntityHeader } from './record.js';

/** The heap of an empty entity: its instance and its bookkeeping. */
const OVERHEAD_BYTES = 704;
/** The field of a table, or the function of one of its indexes. The rows are counted elsewhere. */
const TABLE_BYTES = 64;
/** The share of a record in the totals of the rows. */
const DIGEST_BYTES = 128;
export const TIMER_BYTES = 256;
const SHARE_BYTES = 128;
const ENTRY_BYTES = 192;

interface Measured extends Pick<RowSource, 'stored'> {
  readonly header: EntityHeader;
  readonly machine: RegisteredMachine | undefined;
  readonly record: CompactBytes | undefined;
}

/**
 * The memory of one entity: its last measurement, plus all that was stored since. It is measured again when it
 * may have doubled, so a command costs in proportion to what it stores.
 */
export class Footprint {
  /** At least the result of `Entity.measure`. A `MeteredCommand` lowers it. Differs between replicas. */
  maxStateBytes = Infinity;
  isCached = false;
  #measuredBytes = 0;
  #addedBytes = Infinity;
  /** No measurement shows that a part of a string keeps the whole argument. Only sleep frees those. */
  #argumentBytes = 0;

  grow(bytes: number): void {
    this.maxStateBytes += bytes;
    this.#addedBytes += bytes;
  }

  addArguments(bytes: number): void {
    this.#argumentBytes += bytes;
  }

  estimate({ header, machine, record, stored }: Measured): number {
    if (this.#addedBytes > this.#measuredBytes) {
      this.#addedBytes = 0;
      this.#measuredBytes = OVERHEAD_BYTES + (machine ? weighInstance(machine) : 0);
      for (const { args } of header.timers) this.#measuredBytes += TIMER_BYTES + args.length;
    }
    // A changed entity keeps a small old record until it is written back.
    const stateBytes = record?.length ?? (typeof stored === 'string' ? stored.length : DIGEST_BYTES);
    const meterBytes = header.meter
      ? SHARE_BYTES * (header.meter.shares.length + header.meter.writes.length)
      : 0;
    let entryBytes = 0;
    for (const { key, value } of header.entries) entryBytes += ENTRY_BYTES + key.length + value.length;
    return (
      this.#measuredBytes + entryBytes + meterBytes + this.#addedBytes + this.#argumentBytes + stateBytes
    );
  }
}

function weighInstance({ instance, tables }: RegisteredMachine): number {
  let bytes = weighState(Object.values(instance));
  for (const name of tables)
    bytes += TABLE_BYTES * (1 + Object.keys(getTable(instance, name).indexes).length);
  return bytes;
}
