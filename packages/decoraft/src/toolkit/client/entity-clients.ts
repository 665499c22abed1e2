import { checkSelection } from '../base/index.js';
import { checkEntityKey, MAX_LISTED_KEYS } from '../protocol/index.js';

export interface EntityClientsOptions<Client> {
  readonly machine: string;
  /** A client whose calls take the key as their first argument. */
  readonly all: Client;
  readonly createClient: (key: string) => Client;
  readonly listKeys: (prefix: string, after: string) => Promise<readonly string[]>;
}

/** The entities of one class, from the static method `entities` of its generated client. */
export class EntityClients<Client extends object> {
  readonly #options: EntityClientsOptions<Client>;
  readonly #clients = new Map<string, WeakRef<Client>>();
  readonly #unused = new FinalizationRegistry<string>((key) => {
    if (!this.#clients.get(key)?.deref()) this.#clients.delete(key);
  });

  /** @internal */
  constructor(options: EntityClientsOptions<Client>) {
    this.#options = options;
  }

  /** @internal */
  get all(): Client {
    return this.#options.all;
  }

  /**
   * Returns the client of one entity. Sends nothing: only a command creates the entity. Returns the same object
   * for as long as it is in use, so a React component may call this in every render.
   *
   * @param key 1 to 256 characters.
   * @throws DecoraftError `InvalidArgument` for another key.
   */
  get(key: string): Client {
    const known = this.#clients.get(key)?.deref();
    if (known) return known;
    checkEntityKey(this.#options.machine, key);
    const client = this.#options.createClient(key);
    this.#clients.set(key, new WeakRef(client));
    this.#unused.register(client, key);
    return client;
  }

  /**
   * Yields the keys of the existing entities, sorted by their code points. Reads them in pages of 1,000, so a
   * key that is added or removed meanwhile may be missed. Needs the secret, or the role `decoraft:backend`.
   *
   * @param options Only keys that start with `prefix`, and that follow `after`.
   * @throws DecoraftError `InvalidArgument` for an unknown option, and for a `prefix` that is `undefined`.
   */
  async *keys(
    options: { readonly prefix?: string; readonly after?: string | undefined } = {},
  ): AsyncIterable<string> {
    checkSelection(`${this.#options.machine}.keys`, options, { filters: ['prefix'], others: ['after'] });
    for (let { after = '' } = options; ;) {
      const page = await this.#options.listKeys(options.prefix ?? '', after);
      yield* page;
      if (page.length < MAX_LISTED_KEYS) return;
      after = page.at(-1)!;
    }
  }
}
