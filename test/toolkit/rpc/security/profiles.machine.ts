import { cmd, event, qry, StateMachine, sub } from 'decoraft';

export interface Patch {
  name: string;
  pets?: { name: string }[];
}

export type Filter =
  | { items: Filter[]; op: 'and' }
  | { items: Filter[]; op: 'or' }
  | { op: 'is'; value: string };

/** A machine that every user may call, written without suspicion. */
export class Profiles extends StateMachine {
  static override readonly roles = ['*'];

  private readonly byUser: Record<string, Patch & { credits: number }> = {};

  @sub onPosted = event<(topic: string) => Uint8Array>();

  @cmd update(user: string, patch: Patch): void {
    this.byUser[user] = Object.assign({ credits: 0 }, patch);
    if (patch.name === 'nobody') throw new Error('this name is reserved');
  }

  @cmd post(topic: string, bytes: number): void {
    this.onPosted(topic).notify(this.download(bytes));
  }

  @cmd take(bytes: number): Uint8Array {
    return this.download(bytes);
  }

  @qry download(bytes: number): Uint8Array {
    return new Uint8Array(Math.min(bytes, 1_000_000));
  }

  @qry show(user: string): string {
    return JSON.stringify(this.byUser[user] ?? null);
  }

  @qry search(filter: Filter): string {
    return filter.op;
  }

  @qry({ roles: ['analyst'] }) report(filter: Filter): string {
    return filter.op;
  }
}
