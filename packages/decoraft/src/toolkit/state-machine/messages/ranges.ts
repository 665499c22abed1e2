/**
 * # Ranges
 *
 * `sendEach` sends one message that has a range of entities in place of a key. That message is called a **range**. It
 * runs no command. In each **step**, it sends an ordinary message to the next few entities, and advances its cursor.
 * Like any letter, it is part of snapshots, counts towards quotas, and can wait, fail or be discarded.
 *
 * Entities may move within an index, and may have several keys there. So a cursor is not enough:
 *
 * - A range marks each entity that it reaches, and skips marked entities.
 * - It also skips the entities that were created after its arrival. So it ends, whatever its command does.
 * - An entity may move to a place before the cursor. So the range repeats its **pass** until a pass finds nothing new.
 *
 * Each part of a split group runs its own copy of a range. So the client of the sending command waits until all copies
 * have arrived: see `client/range-wait.ts`. `range-queue.ts` decides which range takes the next step.
 */
import { assertInvariant, DecoraftError } from '../../base/index.js';
import { type Call, OPERATOR_NAME, type RangeProgress } from '../../protocol/index.js';
import { type EntityRange, isRange, type Message, type RangeMessage } from '../entry/delivery.js';
import type { RangeReader } from '../instances/instances.js';
import type { Resources } from './capacity.js';
import { type Letter, weigh } from './message.js';
import type { MessageState } from './message-state.js';
import { formatCommand, listMailboxes, listPending } from './selection.js';

export interface RangeGroup extends Resources {
  readonly dispatcher: {
    resolve(kind: 'cmd', call: Call): { readonly dropIfMissing: boolean; read(args: Uint8Array): unknown };
  };
}

interface Step {
  /** One for each entity that the step has reached. */
  readonly messages: readonly Message[];
  /** The range with its new cursor; `undefined` at its end. */
  readonly rest: EntityRange | undefined;
  /** The work of the step and its messages: see `roundBudget`. */
  readonly cost: number;
}

const isOperatorRange = (message: Message): message is RangeMessage =>
  isRange(message) && message.sender === OPERATOR_NAME;

export class Ranges {
  readonly #core: RangeGroup;
  /** A restore replaces the state, so this class reads it through its owner. */
  readonly #owner: { readonly state: MessageState };

  constructor(core: RangeGroup, owner: { readonly state: MessageState }) {
    this.#core = core;
    this.#owner = owner;
  }

  /** Returns the reason why the active release cannot continue a range. It then fails once, and not for each entity. */
  findError(message: RangeMessage): DecoraftError | undefined {
    try {
      this.#core.dispatcher.resolve('cmd', message).read(message.args);
    } catch (thrown) {
      return DecoraftError.from(thrown);
    }
    const { index } = message.range;
    const activeId = index && this.#findReader(message)?.findIndexId(index.operation);
    if (activeId === index?.id) return undefined;
    // The keys of a changed index may have another meaning, and the command may delete data.
    const problem =
      activeId === undefined
        ? 'removed the index of this range; roll back and retry it, or discard it and run `decoraft machine each`'
        : 'changed the index of this range; retry it if it still selects the right entities';
    return new DecoraftError('NotFound', `${formatCommand(this.#core, message)}: a release has ${problem}`);
  }

  /**
   * Returns the reason why a range must wait for other messages. Among ranges, it only waits for those with more
   * hops, so the deepest range of a cascade can always continue.
   */
  findObstacle({ chain, hops, principal }: Message): string | undefined {
    const { features, limits, messages, quotas, semantics } = this.#core;
    const { mailboxes } = this.#owner.state;
    const { backlogs } = features.ownership;

    const maxOutgoing = semantics.ranges.outgoingFraction * limits.current.messages;
    if (features.ownership.getOutgoing().count > maxOutgoing)
      return 'other parts of the group have yet to take earlier messages';

    const ofChain = mailboxes.findChain(chain);
    const causedBytes = ofChain ? weigh(ofChain) - weigh(ofChain.ranges) : 0;
    const maxBytes = this.#isCrowded ? 0 : semantics.messages.largeFraction * messages.capacity.budgetBytes;
    if (causedBytes > maxBytes) return 'too many of the messages that it has caused are pending';

    if (!principal?.quotas) return undefined;
    if (hops < quotas.getMinRangeHops(principal))
      return 'failed or pending messages fill the quota of its user; resolve those, or raise quotas.messages';
    if (hops < (backlogs?.getRemoteRangeHops(principal.id) ?? 0))
      return 'its user has too many messages in another part of the group';
    return undefined;
  }

  /** Selects and marks the next entities of a range that has no error. */
  takeStep(message: RangeMessage): Step {
    const { state } = this.#owner;
    const { entryCost, roundBudget, rowCost, rowsPerStep } = this.#core.semantics.ranges;
    const reader = this.#findReader(message);
    assertInvariant(reader !== undefined, 'a range without an error has an active class');
    const { range } = message;
    const maxCount = this.#hasRoomForBatch(message) ? rowsPerStep : 1;
    const rows = reader.list(range, rowsPerStep);
    const isUnfinished = (number: number): boolean => state.mailboxes.unfinishedRanges.has(number);
    const messages: Message[] = [];
    let { after } = range;
    let cost = rowCost;
    for (const { key, position } of rows) {
      after = position;
      cost += rowCost;
      if (!reader.reach(key, range, isUnfinished)) continue;
      messages.push(this.#addressTo(key, message));
      cost += 1 + entryCost * reader.countEntries(key);
      if (messages.length === maxCount || cost >= roundBudget) break;
    }
    const sent = range.sent + messages.length;
    const hasMore = rows.length === rowsPerStep || after !== (rows.at(-1)?.position ?? after);
    if (hasMore) return { messages, cost, rest: { ...range, after, sent } };
    // No entity can move during a pass that has only one step.
    const needsPass = range.index !== undefined && range.after !== '' && sent > range.sentBeforePass;
    const rest = needsPass ? { ...range, after: '', sent, sentBeforePass: sent } : undefined;
    if (!rest) this.recordEnd({ ...message, range: { ...range, sent } }, 'finished');
    return { messages, cost, rest };
  }

  /** Keeps the result of an operator's range for {@link findProgress}. Ignores any other message. */
  recordEnd(message: Message, state: 'finished' | 'cancelled'): void {
    if (!isOperatorRange(message)) return;
    const { endedRanges } = this.#owner.state;
    endedRanges.set(message.chain, { state, reached: message.range.sent });
    const surplus = [...endedRanges.keys()].slice(0, -this.#core.semantics.ranges.maxEnded);
    for (const chain of surplus) endedRanges.delete(chain);
  }

  /** Finds an operator's range by its chain, which is the same in all parts of a split group. */
  findProgress(chain: number): RangeProgress | undefined {
    const stored = this.#owner.state;
    const letters = {
      running: listPending(stored, { state: 'running' }),
      failed: stored.deadLetters.values(),
    };
    for (const state of ['running', 'failed'] as const)
      for (const { error, message } of letters[state])
        if (message.chain === chain && isOperatorRange(message))
          return { state, reached: message.range.sent, error };
    return stored.endedRanges.get(chain);
  }

  /** Whether a range has sent this message, and its entity has since been destroyed, or has left the range. */
  isObsolete(message: Message): boolean {
    const { key, range } = message;
    if (!range || key === undefined) return false;
    return this.#findReader(message)?.contains(key, range) === false;
  }

  /** Returns a failed range for a retry. It begins a pass over the active index, and skips the marked entities. */
  renew(message: RangeMessage): RangeMessage {
    const { index } = message.range;
    const id = index && this.#findReader(message)?.findIndexId(index.operation);
    if (!index || id === undefined) return message;
    return { ...message, range: { ...message.range, index: { ...index, id }, after: '' } };
  }

  /**
   * A cursor has the key of an entity, and its key in the index. A stopped range could keep both long after that entity
   * was deleted. This moves each cursor back to the nearest existing entity, so the same entities follow the cursor.
   */
  forgetDeletedKeys(): void {
    if (!this.#core.features.ownership.isReady) return;
    const { deadLetters, mailboxes } = this.#owner.state;
    for (const letter of deadLetters.values()) deadLetters.set(letter.id, this.#moveCursorBack(letter));
    for (const { letters } of listMailboxes(mailboxes, 'running'))
      for (let entry = letters.firstEntry; entry; entry = entry.after)
        entry.item = this.#moveCursorBack(entry.item);
  }

  #moveCursorBack<Item extends Letter>(letter: Item): Item {
    const { message } = letter;
    if (!isRange(message) || message.range.after === '') return letter;
    const after = this.#findReader(message)?.findLastPosition(message.range) ?? '';
    return { ...letter, message: { ...message, range: { ...message.range, after } } };
  }

  get #isCrowded(): boolean {
    return weigh(this.#owner.state.mailboxes.total) > this.#core.messages.capacity.budgetBytes;
  }

  /** Each message of a batch may send further ranges, and so may theirs. With little room, a step sends only one. */
  #hasRoomForBatch(message: Message): boolean {
    const { quotas, semantics } = this.#core;
    const { batchFraction, maxBatchArgumentBytes, rowsPerStep } = semantics.ranges;
    if (this.#isCrowded || message.args.length > maxBatchArgumentBytes) return false;
    return quotas.getFraction(message.principal, 'messages', rowsPerStep) <= batchFraction;
  }

  #addressTo(key: string, message: RangeMessage): Message {
    const { codec, time } = this.#core;
    const values = codec.decode(message.args) as unknown[];
    const args = new Uint8Array(codec.encode(values.with(0, key)));
    // The cursor names another entity, which may be erased while this message is a dead letter.
    const range = { ...message.range, after: '' };
    return { ...message, args, key, range, timeMs: time, hops: message.hops + 1 };
  }

  /** Returns `undefined` if an operator has removed the machine. */
  #findReader({ machine }: Message): RangeReader | undefined {
    const { machines } = this.#core;
    return machines.activations.of(machine) && machines.getInstances(machine).keys?.ranges;
  }
}
