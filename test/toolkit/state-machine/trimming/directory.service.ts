import { DecoraftError, rpc, RpcService } from 'decoraft';
import { type Card, createCard, createUser, NameTaken, type Profile } from './user.js';

export class Directory extends RpcService {
  /** Frozen, so that a call fails if trimming changes it. */
  readonly #user = Object.freeze(createUser('Ada'));

  @rpc find(): Profile {
    return this.#user;
  }

  /** A workflow refuses `NaN` as the result of a service. */
  @rpc findRated(): Profile {
    const user = { ...this.#user, score: 1 };
    return user;
  }

  @rpc touch(): void {
    const run: () => void = () => this.#user;
    return run();
  }

  @rpc async findLater(): Promise<Profile> {
    return this.#user;
  }

  @rpc card(): Card {
    return createCard(this.#user);
  }

  /** @throws {NameTaken} */
  @rpc claim(): void {
    throw new NameTaken(this.#user);
  }

  /** @throws {NameTaken} */
  @rpc async claimLater(): Promise<void> {
    throw new NameTaken(this.#user);
  }

  /**
   * Passes on a rejection, as from a call of a machine.
   *
   * @throws {NameTaken}
   */
  @rpc passOn(): void {
    const { code, data, message } = new NameTaken(this.#user);
    throw new DecoraftError('CommandRejected', message, { data: { code, data, message } });
  }

  /** @throws {NameTaken} */
  @rpc async *listClaims(): AsyncGenerator<Card> {
    yield createCard(this.#user);
    throw new NameTaken(this.#user);
  }

  @rpc async *list(): AsyncGenerator<Profile> {
    yield this.#user;
  }

  @rpc async *findEach(names: AsyncIterable<string>): AsyncGenerator<Profile> {
    for await (const name of names) yield createUser(name);
  }
}
