import { cmd, event, qry, StateMachine, sub } from 'decoraft';

/** The value of one key. Every node stores an instance of this class, called an entity, for each key. */
export class KeyValue extends StateMachine {
  /** The name under which nodes store these entities, and clients find them: `app.store.get(key)`. */
  static readonly entities = 'store';

  /** A caller needs the secret or this role, and reaches all keys. For users, declare `access` instead. */
  static override readonly roles = ['decoraft:backend'];

  private value: string | null = null;

  /** Publishes every new value. */
  @sub onSet = event<() => string>();

  /** Sets the value and returns the previous one. */
  @cmd set(value: string): string | null {
    const previous = this.value;
    this.value = value;
    this.onSet().notify(value);
    return previous;
  }

  @qry read(): string | null {
    return this.value;
  }
}
