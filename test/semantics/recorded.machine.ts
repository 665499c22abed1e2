/** The recordings have run these classes, so a change of their fields or commands changes the hashes. */
import {
  cmd,
  event,
  index,
  qry,
  rpc,
  RpcService,
  Secret,
  type SessionId,
  StateMachine,
  sub,
  table,
} from 'decoraft';
import { signal, type Steps, Workflow, workflow } from 'decoraft/workflows';

export class Journal extends StateMachine {
  static override readonly roles = ['writer'];

  protected lines: string[] = [];
  /** The ticks at each log index: shows how the timers were divided among the entries. */
  protected ticks = new Map<number, number>();
  protected held = new Map<SessionId, number>();
  /** The limit of each call of `sessionEnded`. */
  protected limits: number[] = [];
  protected values: unknown[] = [];

  protected secret = new Secret('');

  @sub onWritten = event<() => string>();

  override sessionEnded(session: SessionId, limit: number): void | 'more' {
    const left = (this.held.get(session) ?? 0) - limit;
    this.limits.push(limit);
    if (left <= 0) return void this.held.delete(session);
    this.held.set(session, left);
    return 'more';
  }

  /** Fails after its changes if `text` is `wrong`. */
  // decoraft-allow deferred-command-public: tests call it in both ways
  @cmd write(text: string): number {
    const { index: at, ordinal, principal, random, randomUUID, term, time } = this.context;
    this.lines.push([text, principal.id, at, ordinal, term, time, random(), randomUUID()].join(' '));
    this.onWritten().notify(text);
    this.schedule(0, 'tick');
    if (text === 'wrong') throw new Error('not written');
    return this.lines.length;
  }

  /** Overflows the stack after its changes, so that the log has a verdict. */
  @cmd recurse(): void {
    this.lines.push('deeper');
    this.recurse();
  }

  @cmd keepValues(): void {
    const shared = { date: new Date(this.context.time), bytes: Uint8Array.of(1, 2) };
    this.values.push(shared, new Set([shared]), 2n ** 70n, -0.5, undefined, null, 'é😀');
    this.secret = new Secret('kept');
  }

  @cmd hold(count: number): void {
    this.held.set(this.context.session!, count);
  }

  @cmd tickLater(delayMs: number, count: number): void {
    this.cancel(this.schedule(delayMs, 'write', 'cancelled'));
    for (let at = 0; at < count; at++) this.schedule(delayMs, 'tick');
  }

  // decoraft-allow deferred-command-public: tests call it in both ways
  @cmd tick(): void {
    const { index: at } = this.context;
    this.ticks.set(at, (this.ticks.get(at) ?? 0) + 1);
  }

  @cmd pad(length: number): string {
    return '.'.repeat(length);
  }

  @qry list(): string[] {
    return this.lines;
  }

  @qry count(): { ticks: number; holders: number } {
    return {
      ticks: [...this.ticks.values()].reduce((sum, count) => sum + count, 0),
      holders: this.held.size,
    };
  }
}

/** An entity. Its keys are numbers. */
export class Purse extends StateMachine {
  static override readonly access = (_caller: unknown, key: string): boolean => key !== 'closed';
  static override readonly roles = ['writer'];

  protected sum = 0;

  protected gains = table<number, number, 'amount'>({ indexes: { amount: (amount) => amount } });
  @sub onPaid = event<() => number>();

  override sessionEnded(): void {
    this.schedule(0, 'add', 0);
  }

  // decoraft-allow deferred-command-public: tests call it in both ways
  @cmd add(amount: number): void {
    this.sum += amount;
    if (amount > 2) this.gains.set(this.gains.size, amount);
    if (this.sum < 0) throw new Error('overdrawn');
  }

  @cmd addLater(delayMs: number, amount: number): void {
    this.schedule(delayMs, 'add', amount);
  }

  /** Sends 1 to each of the first purses. */
  @cmd pay(count: number): void {
    for (let key = 0; key < count; key++) this.send(Purse, 'purses', String(key)).add(1);
    this.onPaid().notify(this.context.session ?? 0);
  }

  @cmd close(): void {
    this.destroy();
  }

  @index bySum(): { key: number } | undefined {
    return this.sum % 100 > 1 ? { key: this.sum } : undefined;
  }

  @qry getSum(): number {
    return this.sum;
  }
}

/** Fails the first attempt of each step. */
export class Courier extends RpcService {
  readonly #keys = new Set<unknown>();

  @rpc carry(parcel: string): string {
    if (this.#keys.size < this.#keys.add(this.context.idempotencyKey).size) throw new Error('not at home');
    return parcel;
  }
}

/** Uses every kind of step. The ID of a run is the key of a purse. */
export class Errand extends Workflow {
  static override readonly access = 'everybody';
  static override readonly roles = ['writer'];
  /** A node must find the recorded runs in any later year. */
  static override readonly retentionMs = 1e13;

  protected parcel = '';

  @workflow *run(): Steps<string> {
    this.parcel = this.context.randomUUID();
    const courier = this.service<Courier>('courier', { backoffMs: 10 });
    yield* this.all([
      courier.carry(this.parcel),
      this.sleep(5),
      this.asSystem
        .call(Purse, 'purses', this.key)
        .add(0)
        .withUndo(() => this.sleep(0)),
      this.race([this.sleep(1), this.sleep(1e6)]),
    ]);
    const note = yield* this.receive(this.finish);
    yield* this.asSystem.call(Purse, 'purses', '0').add(note === 'wrong' ? -1e9 : 0);
    return note;
  }

  @qry getParcel(): string {
    return this.parcel;
  }

  @signal({ beforeStart: true }) finish(note: string): string {
    return note;
  }
}

/** Continues with new journals, and then waits for a child. */
export class Relay extends Workflow {
  static override readonly access = 'everybody';
  static override readonly roles = ['writer'];

  @workflow *run(journalsLeft: number): Steps<string> {
    if (journalsLeft > 0) return yield* this.continueAsNew(journalsLeft - 1);
    return yield* this.child(Errand, 'errands', '9').run();
  }
}
