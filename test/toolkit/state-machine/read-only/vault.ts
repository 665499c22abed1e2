import { type AccessRule, cmd, event, index, qry, ref, StateMachine, sub, table } from 'decoraft';
import { defineOperations } from 'decoraft/internal/state-machine';
import { addDeclarations, linkTo } from '../../../support/declarations.js';
import { defineRelease } from '../../../support/releases.js';
import { ATTEMPTS, createShelves, type Shelves } from './attempts.js';

/** The attempts on the instance itself, by the action that their errors name. */
export const OWN_ATTEMPTS = new Map<string, (vault: Vault) => unknown>([
  ['change this.count', (vault) => vault.count++],
  ['change this.extra', (vault) => Object.assign(vault, { extra: 1 })],
  ['change this.inRule', (vault) => Reflect.deleteProperty(vault, 'inRule')],
  ['change this.inIndex', (vault) => Object.defineProperty(vault, 'inIndex', { value: '' })],
  ['change this.openedAt', (vault) => vault.openedAt.setTime(1)],
  ['change this.shelves', (vault) => delete Object.getOwnPropertyDescriptor(vault, 'shelves')!.value.date],
  ['change the table this.rows', (vault) => vault.rows.clear()],
  ['notify this.onOpened', (vault) => vault.onOpened().notify(1)],
  ['freeze this', (vault) => Object.freeze(vault)],
]);

const open = (key: string) => ref.asSystem(Vault, 'vaults', key);

/** Makes the attempt with a given name from each kind of code that may only read. An unknown name changes nothing. */
export class Vault extends StateMachine {
  shelves = createShelves();
  openedAt = new Date(0);
  count = 0;
  inIndex = '';
  inRule = '';
  readonly rows = table<string, Shelves, 'all'>({
    indexes: {
      all(shelves, name) {
        ATTEMPTS.get(name)?.(shelves as Shelves);
        return 0;
      },
    },
  });

  @sub onOpened = event<() => number>();

  @qry attempt(name: string): void {
    ATTEMPTS.get(name)?.(this.shelves);
    OWN_ATTEMPTS.get(name)?.(this);
  }

  @qry attemptOn(key: string, name: string): void {
    open(key).attempt(name);
  }

  /** Rows are copies, so the write may succeed. */
  @qry attemptOnRow(name: string): void {
    ATTEMPTS.get(name)?.(this.rows.get('kept') as Shelves);
  }

  /** @param isChanged Whether the receiver joins the transaction first. */
  @cmd attemptInCommand(key: string, name: string, isChanged: boolean): void {
    if (isChanged) open(key).configure('', '');
    open(key).attempt(name);
  }

  @cmd configure(inIndex: string, inRule: string): void {
    this.inIndex = inIndex;
    this.inRule = inRule;
  }

  @cmd addRow(name: string): void {
    this.rows.set(name, createShelves());
  }

  @qry contents(): unknown {
    const { count, openedAt, rows, shelves } = this;
    const isFrozen = Object.isFrozen(shelves['object']!.record.item);
    return {
      count,
      openedAt,
      shelves,
      isFrozen,
      fields: Object.keys(this).toSorted(),
      row: rows.get('kept'),
    };
  }
}

/** Adds the readers that only entities have. */
export class KeyedVault extends Vault {
  static override readonly roles = ['*'];
  static override readonly access: AccessRule<KeyedVault> = (_caller, _key, vault) => {
    vault.attempt(vault.inRule);
    return true;
  };

  @index byCount(): { key: [string, number] } {
    this.attempt(this.inIndex);
    return { key: ['count', this.count] };
  }
}

/** A `#` method refuses an ordinary proxy as `this`. */
export class PrivateVault extends KeyedVault {
  @qry override attempt(name: string): void {
    this.#attempt(name);
  }

  #attempt(name: string): void {
    super.attempt(name);
  }
}

const OPERATIONS = `
sub onOpened(): number
qry attempt(name: string): void
qry attemptOn(key: string, name: string): void
qry attemptOnRow(name: string): void
cmd attemptInCommand(key: string, name: string, isChanged: boolean): void
cmd configure(inIndex: string, inRule: string): void
cmd addRow(name: string): void
qry contents(): unknown
`;
const KEYED_OPERATIONS = `${OPERATIONS}qry byCount($range: { limit: number }): unknown
`;

for (const type of [Vault, KeyedVault, PrivateVault]) {
  defineOperations(type, `\nmachine ${type.name}${type === Vault ? OPERATIONS : KEYED_OPERATIONS}`);
  defineRelease(type);
  addDeclarations(type, { links: [linkTo('Vault', 'attempt')] });
}
