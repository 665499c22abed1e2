import { rpc, RpcService, type Secret } from 'decoraft';

export class Issuer extends RpcService {
  constructor(private readonly apiKey: Secret) {
    super();
  }

  @rpc async issue(card: Secret, fails: boolean): Promise<Secret> {
    await Promise.resolve();
    if (!fails) return this.apiKey;
    const cause = { url: `/issue?key=${encodeURIComponent(this.apiKey.reveal())}` };
    throw new Error(`no such card: ${card.reveal()}`, { cause });
  }
}
