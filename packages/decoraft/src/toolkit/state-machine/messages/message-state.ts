/**
 * The replicated state of messages, and its form in snapshots. The head of the section has the counters. Each
 * chunk begins with its {@link CHUNK} kind, and then lists letters, their needs or their errors, after their IDs.
 */
import { ByteReader, ByteWriter, type ErrorCode, getUser, Ledger } from '../../base/index.js';
import type { MessageError, RangeProgress } from '../../protocol/index.js';
import { PIECE_BYTES } from '../fields/state-source.js';
import type { Need } from '../entry/shortage.js';
import { assertUncorrupted, type SectionData } from '../sections/sections.js';
import { type Backlog, countCall, type Message, weighCall } from '../entry/delivery.js';
import type { Semantics } from '../semantics/versions.js';
import { type Mailbox, Mailboxes } from './mailboxes.js';
import { getKind, type Letter, readMessage, tally, writeMessage } from './message.js';

/** A message or timer that cannot run, with the reason. */
export interface StoppedLetter extends Letter {
  /** See `MessageRecord.error`. */
  readonly error: MessageError | undefined;
}

/**
 * A snapshot stores the messages in chunks, and the first byte of a chunk says what it lists. `ready` messages can run,
 * `waiting` ones have a need that is not met, `held` ones wait for the turn of their user, and `paused` ones
 * for an operator.
 */
const CHUNK = { ready: 1, waiting: 2, held: 3, deadLetters: 4, needs: 5, errors: 6, paused: 7 } as const;

/** The bits of the byte that precedes the message of a letter. */
const FLAG = { aside: 1, late: 2 } as const;

export class MessageState {
  /** The highest ID that a letter has received. */
  lastId = 0;
  /** The highest ID that a chain has received. */
  lastChain = 0;
  /** The highest number that a range has received. The child of a split continues the numbers of its parent. */
  lastRange = 0;
  /** The latest ranges of operators that have finished or were cancelled, by their chains, the oldest first. */
  readonly endedRanges = new Map<number, RangeProgress>();
  /** The number of waiting mailboxes that have been checked in vain since the group last changed. */
  checkedCount = 0;
  /** The log time at which the waiting mailboxes are checked again, even if the group has not changed. */
  recheckMs = Infinity;
  readonly mailboxes = new Mailboxes();
  /** The messages and timers whose command has thrown, by ID. */
  readonly deadLetters = new Map<number, StoppedLetter>();
  /** The number and size of the dead letters, without the late ones. */
  readonly failed: Backlog = { count: 0, bytes: 0 };
  /** The part of {@link failed} that counts in the ledgers of users. */
  readonly failedOfUsers: Backlog = { count: 0, bytes: 0 };
  /** The number of dropped messages, by `machine.command`. It keeps no keys, because their entities may be erased. */
  readonly dropped = new Map<string, number>();
  /** The weight of the late letters. */
  #lateWeight = 0;
  /** The part of that weight that users have caused. */
  readonly #lateByUser = new Ledger();

  /** Reads the result of {@link save}. Throws for invalid data. */
  static decode({ chunks = [], head }: SectionData): MessageState {
    const state = new MessageState();
    const reader = new ByteReader(head);
    state.lastId = reader.u53();
    state.lastChain = reader.u53();
    state.lastRange = reader.u53();
    state.checkedCount = reader.u53();
    state.recheckMs = reader.f64();
    for (let left = reader.u32(); left > 0; left--) {
      const chain = reader.u53();
      const reached = reader.u53();
      state.endedRanges.set(chain, { state: reader.u8() === 1 ? 'cancelled' : 'finished', reached });
    }
    while (reader.remaining > 0) state.dropped.set(reader.text(), reader.u53());
    const waiting = new Map<number, Mailbox>();
    for (const chunk of chunks) state.#readChunk(new ByteReader(chunk), waiting);
    return state;
  }

  hasRoomForLate(message: Message, { messages: { maxLate }, quotas }: Semantics): boolean {
    const added = weighCall(message);
    const user = getUser(message.principal);
    const ofUsers = this.#lateByUser.total;
    if (user === undefined) return this.#lateWeight - ofUsers + added <= maxLate;
    const held = this.#lateByUser.get(user);
    const shared = { limit: maxLate, used: ofUsers };
    return !quotas.findExcess({ user, name: 'messages', held, added, shared });
  }

  countDropped(command: string): void {
    this.dropped.set(command, (this.dropped.get(command) ?? 0) + 1);
  }

  addDeadLetter(letter: StoppedLetter): void {
    this.deadLetters.set(letter.id, letter);
    this.#tallyDeadLetter(letter, 1);
  }

  removeDeadLetter(letter: Letter): void {
    this.deadLetters.delete(letter.id);
    this.#tallyDeadLetter(letter, -1);
  }

  /** Returns `undefined` if the group has never had a message. */
  save(): SectionData | undefined {
    if (this.lastId === 0 && this.lastChain === 0 && this.lastRange === 0) return undefined;
    // The snapshot reads the chunks while later entries change the mailboxes, so the lists are copied now.
    const ready = listLetters([...this.mailboxes.ready.toArray(), ...this.mailboxes.ranges.toArray()]);
    const waiting = listLetters(this.mailboxes.waiting.toArray());
    const held = listLetters(this.mailboxes.listHeld());
    const paused = listLetters(this.mailboxes.paused.toArray());
    const deadLetters = [...this.deadLetters.values()];
    const stopped = this.mailboxes.waiting
      .toArray()
      .map(({ first, need, reason }) => ({ ...first, need, error: reason }));
    function* writeLetters(): Iterable<Uint8Array> {
      yield* writeChunks(CHUNK.ready, ready, writeLetter);
      yield* writeChunks(CHUNK.waiting, waiting, writeLetter);
      yield* writeChunks(CHUNK.held, held, writeLetter);
      yield* writeChunks(CHUNK.paused, paused, writeLetter);
      yield* writeChunks(CHUNK.deadLetters, deadLetters, writeLetter);
      yield* writeChunks(CHUNK.needs, stopped, (writer, { need }) => writer.text(JSON.stringify(need)));
    }
    const head = new ByteWriter()
      .u53(this.lastId)
      .u53(this.lastChain)
      .u53(this.lastRange)
      .u53(this.checkedCount)
      .f64(this.recheckMs)
      .u32(this.endedRanges.size);
    for (const [chain, { reached, state }] of this.endedRanges)
      head
        .u53(chain)
        .u53(reached)
        .u8(state === 'cancelled' ? 1 : 0);
    for (const [command, count] of this.dropped) head.text(command).u53(count);
    return {
      head: head.finish(),
      chunks: writeLetters(),
      // Replicas do not compare the errors, whose texts may depend on the version of Node.js.
      texts: writeChunks(CHUNK.errors, [...deadLetters, ...stopped].filter(hasError), writeError),
    };
  }

  /** Unless it is late, a dead letter counts towards the quota of its user until an operator retries or discards it. */
  #tallyDeadLetter({ isLate, message }: Letter, change: 1 | -1): void {
    if (isLate) {
      this.#lateWeight += change * weighCall(message);
      countCall(this.#lateByUser, message, change);
      return;
    }
    tally(this.failed, message, change);
    this.mailboxes.countUnfinished(message, change);
    if (message.principal?.quotas) tally(this.failedOfUsers, message, change);
    countCall(this.mailboxes.byUser[getKind(message)], message, change);
  }

  /** @param waiting The waiting mailboxes that have been read so far, by the IDs of their first letters. */
  #readChunk(reader: ByteReader, waiting: Map<number, Mailbox>): void {
    const kind = reader.u8();
    assertUncorrupted(kind >= CHUNK.ready && kind <= CHUNK.paused, `a chunk has the unknown kind ${kind}`);
    while (reader.remaining > 0) {
      const id = reader.u53();
      if (kind === CHUNK.errors) this.#readError(id, reader, waiting.get(id));
      else if (kind === CHUNK.needs) this.#readNeed(id, reader, waiting.get(id));
      else this.#restoreLetter(kind, readLetter(id, reader), waiting);
    }
  }

  #restoreLetter(kind: number, letter: Letter, waiting: Map<number, Mailbox>): void {
    // The error of a dead letter follows in a later chunk.
    if (kind === CHUNK.deadLetters) return this.addDeadLetter({ ...letter, error: undefined });
    const mailbox = this.mailboxes.add(letter);
    if (kind === CHUNK.held) this.mailboxes.hold(mailbox);
    if (kind === CHUNK.paused) this.mailboxes.pause(mailbox);
    if (kind === CHUNK.waiting) waiting.set(mailbox.first.id, mailbox);
  }

  #readNeed(id: number, reader: ByteReader, mailbox: Mailbox | undefined): void {
    assertUncorrupted(mailbox !== undefined, `a need belongs to the missing letter ${id}`);
    this.mailboxes.wait(mailbox, JSON.parse(reader.text()) as Need);
  }

  #readError(id: number, reader: ByteReader, mailbox: Mailbox | undefined): void {
    const error = { code: reader.text() as ErrorCode, message: reader.text() };
    if (mailbox) {
      mailbox.reason = error;
      return;
    }
    const letter = this.deadLetters.get(id);
    assertUncorrupted(letter !== undefined, `an error belongs to the missing dead letter ${id}`);
    this.deadLetters.set(id, { ...letter, error });
  }
}

function listLetters(mailboxes: readonly Mailbox[]): Letter[] {
  return mailboxes.flatMap(({ letters }) => letters.toArray());
}

function writeLetter(writer: ByteWriter, { isAside, isLate, message }: Letter): void {
  writer.u8((isAside ? FLAG.aside : 0) | (isLate ? FLAG.late : 0));
  writeMessage(writer, message);
}

function readLetter(id: number, reader: ByteReader): Letter {
  const flags = reader.u8();
  return {
    id,
    isAside: (flags & FLAG.aside) !== 0,
    isLate: (flags & FLAG.late) !== 0,
    message: readMessage(reader),
  };
}

function hasError(letter: StoppedLetter): letter is Letter & { readonly error: MessageError } {
  return letter.error !== undefined;
}

function writeError(writer: ByteWriter, { error }: { readonly error: MessageError }): void {
  writer.text(error.code).text(error.message);
}

/** Yields chunks of about `PIECE_BYTES`, with the ID of each letter and what `write` adds. */
function* writeChunks<Item extends Letter>(
  kind: number,
  letters: readonly Item[],
  write: (writer: ByteWriter, letter: Item) => void,
): Iterable<Uint8Array> {
  let writer: ByteWriter | undefined;
  for (const letter of letters) {
    writer ??= new ByteWriter(1_024).u8(kind);
    writer.u53(letter.id);
    write(writer, letter);
    if (writer.length < PIECE_BYTES) continue;
    yield writer.finish();
    writer = undefined;
  }
  if (writer) yield writer.finish();
}
