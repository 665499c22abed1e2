import { cmd, qry, StateMachine } from 'decoraft';

/** Throws at the coins that it receives while it is closed. */
export class Till extends StateMachine {
  private coins = 0;
  private isClosed = true;

  @cmd pay(to: string): void {
    this.coins -= 1;
    if (to === this.key) this.schedule(20, 'receive');
    else this.send(Till, 'tills', to).receive();
  }

  @cmd receive(): void {
    this.coins += 1;
    if (this.isClosed) throw new Error('closed');
  }

  @cmd setClosed(isClosed: boolean): void {
    this.isClosed = isClosed;
  }

  @qry count(): number {
    return this.coins;
  }
}
