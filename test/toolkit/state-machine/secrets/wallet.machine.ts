import { cmd, event, index, qry, Secret, StateMachine, sub, table } from 'decoraft';
import { signal, type Steps, Workflow, workflow } from 'decoraft/workflows';
import { causeBug } from '../../../support/bug.js';
import { z } from 'zod';
import type { Issuer } from './issuer.service.js';

export interface StoredCard {
  label: string;
  number: Secret;
}

const refusesAll = z.instanceof(Secret).superRefine((card, context) => {
  context.addIssue({ code: 'custom', message: `${card.reveal()} has a wrong checksum` });
});

export class CardWallet extends StateMachine {
  @sub onSaved = event<() => StoredCard>();
  protected card: StoredCard = { label: '', number: new Secret('') };
  protected untyped: unknown[] = [];
  protected readonly history = table<number, StoredCard>();

  @cmd save(card: StoredCard): Secret {
    this.card = card;
    this.untyped.push(new Map([['number', card.number]]));
    this.history.set(this.history.size, card);
    this.onSaved().notify(card);
    return card.number;
  }

  @cmd rename(label: string): Secret {
    this.card.label = label;
    return this.card.number;
  }

  @cmd spread(): void {
    this.schedule(3_600_000, 'decline', this.card.number);
    this.send(CardWallet, 'wallets', 'other').decline(this.card.number);
  }

  @cmd({ internal: true }) decline(number: Secret): void {
    this.card.number = number;
    const data = { number, quoted: number.reveal() };
    throw Object.assign(new Error(`declined ${number.reveal()}`), { code: 'declined', data });
  }

  @cmd crash(): bigint {
    return BigInt(this.card.number.reveal());
  }

  @cmd({ input: refusesAll }) validate(number: Secret): void {
    this.card.number = number;
  }

  @qry read(): StoredCard {
    return this.card;
  }

  @qry wasUsed(number: Secret): boolean {
    return this.history.range({ limit: 9 }).some(({ value }) => value.number.equals(number));
  }

  @index byLabel() {
    return { key: this.card.label, value: this.card.number };
  }
}

export class CardSignup extends Workflow {
  @workflow *run(card: Secret, ending: 'return' | 'throw' | 'crash' | 'retry'): Steps<Secret[]> {
    // A later command throws the errors that quote this text.
    const text = card.reveal();
    const key = yield* this.service<Issuer>('issuer').issue(card, ending === 'retry');
    const pin = yield* this.receive(this.confirm);
    if (ending === 'throw') throw new Error(`refused ${text}`);
    if (ending === 'crash') causeBug(text);
    return [card, key, pin];
  }

  @signal confirm(pin: Secret): Secret {
    return pin;
  }
}
