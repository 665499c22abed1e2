import { cmd, ref, type Secret, StateMachine } from 'decoraft';

interface KeyRing {
  code: Secret;
  next?: KeyRing;
}

export class Household extends StateMachine {
  static override readonly access = 'everybody';
  static override readonly roles = ['*'];
  private readonly balances = new Map<string, number>();
  private readonly rings: KeyRing[] = [];

  @cmd bookIn(household: string, member: string): void {
    ref.asSystem(Household, 'households', household).book(member);
  }

  @cmd({ internal: true }) book(member: string): void {
    this.balances.set(member, (this.balances.get(member) ?? 0) + 1);
  }

  /** Makes a cycle. */
  @cmd addRing(code: Secret): void {
    const ring: KeyRing = { code };
    ring.next = ring;
    this.rings.push(ring);
  }
}
