/** Finds the remembered results that have read what a command writes. */
import type { RowKey, RowRange } from '../../base/index.js';
import { Intervals } from '../../rows/index.js';
import { ALL_KEYS, type Properties } from '../fields/object-graph.js';
import type { UndoLog } from '../fields/undo-log.js';
import type { RegisteredMachine } from '../machines/registration.js';
import { EXISTENCE, OBJECTS, type ReadSet, type Target, WHOLE_MACHINE, WriteSet } from './reads.js';
import { listItems, type SmallSet, withItem, withoutItem } from './small-set.js';

interface Reader {
  /** Must remove the reader from all its inputs. */
  invalidate(): void;
}

/** A field, a key or a range of rows. It is in the index of its machine for as long as it has a reader. */
export class Input {
  /** Whether it stands for the existence of an entity, which each call of that entity reads. */
  readonly isEntity: boolean;
  /** See `createMark`. */
  mark = 0;
  #readers: SmallSet<Reader>;
  readonly #onUnused: () => void;

  constructor(isEntity: boolean, onUnused: () => void) {
    this.isEntity = isEntity;
    this.#onUnused = onUnused;
  }

  add(reader: Reader): void {
    this.#readers = withItem(this.#readers, reader);
  }

  remove(reader: Reader): void {
    this.#readers = withoutItem(this.#readers, reader);
    if (!this.#readers) this.#onUnused();
  }

  invalidate(): void {
    for (const reader of listItems(this.#readers)) reader.invalidate();
  }
}

/** The inputs within one machine. */
export class MachineInputs {
  readonly #all = new Set<Input>();
  readonly #byTarget = new Map<Target, Map<unknown, Input>>();
  readonly #byRange = new Intervals<Input>();
  /** The machine's fields at the last comparison. Assignments to `this` pass no proxy. */
  #fields: Properties | undefined;

  get isEmpty(): boolean {
    return this.#all.size === 0;
  }

  /** Returns one input for each read. The caller must add a reader to each. */
  open({ instance, keys, ranges }: ReadSet): Input[] {
    const inputs = ranges.map((range) => this.#openRange(range));
    for (const [target, names] of keys) for (const name of names) inputs.push(this.#openKey(target, name));
    if (instance && !this.isEmpty) this.#fields ??= { ...instance };
    return inputs;
  }

  /** Must precede a command of a single machine, which reports its changes to the result. {@link endCommand} follows. */
  beginCommand({ instance }: RegisteredMachine): WriteSet {
    // Fields that the group has not activated yet are reset between commands.
    this.#compareFields(instance);
    return new WriteSet();
  }

  endCommand({ instance, isTransactional }: RegisteredMachine, writes: WriteSet): void {
    if (isTransactional && !writes.isComplete) for (const input of this.#all) input.invalidate();
    this.#compareFields(instance);
    this.#invalidate(WHOLE_MACHINE, ALL_KEYS);
    for (const [target, written] of writes.places) this.#invalidate(target, written);
  }

  /** @param log The writes of a command that has neither created nor removed the entity. By default, all has changed. */
  invalidateEntity(key: string, log?: UndoLog): void {
    if (!this.#byTarget.has(key)) return;
    if (!log) return this.#invalidate(key, ALL_KEYS);
    const { fields, hasChangedObjects } = log.describeWrites();
    for (const field of fields) this.#invalidate(key, field);
    if (hasChangedObjects) this.#invalidate(key, OBJECTS);
  }

  invalidateRow(key: RowKey): void {
    for (const input of this.#byRange.find(key)) input.invalidate();
  }

  #compareFields(instance: object): void {
    const before = this.#fields;
    if (!before) return;
    const now: Properties = { ...instance };
    this.#fields = now;
    for (const name in now)
      if (!(name in before) || !Object.is(before[name], now[name])) this.#invalidate(instance, name);
    for (const name in before) if (!(name in now)) this.#invalidate(instance, name);
  }

  #invalidate(target: Target, key: unknown): void {
    const byKey = this.#byTarget.get(target);
    if (!byKey) return;
    for (const input of key === ALL_KEYS ? byKey.values() : [byKey.get(key), byKey.get(ALL_KEYS)])
      input?.invalidate();
  }

  #openKey(target: Target, key: unknown): Input {
    const byKey = this.#byTarget.get(target) ?? new Map<unknown, Input>();
    const known = byKey.get(key);
    if (known) return known;
    const input: Input = new Input(key === EXISTENCE, () => {
      byKey.delete(key);
      if (byKey.size === 0) this.#byTarget.delete(target);
      this.#remove(input);
    });
    this.#byTarget.set(target, byKey.set(key, input));
    this.#all.add(input);
    return input;
  }

  #openRange(range: RowRange): Input {
    const input: Input = new Input(false, () => {
      removeRange();
      this.#remove(input);
    });
    const removeRange = this.#byRange.add(range, input);
    this.#all.add(input);
    return input;
  }

  #remove(input: Input): void {
    this.#all.delete(input);
    if (this.isEmpty) this.#fields = undefined;
  }
}
