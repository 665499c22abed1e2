import { setImmediate } from 'node:timers/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import { type Holder, runAsHolders, runDisposer } from '../../../src/toolkit/base/index.js';

const HOLDER: Holder = {
  what: 'lock a',
  resource: 'a',
  checkSession: () => undefined,
  loss: undefined,
  isReleased: false,
};

const CALLERS: Record<string, (disposal: Promise<void>) => Promise<unknown>> = {
  'native await using': async (disposal) => void (await disposal),
  'compiled await using': (disposal) => Promise.resolve(disposal).then(() => undefined),
  finally: (disposal) => disposal.finally(() => undefined),
};

it.each(Object.entries(CALLERS))(
  "the error of a disposer in a holder's work reaches only its caller: %s",
  async (_name, awaitDisposal) => {
    const onUnhandled = vi.fn<(reason: unknown) => void>();
    process.on('unhandledRejection', onUnhandled);
    onTestFinished(() => void process.off('unhandledRejection', onUnhandled));
    const error = new Error('no leader');
    const disposal = runAsHolders([HOLDER], () => runDisposer(() => Promise.reject(error)));
    await expect(awaitDisposal(disposal)).rejects.toBe(error);
    // Node.js reports unhandled rejections after the microtasks.
    await setImmediate();
    expect(onUnhandled).not.toHaveBeenCalled();
  },
);
