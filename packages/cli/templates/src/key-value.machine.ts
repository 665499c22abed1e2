import { cmd, event, qry, StateMachine, sub } from 'decoraft';

/** A replicated key-value store. Every node holds an identical copy of its fields. */
export class KeyValue extends StateMachine {
  /** A caller needs the secret or this role, and reaches all keys. For users, see `access` of entities. */
  static override readonly roles = ['decoraft:backend'];

  private readonly items = new Map<string, string>();

  /** Publishes every new value of a key. */
  @sub onSet = event<(key: string) => string>();

  /** Sets the value of a key and returns the previous one. */
  @cmd set(key: string, value: string): string | null {
    const previous = this.items.get(key) ?? null;
    this.items.set(key, value);
    this.onSet(key).notify(value);
    return previous;
  }

  @qry get(key: string): string | null {
    return this.items.get(key) ?? null;
  }
}
