/** The sources of an application whose 30 classes call each other with `ref`, and use Zod and date-fns. */

const NAMES = `Account Asset Booking Budget Campaign Claim Contract Coupon Customer Delivery
  Employee Expense Invoice Lead Lease Meeting Order Payment Payout Product
  Project Quote Refund Review Shipment Supplier Task Ticket Vehicle Warehouse`.split(/\s+/);

/** A number in a source file, which follows the text `prefix`. */
export interface Edit {
  readonly path: string;
  readonly prefix: string;
}

export const COMMAND_EDIT: Edit = { path: 'src/account.machine.ts', prefix: 'const feeCents = ' };
export const SCHEMA_EDIT: Edit = { path: 'src/schemas.ts', prefix: 'const title = z.string().trim().max(' };

const SCHEMAS = `import { z } from 'zod';

export const title = z.string().trim().max(100);
export const money = z.object({ cents: z.int().min(0), currency: z.enum(['EUR', 'USD']) });
export const address = z.object({ street: z.string(), city: z.string(), zip: z.string().regex(/^\\d{5}$/) });
export const contact = z.object({ name: title, email: z.email(), address: address.optional() });
export const note = z.object({ title, text: z.string().max(10_000) });

export type Money = z.infer<typeof money>;
export type Note = z.infer<typeof note>;
`;

const DATES = `import { addBusinessDays, formatISO, startOfMonth } from 'date-fns';

export function getDueDate(timeMs: number, days: number): Date {
  return addBusinessDays(timeMs, days);
}

export function getMonth(date: Date): string {
  return formatISO(startOfMonth(date), { representation: 'date' });
}
`;

/** On SIGUSR2, the node prints the size of its heap. */
const NODE = `import { entities, startNode } from 'decoraft/server';
import * as classes from './generated/operations.js';

await startNode({
  machines: {
${NAMES.map((name) => `    ${name.toLowerCase()}: entities(classes.${name}),`).join('\n')}
  },
});
process.on('SIGUSR2', () => {
  globalThis.gc?.();
  console.log(\`heap of \${process.memoryUsage().heapUsed} bytes\`);
});
console.log('node started');
`;

/** The exports of `src/probe.ts`, which uses the client of the measured clone. */
export interface Probe {
  /** Whether the node runs the code with these values of {@link COMMAND_EDIT} and {@link SCHEMA_EDIT}. */
  runs(address: string, feeCents: number, titleLength: number): Promise<boolean>;
}

const PROBE = `import { connect } from 'decoraft/client';
import { AccountClient } from './generated/account.client.js';

export async function runs(address: string, feeCents: number, titleLength: number): Promise<boolean> {
  const cluster = await connect([address]);
  try {
    const account = AccountClient.entities(cluster, 'account').get('probe');
    await account.annotate({ title: 'x'.repeat(titleLength), text: '' });
    return (await account.charge({ cents: 1, currency: 'EUR' })) === feeCents;
  } finally {
    await cluster.close();
  }
}
`;

/** Returns the text of each file, by its path. */
export function createSources(): Readonly<Record<string, string>> {
  const machines = NAMES.map((name, at) => {
    const parent = NAMES[(at + 1) % NAMES.length]!;
    const payer = NAMES[(at + 7) % NAMES.length]!;
    return [`src/${name.toLowerCase()}.machine.ts`, createMachine(name, parent, payer)] as const;
  });
  return {
    'src/schemas.ts': SCHEMAS,
    'src/dates.ts': DATES,
    'src/node.ts': NODE,
    'src/probe.ts': PROBE,
    ...Object.fromEntries(machines),
  };
}

function createMachine(name: string, parent: string, payer: string): string {
  return `import { differenceInCalendarDays } from 'date-fns';
import { cmd, index, qry, ref, StateMachine, table } from 'decoraft';
import { z } from 'zod';
import { getDueDate, getMonth } from './dates.js';
import { ${parent} } from './${parent.toLowerCase()}.machine.js';
import { ${payer} } from './${payer.toLowerCase()}.machine.js';
import { contact, money, type Money, note, type Note, title } from './schemas.js';

const draft = z.object({ title, contact, price: money, ${parent.toLowerCase()}Id: z.string(), tags: z.array(title) });

export type ${name}Draft = z.infer<typeof draft>;

export class ${name} extends StateMachine {
  private details: ${name}Draft | undefined;
  private dueAt = new Date(0);
  private cents = 0;
  private notes = table<number, Note>();
  private lastNoteId = 0;

  @index byMonth() {
    return { key: getMonth(this.dueAt), value: this.cents };
  }

  @cmd({ input: draft }) open(details: ${name}Draft): void {
    if (this.details) throw new Error('the ${name.toLowerCase()} is already open');
    this.details = details;
    this.dueAt = getDueDate(this.context.time, 10);
    ref(${payer}, '${payer.toLowerCase()}', this.key).charge(details.price);
  }

  @cmd({ input: money }) charge(amount: Money): number {
    const feeCents = 100;
    this.cents += amount.cents + feeCents;
    return feeCents;
  }

  @cmd({ input: note }) annotate(added: Note): number {
    this.notes.set(++this.lastNoteId, added);
    return this.lastNoteId;
  }

  @qry listNotes(): Note[] {
    return this.notes.range({ limit: 50 }).map(({ value }) => value);
  }

  @qry balance(): number {
    return this.cents;
  }

  @qry read(today: Date): { details: ${name}Draft; daysLeft: number; totalCents: number } | undefined {
    if (!this.details) return undefined;
    const parent = ref(${parent}, '${parent.toLowerCase()}', this.details.${parent.toLowerCase()}Id);
    const daysLeft = differenceInCalendarDays(this.dueAt, today);
    return { details: this.details, daysLeft, totalCents: this.cents + parent.balance() };
  }
}
`;
}
