import { describe, expect, it } from 'vitest';
import { VirtualClock } from '../../../src/toolkit/base/index.js';
import { createAdmissionControllers } from '../../../src/toolkit/host/services/admission-controller.js';
import { DEFAULT_SETTINGS } from '../../../src/toolkit/host/common/settings.js';

const answer = new Uint8Array(0);
const answers = (): Promise<Uint8Array> => Promise.resolve(answer);

type Send = (client: number, work?: () => Promise<Uint8Array>, payload?: Uint8Array) => Promise<Uint8Array>;

/** Creates an admission controller for at most `count` proposals. */
function createController(count: number): { readonly send: Send; readonly clock: VirtualClock } {
  const clock = new VirtualClock();
  const { proposals } = createAdmissionControllers(
    { ...DEFAULT_SETTINGS, maxPendingProposals: count },
    clock,
  );
  return {
    clock,
    send: async (client, work = answers, payload = new Uint8Array(10)) => {
      const call = { connection: { id: client, remoteAddress: 'somewhere', maxResultBytes: 1_000 } };
      return proposals.run({ call, payload }, work);
    },
  };
}

describe('an admission controller', () => {
  it('rejects requests above the limit immediately, as not appended, with a retry hint', async () => {
    const { send, clock } = createController(2);
    const first = Promise.withResolvers<Uint8Array>();
    const inside = send(1, () => first.promise);
    clock.advance(40);
    let hasRun = false;
    const refused = send(1, () => {
      hasRun = true;
      return answers();
    });
    await expect(refused).rejects.toMatchObject({
      code: 'Overloaded',
      data: { appended: false, retryAfterMs: 40 },
    });
    expect(hasRun).toBe(false);
    first.resolve(answer);
    expect(await inside).toBe(answer);
  });

  it.each<[string, (work: { resolve(value: Uint8Array): void; reject(reason: unknown): void }) => void]>([
    ['answered', ({ resolve }) => resolve(answer)],
    ['failed', ({ reject }) => reject(new Error('no'))],
  ])('admits one more request after one was %s', async (_, end) => {
    const { send } = createController(1);
    const work = Promise.withResolvers<Uint8Array>();
    const inside = send(1, () => work.promise).catch(answers);
    await expect(send(2)).rejects.toThrow('Overloaded');
    end(work);
    await inside;
    expect(await send(2)).toBe(answer);
  });

  it('releases the capacity if the work throws', async () => {
    const { send } = createController(1);
    const failing = (): never => {
      throw new Error('no');
    };
    await expect(send(1, failing)).rejects.toThrow('no');
    expect(await send(2)).toBe(answer);
  });

  it('admits only as much as completes within a second while requests queue, and reserves capacity for other clients', async () => {
    const { send, clock } = createController(10_000);
    const waiting: (() => void)[] = [];
    const wait = (): Promise<Uint8Array> => new Promise((resolve) => waiting.push(() => resolve(answer)));
    const offer = async (client: number, count: number): Promise<number> => {
      const before = waiting.length;
      for (let left = count; left > 0; left--) send(client, wait).catch(answers);
      await Promise.resolve();
      return waiting.length - before;
    };
    expect(await offer(1, 1_000)).toBe(1_000);
    // 200 complete per second, one every 5 ms.
    for (let elapsedMs = 0; elapsedMs < 3_000; elapsedMs += 5) {
      clock.advance(5);
      waiting.shift()?.();
      await Promise.resolve();
    }
    expect(waiting).toHaveLength(400);
    expect(await offer(1, 100)).toBe(0);
    // The excess of the first client leaves another its share: a third of 200.
    expect(await offer(2, 100)).toBe(67);
    for (const complete of waiting.splice(400)) complete();
    for (let elapsedMs = 0; elapsedMs < 1_500; elapsedMs += 5) {
      clock.advance(5);
      waiting.shift()?.();
      await Promise.resolve();
    }
    expect(waiting).toHaveLength(100);
    expect(await offer(1, 100)).toBeLessThan(10);
    const ofTheOther = await offer(2, 200);
    expect(ofTheOther).toBeGreaterThan(35);
    expect(ofTheOther).toBeLessThan(70);
    expect(await offer(3, 1)).toBe(1);
  });
});
