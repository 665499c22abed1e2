import { ByteReader, ByteWriter, type ErrorCode } from '../../../base/index.js';
import type { MessageError } from '../../../protocol/index.js';
import type { Backlog } from './delivery.js';
import { assertUncorrupted } from '../snapshot/replica-snapshot.js';
import type { SectionData } from '../snapshot/sections.js';
import { PIECE_BYTES } from '../../state/state-source.js';
import { type Mailbox, Mailboxes } from './mailboxes.js';
import { getKind, type Letter, readMessage, tally, writeMessage } from './message.js';

/** A message or timer whose command has thrown. */
export interface DeadLetter extends Letter {
  readonly error: MessageError | undefined;
}

/** The first byte of a chunk, which says what its items are. */
const [READY, WAITING, HELD, FAILED, ERRORS] = [1, 2, 3, 4, 5];

/** The replicated state of messages, and its form in snapshots. */
export class MessageState {
  lastId = 0;
  lastChain = 0;
  /** The log time of the next attempts for waiting mailboxes. */
  retryMs = 0;
  readonly mailboxes = new Mailboxes();
  readonly deadLetters = new Map<number, DeadLetter>();
  readonly failed: Backlog = { count: 0, bytes: 0 };

  /** Throws for invalid data. */
  static decode({ chunks = [], head }: SectionData): MessageState {
    const [state, reader] = [new MessageState(), new ByteReader(head)];
    [state.lastId, state.lastChain, state.retryMs] = [reader.u53(), reader.u53(), reader.f64()];
    reader.end();
    for (const chunk of chunks) state.#readChunk(new ByteReader(chunk));
    return state;
  }

  addDeadLetter(letter: DeadLetter): void {
    this.deadLetters.set(letter.id, letter);
    tally(this.failed, letter.message, 1);
    this.mailboxes.byUser[getKind(letter.message)].count(letter.message, 1);
  }

  removeDeadLetter({ id, message }: Letter): void {
    this.deadLetters.delete(id);
    tally(this.failed, message, -1);
    this.mailboxes.byUser[getKind(message)].count(message, -1);
  }

  save(): SectionData | undefined {
    if (this.lastId + this.lastChain === 0) return undefined;
    const ready = listLetters(this.mailboxes.ready.toArray());
    const waiting = listLetters(this.mailboxes.waiting.toArray());
    const held = listLetters(this.mailboxes.listHeld());
    const failed = [...this.deadLetters.values()];
    function* writeLetters(): Iterable<Uint8Array> {
      yield* writeChunks(READY, ready, writeLetter);
      yield* writeChunks(WAITING, waiting, writeLetter);
      yield* writeChunks(HELD, held, writeLetter);
      yield* writeChunks(FAILED, failed, writeLetter);
    }
    return {
      head: new ByteWriter().u53(this.lastId).u53(this.lastChain).f64(this.retryMs).finish(),
      chunks: writeLetters(),
      texts: writeChunks(ERRORS, failed, (writer, { error }) =>
        writer.text(error!.code).text(error!.message),
      ),
    };
  }

  #readChunk(reader: ByteReader): void {
    const kind = reader.u8();
    assertUncorrupted(kind >= READY && kind <= ERRORS, `a chunk has the unknown kind ${kind}`);
    while (reader.remaining > 0) {
      const id = reader.u53();
      if (kind === ERRORS) this.#readError(id, reader);
      else if (kind === FAILED) this.addDeadLetter({ ...readLetter(id, reader), error: undefined });
      else if (kind === HELD) this.mailboxes.hold(this.mailboxes.add(readLetter(id, reader)));
      else this.mailboxes.requeue(this.mailboxes.add(readLetter(id, reader)), kind === WAITING);
    }
  }

  #readError(id: number, reader: ByteReader): void {
    const letter = this.deadLetters.get(id);
    assertUncorrupted(letter !== undefined, `an error belongs to the missing dead letter ${id}`);
    this.deadLetters.set(id, {
      ...letter,
      error: { code: reader.text() as ErrorCode, message: reader.text() },
    });
  }
}

const listLetters = (mailboxes: readonly Mailbox[]): Letter[] =>
  mailboxes.flatMap(({ letters }) => letters.toArray());

const writeLetter = (writer: ByteWriter, { isAside, message }: Letter): ByteWriter =>
  writeMessage(writer.u8(isAside ? 1 : 0), message);

function readLetter(id: number, reader: ByteReader): Letter {
  return { id, isAside: reader.u8() === 1, message: readMessage(reader) };
}

function* writeChunks<Item extends Letter>(
  kind: number,
  items: readonly Item[],
  write: (writer: ByteWriter, item: Item) => unknown,
): Iterable<Uint8Array> {
  for (let at = 0; at < items.length;) {
    const writer = new ByteWriter(1_024).u8(kind);
    for (; at < items.length && writer.length < PIECE_BYTES; at++)
      write(writer.u53(items[at]!.id), items[at]!);
    yield writer.finish();
  }
}
