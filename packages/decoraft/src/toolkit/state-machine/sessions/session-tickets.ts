import { ByteReader, ByteWriter, createRefusal, Heap, NO_BYTES } from '../../base/index.js';
import type { OpenSessionProposal, SessionId, SessionTicket } from '../../protocol/index.js';
import type { Section, SectionData } from '../sections/sections.js';
import type { SemanticsSource } from '../semantics/versions.js';

interface UsedTicket extends SessionTicket {
  readonly session: SessionId;
}

/**
 * Lets each ticket open at most one session, ever. The first commands of a client travel with the request that
 * opens its session, so a second session for the same request would run them again.
 *
 * The memory is bounded: the group drops the oldest tickets of ended sessions, and then refuses all unknown
 * tickets that are as old. So a wrong clock can cause a refusal, but never a second session. (Liskov, Shrira
 * and Wroclawski: "Efficient at-most-once messages based on synchronized clocks".)
 */
export class SessionTickets {
  readonly #core: SemanticsSource;
  /** In the order of their sessions. */
  readonly #used = new Map<string, UsedTicket>();
  readonly #alive = new Map<SessionId, UsedTicket>();
  #ended = createAgeHeap();
  /** The time of the latest dropped ticket; 0 before the first. */
  #droppedUpToMs = 0;

  readonly section: Section = {
    name: 'tickets',
    save: () => this.#save(),
    decode: (data) => this.#decode(data),
  };

  constructor(core: SemanticsSource) {
    this.#core = core;
  }

  /** Whether the proposal repeats one that has opened a session. */
  isRepeat({ ticket }: OpenSessionProposal): boolean {
    return ticket !== undefined && this.#used.has(toKey(ticket));
  }

  /** Returns the session of a repeated proposal. @throws DecoraftError `SessionExpired` if it is too old. */
  findSession({ ticket }: OpenSessionProposal): SessionId | undefined {
    if (!ticket) return undefined;
    const used = this.#used.get(toKey(ticket));
    if (used || ticket.issuedAtMs > this.#droppedUpToMs) return used?.session;
    const { maxEndedTickets } = this.#core.semantics.sessions;
    const message = `the request to open a session is older than the last ${maxEndedTickets} ended sessions`;
    throw createRefusal('SessionExpired', `${message}; open another one`);
  }

  record(id: SessionId, { ticket }: OpenSessionProposal): void {
    if (ticket) this.#add({ ...ticket, session: id }, true);
  }

  sessionRemoved(id: SessionId): void {
    const used = this.#alive.get(id);
    if (!used) return;
    this.#alive.delete(id);
    this.#ended.push(used);
    if (this.#used.size - this.#alive.size <= this.#core.semantics.sessions.maxEndedTickets) return;
    const oldest = this.#ended.take()!;
    this.#used.delete(toKey(oldest));
    this.#droppedUpToMs = Math.max(this.#droppedUpToMs, oldest.issuedAtMs);
  }

  #add(used: UsedTicket, isAlive: boolean): void {
    this.#used.set(toKey(used), used);
    if (isAlive) this.#alive.set(used.session, used);
    else this.#ended.push(used);
  }

  #save(): SectionData | undefined {
    if (this.#used.size === 0) return undefined;
    const writer = new ByteWriter().u53(this.#droppedUpToMs);
    for (const { issuedAtMs, nonce, session } of this.#used.values()) {
      writer.u53(issuedAtMs).u53(nonce).u53(session);
      writer.u8(Number(this.#alive.has(session)));
    }
    return { head: writer.finish() };
  }

  #decode(data: SectionData | undefined): () => void {
    const reader = new ByteReader(data?.head ?? NO_BYTES);
    const droppedUpToMs = data ? reader.u53() : 0;
    const saved: { used: UsedTicket; isAlive: boolean }[] = [];
    while (reader.remaining > 0) {
      const used = { issuedAtMs: reader.u53(), nonce: reader.u53(), session: reader.u53() as SessionId };
      saved.push({ used, isAlive: reader.u8() === 1 });
    }
    return () => {
      this.#droppedUpToMs = droppedUpToMs;
      this.#used.clear();
      this.#alive.clear();
      this.#ended = createAgeHeap();
      for (const { isAlive, used } of saved) this.#add(used, isAlive);
    };
  }
}

const toKey = ({ issuedAtMs, nonce }: SessionTicket): string => `${issuedAtMs} ${nonce}`;

/** The order is total, so a replica that has restored a snapshot drops the same tickets as the others. */
function createAgeHeap(): Heap<UsedTicket> {
  return new Heap((left, right) => (left.issuedAtMs - right.issuedAtMs || left.session - right.session) < 0);
}
