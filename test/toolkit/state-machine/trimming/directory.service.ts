import { rpc, RpcService } from 'decoraft';
import { createUser, type Profile } from './user.js';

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

  @rpc async *list(): AsyncGenerator<Profile> {
    yield this.#user;
  }

  @rpc async *findEach(names: AsyncIterable<string>): AsyncGenerator<Profile> {
    for await (const name of names) yield createUser(name);
  }
}
