/** The releases of an application with several classes. `sell` and `price` return the number of the release. */
import { linkTo } from '../../../support/declarations.js';
import { cmd, qry, ref, StateMachine } from 'decoraft';
import { defineOperations } from 'decoraft/generated/server';
import { entities } from 'decoraft/server';
import { defineMigration, defineRelease, joinRelease } from '../../../support/releases.js';

const TABLE = `machine Seller
cmd sell(): number
cmd sellAtShelf(): number
cmd sellLater(): void
qry price(): number
qry countSales(): number
`;

type Name = 'till' | 'shelves' | 'carts' | 'safe' | 'coupons';
type Class = new () => StateMachine;

export interface Shop {
  readonly release: number;
  readonly classes: Partial<Record<Name, Class>>;
}

interface Changes {
  /** The `migrate()` of single machines. */
  readonly migrations?: Partial<Record<Name, () => object>>;
  readonly addsCoupons?: boolean;
  /** Adds a field to the carts. */
  readonly addsField?: boolean;
  /** Makes the carts unfit for a split group. */
  readonly addsLink?: boolean;
}

function createClass(release: number, hasField: boolean): Class {
  class Seller extends StateMachine {
    private sales = 0;

    @cmd sell(): number {
      this.sales += 1;
      return release;
    }

    @cmd sellAtShelf(): number {
      return ref(Seller, 'shelves', 'top').sell();
    }

    @cmd sellLater(): void {
      this.schedule(1_000, 'sellAtShelf');
    }

    @qry price(): number {
      return release;
    }

    @qry countSales(): number {
      return this.sales;
    }
  }
  class WithField extends Seller {
    note = '';
  }
  return defineOperations(hasField ? WithField : Seller, TABLE);
}

/** Returns the release after `older`, or the first. */
export function releaseShop(
  older?: Shop,
  { addsCoupons, addsField = false, addsLink, migrations }: Changes = {},
): Shop {
  const release = (older?.release ?? 0) + 1;
  const names: Name[] = ['till', 'shelves', 'carts', 'safe'];
  if (addsCoupons || older?.classes.coupons) names.push('coupons');
  const classes: Shop['classes'] = {};
  for (const name of names) {
    const type = createClass(release, addsField && name === 'carts');
    const migrate = migrations?.[name];
    if (migrate) {
      Object.assign(type.prototype, { migrate });
      defineMigration(type, older!.classes[name]!);
    } else {
      defineRelease(
        type,
        older?.classes[name],
        addsLink && name === 'carts' ? { declarations: { links: [linkTo('Seller', 'sell')] } } : {},
      );
    }
    joinRelease('shop', release, type);
    classes[name] = type;
  }
  return { release, classes };
}

export function createMachines({ classes }: Shop): Record<string, StateMachine> {
  const create = (name: string, type: Class) =>
    name === 'till' || name === 'safe' ? new type() : entities(type);
  return Object.fromEntries(Object.entries(classes).map(([name, type]) => [name, create(name, type)]));
}
