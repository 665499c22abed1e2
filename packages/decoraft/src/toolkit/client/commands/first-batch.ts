import { DecoraftError, mayBeInLog, type WaitQueue } from '../../base/index.js';
import {
  type BatchResponse,
  MAX_FIRST_CALLS,
  NOT_LOGGED,
  type OpenSessionProposal,
  type SessionTicket,
} from '../../protocol/index.js';
import { encodeCall, type GroupCallContext } from '../connection/group-call.js';
import type { Route } from '../connection/nodes.js';
import { isTransient } from '../connection/retry.js';
import type { InFlightWindow } from './in-flight-window.js';
import type { PendingCommand } from './pending-command.js';

/** Fits any limit on the size of messages, and the first packets of a connection. */
const MAX_ARGUMENT_BYTES = 8_192;

/** Commands that may have run as the first ones of a session. */
export interface SentBatch {
  readonly ticket: SessionTicket;
  readonly commands: readonly PendingCommand[];
  readonly route: Route;
  /** The replies to the commands. Without them, the commands must be repeated in the ticket's session. */
  response?: BatchResponse;
}

/** Whether the queued commands may be sent now, in the session that a proposal opens. */
type MayCarry = (proposal: OpenSessionProposal) => boolean;
type Send = (proposal: OpenSessionProposal) => Promise<BatchResponse>;

/**
 * Sends the first commands of a client with the request that opens its session, which saves two round trips.
 *
 * Only the first attempt carries commands. It also has a *ticket*, a random ID. If its outcome is unknown,
 * later attempts send that ticket, and so find the same session. The pipeline repeats the commands there.
 */
export class FirstBatch {
  readonly #context: GroupCallContext;
  readonly #queue: WaitQueue<PendingCommand>;
  readonly #window: InFlightWindow;
  readonly #mayCarry: MayCarry;
  #isFirstAttempt = true;
  #sent: SentBatch | undefined;

  /** @param queue The commands stay in it until the session is open. */
  constructor(
    context: GroupCallContext,
    queue: WaitQueue<PendingCommand>,
    window: InFlightWindow,
    mayCarry: MayCarry,
  ) {
    this.#context = context;
    this.#queue = queue;
    this.#window = window;
    this.#mayCarry = mayCarry;
  }

  /** Whether an attempt has carried commands, so that the next attempt must find the same session. */
  get isSent(): boolean {
    return this.#sent !== undefined;
  }

  /** Lets the opening of the next session carry commands again. */
  renew(): void {
    this.#isFirstAttempt = !this.#sent;
  }

  /** Returns and forgets the sent batch. Its commands may only be repeated in the session of its ticket. */
  take(): SentBatch | undefined {
    const sent = this.#sent;
    this.#sent = undefined;
    return sent;
  }

  /** Makes one attempt to open the session. */
  async open(proposal: OpenSessionProposal, route: Route, send: Send): Promise<BatchResponse> {
    const { ports, seen } = this.#context;
    const issuedAtMs = route.channel.serverTimeMs;
    const commands = this.#isFirstAttempt && this.#mayCarry(proposal) ? this.#queue.toArray() : [];
    this.#isFirstAttempt = false;
    if (!issuedAtMs || !this.#canCarry(commands)) return send({ ...proposal, ticket: this.#sent?.ticket });
    const ticket = { issuedAtMs, nonce: Math.floor(ports.random() * Number.MAX_SAFE_INTEGER) };
    const calls = commands.map(({ args, call }) => encodeCall(call, args!));
    const sent: SentBatch = { ticket, commands, route };
    this.#sent = sent;
    for (const command of commands) command.mayHaveHappened = true;
    try {
      const response = await send({ ...proposal, ticket, first: { cluster: seen.cluster, calls } });
      const [opened, ...replies] = response.replies;
      if (opened!.outcome.kind === 'error' || replies[0]?.index === NOT_LOGGED) this.#discard();
      else sent.response = { ...response, replies };
      return response;
    } catch (thrown) {
      // Permanent errors are rejections before anything was logged.
      if (!isTransient(thrown) || !mayBeInLog(DecoraftError.from(thrown))) this.#discard();
      throw thrown;
    }
  }

  /** Forgets a batch that has certainly not run. */
  #discard(): void {
    for (const command of this.take()?.commands ?? []) command.mayHaveHappened = false;
  }

  /** Whether all commands fit. Otherwise none is carried, so commands called together remain one batch. */
  #canCarry(commands: readonly PendingCommand[]): boolean {
    const bytes = commands.reduce((sum, command) => sum + command.bytes, 0);
    return (
      commands.length > 0 &&
      commands.length <= MAX_FIRST_CALLS &&
      bytes <= MAX_ARGUMENT_BYTES &&
      this.#window.hasRoom(commands.length - 1, bytes) &&
      commands.every(({ createProposal, options }) => !createProposal && !options.metadata)
    );
  }
}
