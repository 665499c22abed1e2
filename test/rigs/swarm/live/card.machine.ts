/** Machines whose queries run random plans, so that they reach each other in every way that `ref` allows. */
import { type AccessRule, cmd, index, qry, ref, StateMachine, table } from 'decoraft';

export const CHANGES = ['count', 'tag', 'row', 'link', 'member', 'rule', 'pass', 'throw', 'destroy'] as const;
export const OWN_READS = ['number', 'tags', 'row', 'rows', 'size', 'caller', 'throw'] as const;
export const LOOKUPS = ['page', 'filter', 'search', 'count', 'exists'] as const;
export const CALLS = ['look', 'look', 'look', 'audit', 'link', 'join'] as const;
export const MEMBERS = ['ada', 'bob', 'cy'];

/** One read of a query. Each kind only uses some of the other properties. */
export interface Step {
  readonly kind: (typeof CALLS | typeof LOOKUPS | typeof OWN_READS)[number] | 'clock';
  readonly machine: string;
  /** By default, the tenant of the caller. */
  readonly tenant?: string;
  /** Selects a card, a row or a tag. */
  readonly number: number;
  readonly isSystem: boolean;
  readonly catches: boolean;
  /** The steps of the nested query. */
  readonly plan: Step[];
}

/** A single machine, and the base of the entities. */
export class Board extends StateMachine {
  static override readonly access: typeof StateMachine.access = 'everybody';
  static override readonly roles = ['*'];
  protected number = 0;
  /** A plan as JSON, whose result the access rule of a card depends on. */
  protected rule = '[]';
  private link = 0;
  private tags = [0];
  private removed = new Set<string>();
  private rows = table<number, number>();

  @cmd change(kind: (typeof CHANGES)[number], number: number, plan: Step[] = []): void {
    const member = MEMBERS[number % MEMBERS.length]!;
    if (kind === 'count' || kind === 'throw') this.number += 1;
    if (kind === 'tag') this.tags.splice(0, 2, number % 2, 2);
    if (kind === 'row' && !this.rows.delete(number)) this.rows.set(number, this.number);
    if (kind === 'link') this.link = number;
    if (kind === 'member' && !this.removed.delete(member)) this.removed = new Set([member]);
    if (kind === 'rule') this.rule = JSON.stringify(plan);
    if (kind === 'pass') ref.asSystem(Card, 'cards', `${this.getTenant()}/${number}`).change('count', 0);
    if (kind === 'throw') throw new Error('rolled back');
    if (kind === 'destroy') this.destroy();
  }

  @qry admits(user: string): boolean {
    return !this.removed.has(user);
  }

  @qry look(plan: Step[]): unknown[] {
    // Changes its argument, which no other run may notice.
    return plan.splice(0).map((step) => {
      try {
        return this.read(step);
      } catch (thrown) {
        if (!step.catches) throw thrown;
        return (thrown as Error).message;
      }
    });
  }

  @qry({ roles: ['auditor'] }) audit(plan: Step[]): unknown[] {
    return ['audited', ...this.look(plan)];
  }

  protected getTenant(): string {
    return 't0';
  }

  protected listTags(): readonly number[] {
    return this.tags;
  }

  private read({ isSystem, kind, machine, number, plan, tenant = this.getTenant() }: Step): unknown {
    const reach = isSystem ? ref.asSystem : ref;
    const key = `${tenant}/${kind === 'link' ? this.link : number}`;
    const range = { prefix: [tenant, number % 2] as const, limit: 2 };
    switch (kind) {
      case 'number':
        // Some changes leave the result as it is.
        return Math.floor(this.number / (number + 1));
      case 'tags':
        return this.tags;
      case 'row':
        return this.rows.get(number);
      case 'rows':
        return this.rows.range({ limit: 2 });
      case 'size':
        return this.rows.size;
      case 'clock':
        // decoraft-allow impure-clock: live results must follow the clock
        return [1, 10, 100][Math.floor(Date.now() / 1_000) % 3];
      case 'caller':
        return this.number % 2 === 0 ? this.context.principal : 'anybody';
      case 'throw':
        if (this.number % 3 === 1) throw new Error(`the number is ${this.number}`);
        return 'passed';
      case 'look':
      case 'link':
        return scribble(reach(Card, machine, key).look(plan));
      case 'audit':
        return reach(Card, machine, key).audit(plan);
      case 'page':
        return scribble(reach(Card, machine).byTag(range));
      case 'filter': {
        const where = ({ entity }: { entity: string }): boolean => reach(Card, machine, entity).admits('bob');
        return scribble(reach(Card, machine).byTag({ ...range, where, maxScanned: 1 + 10 * number }));
      }
      case 'search':
        return reach(Card, machine).byTag({
          prefix: [tenant],
          intersect: [range.prefix, [tenant, 2]],
          limit: 2,
        });
      case 'join': {
        const { items } = reach(Card, machine).byTag(range);
        return items.map(({ entity }) => ref(Card, machine, entity).look(plan));
      }
      case 'count':
        return reach(Card, machine).byTag.count(range.prefix);
      default:
        return ref.exists(Card, machine, key);
    }
  }
}

/** Changes each object of a nested result. If that result were shared, the marks would add up. */
function scribble(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  for (const part of Object.values(value)) scribble(part);
  if (Array.isArray(value)) value.push('*');
  else Object.assign(value, { [`mark${Object.keys(value).length}`]: true });
  return value;
}

const isMember = (user: string, tenant: string): boolean => ref(Card, 'cards', `${tenant}/0`).admits(user);

/** The key is a tenant, a slash, and a number. Card 0 decides who is a member of the tenant. */
export class Card extends Board {
  static readonly partitioned: boolean = true;
  /** Depends on each of its parameters, and on other entities. */
  static override readonly access: AccessRule<Card> = ({ id, roles }, key, card, { method }) => {
    if (method === 'audit') return card.number % 4 !== 3;
    if (key.endsWith('/3') && roles.includes('auditor')) return true;
    if (JSON.stringify(card.look(JSON.parse(card.rule))).length % 4 === 0) return false;
    return card.admits(id) && isMember(id, card.getTenant());
  };

  @index({ countPrefix: 2, access: ({ id }, [tenant, tag]) => tag === 1 || isMember(id, String(tenant)) })
  byTag() {
    return {
      keys: this.listTags().map((tag) => [this.getTenant(), tag] as const),
      value: [this.number >> 1],
    };
  }

  protected override getTenant(): string {
    return this.key.split('/')[0]!;
  }
}

/** Has no partitions, so it may make calls that are refused for a {@link Card}. */
export class LooseCard extends Card {
  static override readonly partitioned = false;
}
