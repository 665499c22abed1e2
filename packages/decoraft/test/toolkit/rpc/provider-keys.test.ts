import { exportJWK, generateKeyPair } from 'jose';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { sleep, VirtualClock } from '../../../src/toolkit/base/index.js';
import { ProviderKeys } from '../../../src/toolkit/rpc/security/provider-keys.js';

const ISSUER = 'https://login.test';
const MINUTE_MS = 60_000;
const POLL = { timeout: 20_000, interval: 5 };
const UNKNOWN = 'ERR_JWKS_NO_MATCHING_KEY';
const publicKey = await exportJWK((await generateKeyPair('ES256')).publicKey);

describe('the keys of a provider', () => {
  it('outlast an outage by a day, and return after it', async () => {
    const { clock, find, provider, warn } = await start();
    provider.status = 503;
    clock.advance(24 * 60 * MINUTE_MS - 1);
    expect([await find('old'), await find('new')]).toEqual(['found', 'Unavailable']);
    expect(warn).toHaveBeenCalledWith(
      expect.stringContaining('status 503; its known keys expire within 1 h'),
    );
    clock.advance(1);
    expect(await find('old')).toBe('Unavailable');
    provider.status = 200;
    clock.advance(2_000);
    expect(await find('old')).toBe('found');
  });

  it('lose a withdrawn key after ten minutes', async () => {
    const { clock, find, provider } = await start();
    provider.ids = ['new'];
    clock.advance(10 * MINUTE_MS);
    expect(await find('old')).toBe(UNKNOWN);
  });

  it('gain a new key at a retry, without a fetch for each unknown one', async () => {
    const { clock, find, provider } = await start();
    provider.ids.push('new');
    expect(await find('new')).toBe('Unavailable');
    clock.advance(2_000);
    expect(await Promise.all(['forged', 'new', 'forged'].map(find))).toEqual([UNKNOWN, 'found', UNKNOWN]);
    expect(provider.fetches).toBe(2);
  });

  it('delay users only once while it hangs', async () => {
    const { clock, find, provider, warn } = await start();
    provider.delayMs = 60 * MINUTE_MS;
    clock.advance(11 * MINUTE_MS);
    const finding = find('old');
    clock.advance(2_000);
    expect([await finding, await find('old')]).toEqual(['found', 'found']);
    clock.advance(13_000);
    await expect.poll(() => warn.mock.calls.length, POLL).toBe(1);
    clock.advance(2_000);
    expect(await find('old')).toBe('found');
  });

  it('arrive for a retry if it is slow from the start', async () => {
    const { clock, find, provider } = create();
    provider.delayMs = 8_000;
    const finding = find('old');
    clock.advance(2_000);
    expect(await finding).toBe('Unavailable');
    clock.advance(6_000);
    await expect.poll(() => find('old'), POLL).toBe('found');
  });
});

async function start() {
  const rig = create();
  expect(await rig.find('old')).toBe('found');
  return rig;
}

function create() {
  const clock = new VirtualClock();
  const provider = { status: 200, delayMs: 0, ids: ['old'], fetches: 0 };
  onTestFinished(() => void vi.unstubAllGlobals());
  vi.stubGlobal('fetch', async (url: string, { signal }: { signal: AbortSignal }) => {
    if (url.endsWith('/keys'))
      return Response.json({ keys: provider.ids.map((kid) => ({ ...publicKey, kid })) });
    provider.fetches++;
    if (provider.delayMs > 0) await sleep(clock, provider.delayMs, signal);
    signal.throwIfAborted();
    return Response.json({ jwks_uri: `${ISSUER}/keys` }, { status: provider.status });
  });
  const warn = vi.fn<(message: string) => void>();
  const keys = new ProviderKeys(ISSUER, clock, warn);
  const find = (kid: string): Promise<string> =>
    Promise.resolve(keys.getKey({ alg: 'ES256', kid }, { payload: '', signature: '' })).then(
      () => 'found',
      ({ code }: { code: string }) => code,
    );
  return { clock, find, provider, warn };
}
