import { cmd, index, type Principal, qry, StateMachine } from 'decoraft';
import { type Steps, Workflow, workflow } from 'decoraft/workflows';

/** Throws a TypeError in line 6, which the tests look for. */
export function readLast(): number {
  const entries: { credits: number }[] = [];
  return entries[entries.length - 1]!.credits;
}

export class Faulty extends StateMachine {
  static override readonly roles = ['*'];
  static override readonly access = (user: Principal): boolean => user.id !== 'eve' || readLast() > 0;

  private broken = '';

  @index byCredits(): { key: number; value: number } {
    return { key: this.broken === 'index' ? readLast() : 0, value: 0 };
  }

  @cmd refund(): number {
    return readLast();
  }

  @cmd({ internal: true }) refundLater(): void {
    readLast();
  }

  @cmd damage(part: string): void {
    this.broken = part;
    if (part === 'timer') this.schedule(10, 'refundLater');
    if (part === 'message') this.send(Faulty, 'faulty', this.key).refundLater();
  }

  @cmd refuse(hasCode: boolean): void {
    throw hasCode ? Object.assign(new RangeError('sold out'), { code: 'sold-out' }) : new Error('sold out');
  }

  @qry read(): number {
    return readLast();
  }

  override sessionEnded(): void {
    if (this.broken === 'sessionEnded') readLast();
  }
}

export class FaultyFlow extends Workflow {
  static override readonly access = 'everybody';

  @workflow *run(): Steps<number> {
    yield* this.sleep(10);
    return readLast();
  }
}
