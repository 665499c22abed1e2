import { type AccessRule, cmd, index, qry, ref, StateMachine, table } from 'decoraft';

const getFair = (key: string): string => key.split('/')[0]!;

/** Uses partitions and transactions. Recordings depend on this code. The key is a fair, a slash, and an ID. */
export class Booth extends StateMachine {
  static readonly partitioned = true;
  static override readonly access: AccessRule<Booth> = (caller, key) =>
    ref.asSystem(Booth, 'booths', `${getFair(key)}/office`).read().name === caller.id;
  private name = '';
  private tags: string[] = [];
  private coins = 10;
  private receipts = table<number, string, 'code'>({
    indexes: { code: { key: (code) => code, unique: true } },
  });

  @index({ unique: true }) byName() {
    return { key: [getFair(this.key), this.name] as const };
  }

  @index({ countPrefix: 2 }) byTag() {
    return { keys: this.tags.map((tag) => [getFair(this.key), tag] as const) };
  }

  @index({ global: true }) byCoins() {
    return { key: this.coins };
  }

  @cmd open(name: string, tags: string[]): void {
    this.name = name;
    this.tags = tags;
    this.declareOwner(name);
  }

  @cmd pay(to: string, coins: number, code: string): void {
    ref(Booth, 'booths', to).book(coins, code);
    this.book(-coins, code);
  }

  @cmd({ internal: true }) book(coins: number, code: string): void {
    this.coins += coins;
    this.receipts.set(this.receipts.size, code);
    if (this.coins < 0) throw new Error('overdrawn');
  }

  /** Takes coins from each booth with the tag. Returns their number. */
  @cmd collect(tag: string, coins: number, code: string): number {
    const { byTag } = ref(Booth, 'booths');
    const prefix = [getFair(this.key), tag] as const;
    for (const { entity } of byTag({ prefix, limit: 10 }).items) {
      try {
        ref(Booth, 'booths', entity).book(-coins, code);
        this.coins += coins;
      } catch {
        // The whole command must still fail.
      }
    }
    return byTag.count(prefix);
  }

  @qry read(): { name: string; coins: number } {
    return { name: this.name, coins: this.coins };
  }
}
