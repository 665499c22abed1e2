import { listMembers } from '@decoraft/better-auth/teams';
import {
  cmd,
  event,
  field,
  index,
  type PageRequest,
  qry,
  ref,
  Secret,
  StateMachine,
  sub,
  table,
  type TimerId,
} from 'decoraft';
import { signal, type Steps, Workflow, workflow } from 'decoraft/workflows';
import type { Carrier } from './carrier.service.js';

const CENTURY_MS = 100 * 365 * 86_400_000;
const FEE = 3;

export class Ledger extends StateMachine {
  static readonly singleton = 'ledger';

  private documents = new Map<string, unknown>();
  private password = new Secret('');
  private tickets = 0;
  private postings = table<[string, number], { text: string }, 'text'>({
    indexes: { text: (posting) => posting.text },
  });
  private contracts = table<string, string>();

  @sub onPosted = event<() => string>();
  @sub onTicket = event<() => number>();

  /** A replay must give the command the same time and the same random numbers. */
  @cmd file(name: string, content: unknown, password: Secret): void {
    this.documents.set(name, { content, filed: new Date(), id: this.context.randomUUID() });
    this.password = password;
  }

  /** Version 1 of the rules would store the two views, and version 2 refuses them. */
  @cmd fileWithExcerpt(name: string): void {
    const bytes = new Uint8Array(4);
    this.documents.set(name, [bytes, bytes.subarray(1)]);
  }

  /** Version 2 of the rules would store the value, and version 3 refuses it. */
  @cmd fileRawNumber(name: string): void {
    this.documents.set(name, (JSON as JSON & { rawJSON(text: string): unknown }).rawJSON('1e400'));
  }

  @cmd signContract(name: string, text: string): void {
    this.contracts.set(name, text);
  }

  @cmd post(book: string, text: string): void {
    this.postings.set([book, this.postings.size], { text });
    this.onPosted().notify(text);
  }

  @cmd drawTicket(): number {
    this.tickets += 1;
    this.onTicket().notify(this.tickets);
    return this.tickets;
  }

  @qry countTickets(): number {
    return this.tickets;
  }

  @qry open(name: string) {
    return { document: this.documents.get(name), password: this.password };
  }

  @qry readContract(name: string): string | undefined {
    return this.contracts.get(name);
  }

  @qry list(book: string, page: PageRequest) {
    return this.postings.page({ ...page, prefix: [book] });
  }

  @qry search(startsWith: string) {
    return this.postings.index('text').range({ startsWith, limit: 100 });
  }
}

export class Account extends StateMachine {
  static readonly entities = 'accounts';
  static override readonly access = 'owner';

  private holder = '';
  private labels = new Set<string>();
  @field({ was: 'credit' }) private balance = 0;
  private payments = table<number, { reference: string }, 'reference'>({
    indexes: { reference: { key: (payment) => payment.reference, unique: true } },
  });

  @index({ unique: true }) byHolder() {
    return { key: this.holder };
  }

  @index({ countPrefix: 1 }) byLabel() {
    return { keys: [...this.labels].map((label) => [label, this.holder] as const), value: this.balance };
  }

  @cmd({ creates: true }) open(holder: string, labels: string[]): void {
    this.holder = holder;
    this.labels = new Set(labels);
    this.balance = 100;
  }

  @cmd pay(to: string, amount: number, reference: string): void {
    ref.asSystem(Account, to).book(amount);
    this.book(-amount - FEE);
    this.payments.set(this.payments.size, { reference });
  }

  @cmd({ internal: true }) book(amount: number): void {
    this.balance += amount;
    if (this.balance < 0) throw new Error('the account is overdrawn');
  }

  @cmd donate(to: string): void {
    this.send(Account, to).book(1);
  }

  /** Sends more messages than a user may run in one turn. */
  @cmd collectInterest(days: number): void {
    for (let day = 0; day < days; day++) this.send(Account, this.key).book(1);
  }

  /** Never ends if `step` is 0. */
  @cmd roundUp(step: number): void {
    let rounded = 0;
    while (rounded < this.balance) rounded += step;
    this.balance = rounded;
  }

  /** Returns the index of its entry, plus the offset of its group. */
  @cmd close(): number {
    this.destroy();
    return this.context.index;
  }

  @qry read() {
    const { balance, holder, labels } = this;
    return { holder, labels, balance, payments: this.payments.range({ limit: 100 }) };
  }
}

/** Stays paused, so that its timers and messages are pending. */
export class Mailbox extends StateMachine {
  static readonly entities = 'mailboxes';

  private letters: string[] = [];
  private jubilee: TimerId | undefined = undefined;

  @cmd setReminders(): void {
    this.schedule(1, 'deliver', 'reminder');
    this.jubilee = this.schedule(CENTURY_MS, 'deliver', 'jubilee');
  }

  @cmd cancelJubilee(): boolean {
    return this.jubilee !== undefined && this.cancel(this.jubilee);
  }

  @cmd write(to: string, letter: string): void {
    this.send(Mailbox, to).deliver(letter);
  }

  @cmd circulate(startsWith: string, letter: string): void {
    this.sendEach(Mailbox, { startsWith }).deliver(letter);
  }

  @cmd deliver(letter: string): void {
    this.letters.push(letter);
  }

  @qry read(): string[] {
    return this.letters;
  }
}

export class CardOrder extends Workflow {
  static readonly entities = 'cardOrders';
  static override readonly retentionMs = CENTURY_MS;

  @workflow *run(customer: string): Steps<string> {
    const account = this.asSystem.call(Account, customer);
    yield* account.book(-10).withUndo(() => account.book(10));
    const quote = yield* this.service<Carrier>('carrier').quote();
    const address = yield* this.receive(this.confirm);
    yield* this.sleep(1);
    return `${quote} to ${address}`;
  }

  @signal confirm(address: string): string {
    return address;
  }
}

/** Stays paused, so that its call of a service is pending. */
export class Shipment extends Workflow {
  static readonly entities = 'shipments';

  @workflow *run(customer: string): Steps<string> {
    const quote = yield* this.service<Carrier>('carrier').quote();
    yield* this.asSystem.call(Account, customer).book(-5);
    return quote;
  }
}

/** The key is the ID of an organisation of the login. */
export class Club extends StateMachine {
  static readonly entities = 'clubs';
  static readonly partitioned = true;

  @qry members(): string[] {
    return listMembers(this.key, { limit: 100 }).items.map(({ email, roles }) => `${email} ${roles.join()}`);
  }
}

/** Lives in the placed group `branches`, so it states no name. */
export class Till extends StateMachine {
  private cash = 0;
  private senders = table<number, string>();

  @index byCash() {
    return { key: [this.key.split(' ')[0]!, this.cash] as const, value: this.cash };
  }

  @cmd pass(to: string, amount: number): void {
    this.send(Till, 'tills', to).take(this.key, amount);
  }

  @cmd({ internal: true }) take(sender: string, amount: number): void {
    this.cash += amount;
    this.senders.set(this.senders.size, sender);
  }

  @qry read() {
    return { cash: this.cash, senders: this.senders.range({ limit: 100 }) };
  }
}
