import { DecoraftError, rpc, RpcService } from 'decoraft';

export class Unlisted extends Error {
  readonly code = 'unlisted';
  data = { text: '' };
}

class Secret {
  readonly text = 'secret';
}

/** Misbehaves in the way that its argument names. */
export class Archive extends RpcService {
  callCount = 0;

  /** @throws {Unlisted} */
  @rpc fetch(how: string, _page: number): { text: string } {
    this.callCount += 1;
    const large = { text: 'secret'.repeat(50_000) };
    if (how === 'large result') return large;
    if (how === 'instance') return new Secret();
    if (how === 'wrong type') return 'secret' as never;
    if (how === 'large error') throw Object.assign(new Unlisted('secret'), { data: large });
    if (how === 'instance in error') throw Object.assign(new Unlisted('secret'), { data: new Secret() });
    if (this.callCount > 1) return { text: 'found' };
    if (how === 'Unimplemented' || how === 'InvalidArgument') throw new DecoraftError(how, 'a nested call');
    throw new TypeError('fetch failed');
  }
}
