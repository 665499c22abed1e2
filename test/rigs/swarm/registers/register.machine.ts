import { cmd, qry, StateMachine } from 'decoraft';

/** The result of `sell` shows which release has run. */
export class Register extends StateMachine {
  private sales = 0;

  @cmd sell(): number {
    this.sales += 1;
    return 1;
  }

  @qry countSales(): number {
    return this.sales;
  }
}
