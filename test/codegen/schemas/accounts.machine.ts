import { cmd, qry, rpc, RpcService, StateMachine, type InputSchema } from 'decoraft';
import * as v from 'valibot';
import { z } from 'zod';

/** Tests change it, and read the values that `probe` has received. */
export const probing = { values: [] as unknown[], validate: (value: unknown): object => ({ value }) };

const probe: InputSchema = {
  '~standard': {
    version: 1,
    validate(value) {
      probing.values.push(value);
      return probing.validate(value);
    },
  },
};
const name = z.string().trim().toLowerCase().min(2);
const account = z.object({
  name,
  emails: z.array(z.email()),
  plan: z.enum(['free', 'paid']).default('free'),
});

export class Accounts extends StateMachine {
  static override readonly access = 'everybody';
  static override readonly roles = ['user'];
  private readonly accounts: z.input<typeof account>[] = [];
  private readonly notes: string[] = [];

  @cmd({ input: account }) open(added: z.input<typeof account>): number {
    return this.accounts.push(added);
  }

  // decoraft-allow deferred-command-public: tests call it in both ways
  @cmd({ input: probe }) note(text: string): number {
    return this.notes.push(text);
  }

  @cmd noteLater(text: string): void {
    this.schedule(10, 'note', text);
    this.send(Accounts, 'accounts').note(text);
  }

  @cmd({ input: [undefined, v.optional(v.pipe(v.number(), v.maxValue(9)), 3), z.array(name).max(2)] })
  join(first: string, count?: number, ...names: string[]): string {
    return [first, count, ...names].join();
  }

  @qry({ input: name }) find(wanted: string): z.input<typeof account> | undefined {
    return this.accounts.find((each) => each.name === wanted);
  }

  @qry getNotes(): string[] {
    return this.notes;
  }
}

export class Mailer extends RpcService {
  static override readonly roles = ['user'];

  @rpc({ input: [name, probe] }) greet(user: string, text: string): string {
    return `${text} ${user}`;
  }

  @rpc({ input: [name, v.pipe(v.string(), v.minLength(1))] })
  async list(users: AsyncIterable<string>, separator: string): Promise<string> {
    const all: string[] = [];
    for await (const user of users) all.push(user);
    return all.join(separator);
  }
}
