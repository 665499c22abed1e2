import { cmd, index, type IndexEntry, qry, StateMachine } from 'decoraft';

export type Status = 'open' | 'paid' | 'expired' | 'abandoned';

export class Order extends StateMachine {
  static override readonly access = 'everybody';
  static override readonly roles = ['*'];

  protected customer = '';
  protected status: Status = 'open';
  protected total = 0;
  protected notes = new Map<string, string[]>();

  @index byStatus(): IndexEntry<[Status, number], string> {
    return { key: [this.status, this.total], value: this.customer };
  }

  /** The orders of one customer. */
  @index({ access: 'owner' }) byCustomer() {
    if (this.customer === '') return undefined;
    return { key: [this.customer, this.total] as const, value: this.notes };
  }

  @index({ access: (caller, [status]) => caller.roles.includes(`sees-${status as Status}`) }) forClerks() {
    return { key: this.status };
  }

  @cmd place(customer: string, total: number): void {
    [this.customer, this.total] = [customer, total];
  }

  @cmd mark(status: Status): void {
    this.status = status;
  }

  @cmd note(topic: string, text: string): void {
    this.notes.set(topic, [...(this.notes.get(topic) ?? []), text]);
    this.schedule(1_000, 'expire');
  }

  @cmd({ internal: true }) expire(): void {
    this.status = 'expired';
  }

  @cmd remove(): void {
    this.destroy();
  }

  @qry read() {
    return { status: this.status, total: this.total, notes: this.notes };
  }

  override sessionEnded(): void {
    if (this.status === 'open') this.status = 'abandoned';
  }
}
