/**
 * The outcomes of commands with idempotency keys: see `keyed-calls.ts` of `protocol/`. Snapshots store the fields of
 * this class, so they are a format that every later release must read.
 */
import {
  bytesToKey,
  createRefusal,
  DecoraftError,
  FIRST_KEYED_COMMAND,
  getMachineQuota,
  hash128,
  keyToBytes,
  type LoggedPrincipal,
} from '../../../base/index.js';
import {
  type EntityAddress,
  type KeyedCall,
  ONCE,
  type Outcome,
  type SlotRange,
} from '../../../protocol/index.js';
import { cmd } from '../../api/decorators.js';
import { StateMachine, type ValueCodec } from '../../api/machine.js';
import { defineOperations } from '../../machines/definition.js';
import type { Semantics } from '../../semantics/versions.js';

/** The memory of a key in addition to its texts. */
const KEY_BYTES = 256;

/** A result of this size is `undefined`, a boolean or a small number. An erasure leaves it. */
export const MAX_TRIVIAL_RESULT_BYTES = 3;

export interface Kept {
  readonly principal: string;
  /** Whether the principal had quotas. */
  readonly isOfUser: boolean;
  readonly key: string;
  /** Identifies the operation and its arguments. */
  readonly request: string;
  readonly time: number;
  readonly status: 'value' | 'too-large' | 'erased' | Extract<Outcome, { kind: 'error' }>['code'];
  /** The encoded result, or the encoded code that the method has thrown. One character per byte. */
  readonly result: string;
  /** See `Outcome.rangeSlots`. The first caller may have stopped waiting for the ranges, so a retry must wait too. */
  readonly rangeSlots?: SlotRange;
  /** See {@link hashEntity}. Set if the result may hold data of an entity. */
  readonly entity?: number;
  /** The number of the principal's next key. */
  next: number;
}

interface Owner {
  bytes: number;
  /** The numbers of its oldest and newest key. */
  first: number;
  last: number;
}

/** A command with its key, at its entry. */
export interface KeyedCommand extends KeyedCall {
  readonly principal: string;
  readonly time: number;
  readonly quotas: LoggedPrincipal['quotas'];
  readonly semantics: Semantics;
}

/** Keeps each key for a day if there is room. A principal never holds more than is free. */
export class KeptKeys extends StateMachine {
  /** By number, which rises with the time. */
  private kept = new Map<number, Kept>();
  /** By {@link getId}. */
  private numbers = new Map<string, number>();
  private owners = new Map<string, Owner>();
  private bytes = 0;
  /** The part of {@link bytes} that users hold. */
  userBytes = 0;
  /** No key has a lower number. */
  private oldest = 0;
  private count = 0;

  /** `KeyedCommands` runs the command inside the arguments instead. */
  @cmd once(): void {}

  /** Removes some keys that have expired, or whose room is needed. */
  makeRoom(command: KeyedCommand): void {
    const { principal, time } = command;
    const rules = command.semantics.idempotencyKeys;
    for (let left = rules.maxRemovals; left > 0 && this.oldest < this.count; left--) {
      const oldest = this.kept.get(this.oldest);
      const isLow =
        rules.maxBytes - this.bytes < rules.lowBytes ||
        this.userBytes > rules.crowdedFraction * getUserRoom(command);
      const ageMs = isLow ? rules.minAgeMs : rules.maxAgeMs;
      if (oldest && time - oldest.time < ageMs) break;
      if (oldest) this.removeOldest(oldest.principal);
      this.oldest += 1;
    }
    for (let left = rules.maxRemovals; left > 0 && this.findProblem(command) !== undefined; left--) {
      if (this.getWaitMs(command) > 0) break;
      this.removeOldest(principal);
    }
  }

  has(command: Pick<KeyedCommand, 'key' | 'principal'>): boolean {
    return this.numbers.has(getId(command));
  }

  /**
   * Returns the outcome of the first command with this key; `undefined` if the key is new.
   *
   * @throws DecoraftError `CommandRejected` if that was another command, or has failed; `ResultTooLarge`;
   *   `Overloaded` if there is no room for a new key.
   */
  find(command: KeyedCommand, codec: ValueCodec): Outcome | undefined {
    const { key } = command;
    const rules = command.semantics.idempotencyKeys;
    const kept = this.kept.get(this.numbers.get(getId(command)) ?? -1);
    if (!kept) {
      const problem = this.findProblem(command);
      if (problem === undefined) return undefined;
      const retryAfterMs = Math.max(1, this.getWaitMs(command));
      const message = `no room for more idempotency keys, so retry in ${retryAfterMs} ms: ${problem}`;
      throw createRefusal('Overloaded', message, { quota: 'keyBytes', retryAfterMs });
    }
    const first = `${FIRST_KEYED_COMMAND} ${JSON.stringify(key)}`;
    if (kept.request !== getRequest(command)) {
      const message = `${first} had another name or other arguments; use a new key for each command`;
      throw new DecoraftError('CommandRejected', message, {
        data: { message, code: 'IdempotencyKeyReused' },
      });
    }
    if (kept.status === 'value') return { kind: 'value', value: keyToBytes(kept.result), ...copySlots(kept) };
    if (kept.status === 'erased')
      throw new DecoraftError('NotFound', `${first} was executed, but its entity and its result were erased`);
    if (kept.status === 'too-large') {
      const message = `${first} was executed, but only results up to ${rules.maxResultBytes} bytes are kept; query the state`;
      throw new DecoraftError('ResultTooLarge', message);
    }
    const message = `${first} has failed; use a new key to try again`;
    const code = kept.result === '' ? undefined : codec.decode(keyToBytes(kept.result));
    throw new DecoraftError(kept.status, message, { data: { message, ...(code !== undefined && { code }) } });
  }

  /** Keeps the outcome of a new key, unless it tells the caller to repeat the command. */
  keep(command: KeyedCommand, outcome: Outcome, codec: ValueCodec, entity?: EntityAddress): void {
    if (outcome.kind === 'error' && ['SchemaMismatch', 'Overloaded', 'Moved'].includes(outcome.code)) return;
    const { key, principal, time } = command;
    const isOfUser = command.quotas !== undefined;
    this.insert({
      principal,
      isOfUser,
      key,
      request: getRequest(command),
      time,
      ...reduce(outcome, codec, command.semantics.idempotencyKeys.maxResultBytes),
      ...(entity && { entity: hashEntity(entity) }),
      next: -1,
    });
  }

  /** Returns the keys among `limit` numbers from `first` on, and the number after them. */
  list(first: number, limit: number): { kept: readonly Kept[]; next: number; isComplete: boolean } {
    const start = Math.max(first, this.oldest);
    const next = Math.min(start + limit, this.count);
    const kept = Array.from({ length: next - start }, (_, at) => this.kept.get(start + at) ?? []).flat();
    return { kept, next, isComplete: next === this.count };
  }

  countKeys(hasPrincipal: (id: string) => boolean): number {
    let count = 0;
    for (const [principal, { first }] of this.owners) {
      if (!hasPrincipal(principal)) continue;
      for (let kept = this.kept.get(first); kept; kept = this.kept.get(kept.next)) count += 1;
    }
    return count;
  }

  /** Returns the numbers of the keys whose results these entities have returned. */
  findResults(entities: readonly EntityAddress[]): readonly number[] {
    if (entities.length === 0) return [];
    const hashes = new Set(entities.map(hashEntity));
    const numbers: number[] = [];
    for (const [number, { entity }] of this.kept) if (entity && hashes.has(entity)) numbers.push(number);
    return numbers;
  }

  /** Removes the keys of principals, and other results. Their keys stay, so that a retry does not run again. */
  erase(principals: readonly string[], results: readonly number[]): void {
    for (const number of results) {
      const kept = this.kept.get(number)!;
      this.kept.set(number, { ...kept, status: 'erased', result: '', entity: 0 });
      this.owners.get(kept.principal)!.bytes -= kept.result.length;
      this.bytes -= kept.result.length;
      if (kept.isOfUser) this.userBytes -= kept.result.length;
    }
    for (const principal of principals) while (this.owners.has(principal)) this.removeOldest(principal);
  }

  /** Keeps a key from the parent of this group: a retry may reach either. */
  adopt(kept: Kept): void {
    if (!this.has(kept)) this.insert({ ...kept, next: -1 });
  }

  private insert(kept: Kept): void {
    const { principal } = kept;
    const number = this.count++;
    const owner = this.owners.get(principal);
    const bytes = countBytes(kept);
    if (owner) {
      this.kept.get(owner.last)!.next = number;
      owner.last = number;
      owner.bytes += bytes;
    } else {
      this.owners.set(principal, { bytes, first: number, last: number });
    }
    this.kept.set(number, kept);
    this.numbers.set(getId(kept), number);
    this.bytes += bytes;
    if (kept.isOfUser) this.userBytes += bytes;
  }

  getBytes(principal: string): number {
    return this.owners.get(principal)?.bytes ?? 0;
  }

  listOwners(): Iterable<string> {
    return this.owners.keys();
  }

  /** Returns the reason why the principal may add no key, if there is one. */
  private findProblem(command: KeyedCommand): string | undefined {
    const { principal: user, quotas, semantics } = command;
    const rules = semantics.idempotencyKeys;
    const held = this.getBytes(user);
    if (held >= rules.maxBytes - this.bytes) return `${JSON.stringify(user)} has used its share`;
    if (!quotas) return undefined;
    const shared = { limit: getUserRoom(command), used: this.userBytes };
    // The size of the result is not known yet, so the last key may exceed the limit.
    const quota = getMachineQuota(quotas) / 2;
    return semantics.quotas.findExcess({ user, name: 'keyBytes', held, added: 1, quota, shared })?.message;
  }

  /** Returns the time until the oldest key of a principal may be removed. */
  private getWaitMs({ principal, semantics, time }: KeyedCommand): number {
    const rules = semantics.idempotencyKeys;
    const owner = this.owners.get(principal);
    return owner ? Math.ceil(this.kept.get(owner.first)!.time + rules.minAgeMs - time) : rules.minAgeMs;
  }

  private removeOldest(principal: string): void {
    const owner = this.owners.get(principal)!;
    const kept = this.kept.get(owner.first)!;
    this.kept.delete(owner.first);
    this.numbers.delete(getId(kept));
    this.bytes -= countBytes(kept);
    if (kept.isOfUser) this.userBytes -= countBytes(kept);
    owner.bytes -= countBytes(kept);
    owner.first = kept.next;
    if (owner.bytes === 0) this.owners.delete(principal);
  }
}

defineOperations(KeptKeys, { format: 1, machine: 'IdempotencyKeys', operations: [ONCE], types: {} });

/** Returns the bytes that all users may fill. Keys take up to twice their counted size in the heap. */
const getUserRoom = ({ quotas, semantics }: KeyedCommand): number =>
  Math.min(semantics.idempotencyKeys.maxBytes, Math.ceil((quotas?.heapBytes ?? Infinity) / 4));

const getId = ({ key, principal }: Pick<Kept, 'key' | 'principal'>): string =>
  `${principal.length}/${principal}${key}`;

/** Has 52 bits, which take less memory than the key, and do not keep it after `destroy()`. */
function hashEntity({ key, machine }: EntityAddress): number {
  return Number.parseInt(hash128(new TextEncoder().encode(key), machine).slice(0, 13), 16);
}

const getRequest = ({ call, fingerprint }: KeyedCall): string =>
  `${call.machine}/${call.operation}/${fingerprint}`;

const countBytes = ({ key, principal, request, result }: Kept): number =>
  KEY_BYTES + 2 * (key.length + principal.length) + request.length + result.length;

/** The state of this machine must share no object with a reply. */
function copySlots({ rangeSlots }: Pick<Kept, 'rangeSlots'>): Pick<Kept, 'rangeSlots'> {
  return rangeSlots ? { rangeSlots: { ...rangeSlots } } : {};
}

/** Drops the text and the data of an error: they may differ between builds, and the state must not. */
function reduce(
  outcome: Outcome,
  codec: ValueCodec,
  maxResultBytes: number,
): Pick<Kept, 'status' | 'result' | 'rangeSlots'> {
  if (outcome.kind === 'value') {
    const fits = outcome.value.length <= maxResultBytes;
    return fits
      ? { status: 'value', result: bytesToKey(outcome.value), ...copySlots(outcome) }
      : { status: 'too-large', result: '' };
  }
  const code: unknown = outcome.data.length > 0 ? Object(codec.decode(outcome.data)).code : undefined;
  const isCode = typeof code === 'number' || (typeof code === 'string' && code.length <= KEY_BYTES);
  return { status: outcome.code, result: isCode ? bytesToKey(codec.encode(code)) : '' };
}
