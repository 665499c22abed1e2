import { type Cluster, Secret } from 'decoraft/client';
import { CustomerClient } from './generated/customer.client.js';

const FIRST_NAMES = ['Ada', 'Alan', 'Barbara', 'Edsger', 'Grace', 'Leslie', 'Nancy'];
const LAST_NAMES = ['Baker', 'Costa', 'Ito', 'Novak', 'Okafor', 'Weber'];
const BATCH_SIZE = 500;

export function describeCustomer(number: number) {
  const name = `${FIRST_NAMES[number % FIRST_NAMES.length]} ${LAST_NAMES[number % LAST_NAMES.length]}`;
  const email = `${name.toLowerCase().replace(' ', '.')}${number}@example.org`;
  return { key: `u${String(number).padStart(6, '0')}`, name, email };
}

/** Fills the machine `users`. Returns the client of the last customer, with three invoices and a card. */
export async function addCustomers(cluster: Cluster, count: number): Promise<CustomerClient> {
  const users = CustomerClient.entities(cluster, 'users', { timeoutMs: 60_000 });
  const pending: Promise<void>[] = [];
  for (let number = 1; number <= count; number++) {
    const { email, key, name } = describeCustomer(number);
    const plan = number % 5 === 0 ? 'team' : 'free';
    const joined = new Date(Date.UTC(2025, 0, 1, 0, 7 * number));
    pending.push(users.get(key).signUp({ name, email, plan, joined, password: new Secret('hunter2') }));
    if (pending.length === BATCH_SIZE) await Promise.all(pending.splice(0));
  }
  const last = users.get(describeCustomer(count).key);
  await Promise.all([
    ...pending,
    last.bill('R-1', 1_900, 'May'),
    last.bill('R-2', 19_000, 'June'),
    last.bill('R-3', 1_900, 'July'),
    last.addCard('visa', new Secret('4242')),
  ]);
  return last;
}
