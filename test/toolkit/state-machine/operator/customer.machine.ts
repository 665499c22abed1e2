import { cmd, index, qry, type Secret, StateMachine, table } from 'decoraft';

export interface Invoice {
  number: string;
  cents: number;
  lines: { text: string }[];
}

export interface Signup {
  name: string;
  email: string;
  plan: string;
  joined: Date;
  password: Secret;
}

export class Customer extends StateMachine {
  protected name = '';
  protected email = '';
  protected plan = '';
  protected joined = new Date(0);
  protected password: Secret | undefined = undefined;
  protected invoices = table<number, Invoice, 'number' | 'subject'>({
    indexes: {
      number: { key: ({ number }) => number, unique: true },
      subject: ({ lines }) => lines[0]!.text,
    },
  });
  protected cards = table<string, { holder: string; digits: Secret }, 'digits'>({
    indexes: { digits: ({ digits }) => digits.reveal() },
  });

  @index byEmail() {
    return { key: this.email };
  }

  @cmd signUp(signup: Signup): void {
    Object.assign(this, signup);
  }

  @cmd bill(number: string, cents: number, text: string): void {
    this.invoices.set(this.invoices.size + 1, { number, cents, lines: [{ text }] });
  }

  @cmd addCard(label: string, digits: Secret): void {
    this.cards.set(label, { holder: this.name, digits });
  }

  @qry getCents(subject: string): number | undefined {
    return this.invoices.index('subject').range({ equals: subject, limit: 1 })[0]?.value.cents;
  }
}
