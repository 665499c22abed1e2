import { getEventListeners } from 'node:events';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { Listeners } from '../../../src/toolkit/base/events.js';
import { onAbort } from '../../../src/toolkit/base/index.js';

let controller: AbortController;
let received: string[];

beforeEach(() => {
  controller = new AbortController();
  received = [];
});

afterEach(() => expect(listenerCount()).toBe(0));

function listenerCount(): number {
  return getEventListeners(controller.signal, 'abort').length;
}

function receive(name: string): () => void {
  return onAbort(controller.signal, () => received.push(name));
}

describe('onAbort', () => {
  it('calls each listener once, in registration order', () => {
    for (const name of ['a', 'b', 'c']) receive(name);
    expect(received).toEqual([]);
    controller.abort();
    controller.abort();
    expect(received).toEqual(['a', 'b', 'c']);
  });

  it('calls a listener immediately if the signal has aborted, and never without a signal', () => {
    controller.abort();
    const leave = receive('late');
    expect(received).toEqual(['late']);
    leave();
    onAbort(undefined, () => received.push('never'))();
    expect(received).toEqual(['late']);
  });

  it('skips removed listeners, allows repeated removal, and detaches from the signal', () => {
    const listener = (): unknown => received.push('same');
    const leaves = [onAbort(controller.signal, listener), onAbort(controller.signal, listener)];
    leaves[0]?.();
    leaves[0]?.();
    expect(listenerCount()).toBe(1);
    leaves[1]?.();
    expect(listenerCount()).toBe(0);
    receive('again');
    controller.abort();
    expect(received).toEqual(['again']);
  });

  it('during an abort, skips removed listeners and calls new ones immediately', () => {
    const leaves: (() => void)[] = [];
    onAbort(controller.signal, () => {
      for (const leave of leaves) leave();
      receive('new');
    });
    leaves.push(receive('left'));
    receive('stayed');
    controller.abort();
    expect(received).toEqual(['new', 'stayed']);
  });

  it('surfaces the error of a listener, and still calls the others', () => {
    const tasks: (() => void)[] = [];
    vi.stubGlobal('queueMicrotask', (task: () => void) => tasks.push(task));
    onTestFinished(() => void vi.unstubAllGlobals());
    onAbort(controller.signal, () => {
      throw new Error('mine');
    });
    receive('other');
    controller.abort();
    vi.unstubAllGlobals();
    expect(received).toEqual(['other']);
    expect(tasks).toHaveLength(1);
    expect(tasks[0]).toThrow('mine');
  });

  it('adds a single listener to the signal, because Node warns above ten', async () => {
    const warnings: Error[] = [];
    const note = (warning: Error): unknown => warnings.push(warning);
    process.on('warning', note);
    onTestFinished(() => void process.off('warning', note));
    const leaves = Array.from({ length: 100 }, (_, at) => receive(String(at)));
    expect(listenerCount()).toBe(1);
    for (const leave of leaves) leave();
    await new Promise((resolve) => void setImmediate(resolve));
    expect(warnings).toEqual([]);
  });
});

describe('listeners', () => {
  it('do not disturb each other when they throw, leave or join', () => {
    const listeners = new Listeners<[string]>();
    const seen: unknown[] = [];
    listeners.add(
      () => {
        stopSecond();
        listeners.add((event) => seen.push(`added: ${event}`));
        throw new Error('first');
      },
      (thrown) => seen.push(String(thrown)),
    );
    const stopSecond = listeners.add((event) => seen.push(`second: ${event}`));
    listeners.add((event) => seen.push(`third: ${event}`));
    listeners.emit('a');
    expect(seen).toEqual(['Error: first', 'third: a']);
  });
});
