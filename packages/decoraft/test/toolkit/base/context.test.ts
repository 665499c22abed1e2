import { afterEach, describe, expect, it, vi } from 'vitest';
import { captureContext, contextVariable } from '../../../src/toolkit/base/index.js';
import { runPure } from '../../../src/toolkit/state-machine/index.js';

const turn = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, 0));

describe('a binding', () => {
  it('returns its default if no value is bound', () => {
    expect(contextVariable('none').get()).toBe('none');
  });

  it('follows the flow of the program through promises, timers and callbacks', async () => {
    const request = contextVariable<string>('none');
    const seen: string[] = [];
    await request.run('x', async () => {
      seen.push(request.get());
      await Promise.resolve();
      seen.push(request.get());
      await turn();
      seen.push(request.get());
      await new Promise<void>((resolve) =>
        setTimeout(() => {
          seen.push(request.get());
          resolve();
        }, 0),
      );
      queueMicrotask(() => seen.push(request.get()));
      await Promise.resolve();
    });
    expect(seen).toEqual(['x', 'x', 'x', 'x', 'x']);
    expect(request.get()).toBe('none');
  });

  it('nests, and restores the outer value after the inner run', async () => {
    const depth = contextVariable(0);
    await depth.run(1, async () => {
      await depth.run(2, async () => {
        await turn();
        expect(depth.get()).toBe(2);
      });
      expect(depth.get()).toBe(1);
    });
    expect(depth.get()).toBe(0);
  });

  it('does not affect other bindings', () => {
    const [one, other] = [contextVariable('a'), contextVariable('b')];
    one.run('A', () =>
      other.run('B', () => {
        expect([one.get(), other.get()]).toEqual(['A', 'B']);
        one.run('AA', () => expect([one.get(), other.get()]).toEqual(['AA', 'B']));
      }),
    );
    expect([one.get(), other.get()]).toEqual(['a', 'b']);
  });

  it('may be bound to undefined, which is not its default', () => {
    const maybe = contextVariable<string | undefined>('default');
    expect(maybe.run(undefined, () => maybe.get())).toBeUndefined();
  });

  it('is restored after a throw, and returns the result of the callback', async () => {
    const request = contextVariable('none');
    expect(() => request.run('x', () => fail('sync'))).toThrow('sync');
    expect(request.get()).toBe('none');
    const rejected = request.run('y', async () => {
      await turn();
      return fail(request.get());
    });
    await expect(rejected).rejects.toThrow('y');
    expect(request.get()).toBe('none');
    expect(request.run('z', () => 7)).toBe(7);
  });

  it('does not leak between concurrent tasks', async () => {
    const task = contextVariable(-1);
    const numbers = Array.from({ length: 100 }, (_, at) => at);
    const seen = await Promise.all(
      numbers.map((number) =>
        task.run(number, async () => {
          for (let turns = 0; turns <= number % 5; turns++) await turn();
          return task.get();
        }),
      ),
    );
    expect(seen).toEqual(numbers);
    expect(task.get()).toBe(-1);
  });

  it('rejects a callback that is not a function', () => {
    expect(() => contextVariable(0, 'DEPTH').run(1, 'x' as never)).toThrow(
      'InvalidArgument: DEPTH.run: callback must be a function, got string',
    );
  });
});

describe('captured bindings', () => {
  it('apply in callbacks that other code invokes', async () => {
    const request = contextVariable('none');
    const here = request.run('x', () => captureContext());
    expect(here(() => request.get())).toBe('x');
    expect(request.run('y', () => here(() => request.get()))).toBe('x');
    const nothing = captureContext();
    await request.run('z', async () => {
      await turn();
      expect(nothing(() => request.get())).toBe('none');
      expect(request.get()).toBe('z');
    });
  });
});

describe('deterministic code', () => {
  const runNamed = <Result>(where: string, code: () => Result): Result => runPure(undefined, code, where);

  it('can read neither a binding of its caller nor a default', () => {
    const request = contextVariable('none', 'REQUEST');
    const read = (): string => runNamed('users.set', () => request.get());
    const message = 'InvalidArgument: REQUEST cannot be read in users.set: its value differs between nodes';
    expect(read).toThrow(message);
    expect(() => request.run('x', read)).toThrow(message);
    expect(request.run('x', () => [attempt(read), request.get()])).toEqual([undefined, 'x']);
  });

  it('can read its own bindings, only within their scope', () => {
    const request = contextVariable('none');
    runNamed('users.set', () => {
      expect(request.run('inner', () => request.get())).toBe('inner');
      expect(() => request.get()).toThrow('InvalidArgument');
      runNamed('another', () => expect(() => request.get()).toThrow('another'));
      expect(() => request.get()).toThrow('users.set');
    });
    expect(request.get()).toBe('none');
  });
});

describe('without an async context', () => {
  afterEach(() => {
    vi.unstubAllGlobals();
    vi.resetModules();
  });

  it('a binding lasts as long as the synchronous part, then returns to its default and never leaks', async () => {
    vi.resetModules();
    // The source, because Node does not load a built file twice.
    const page = await vi.importActual<{ contextVariable: typeof contextVariable }>(
      '../../../src/toolkit/base/context.ts',
    );
    const request = page.contextVariable('none');
    // The first use chooses the storage. No `await` while `process` is missing: the test runner needs it.
    vi.stubGlobal('process', undefined);
    request.get();
    vi.unstubAllGlobals();
    const seen: string[] = [];
    const tasks = ['x', 'y'].map((name) =>
      request.run(name, async () => {
        seen.push(request.get());
        request.run(`${name}${name}`, () => seen.push(request.get()));
        seen.push(request.get());
        await Promise.resolve();
        seen.push(request.get());
      }),
    );
    expect(request.get()).toBe('none');
    expect(() => request.run('z', () => fail('gone'))).toThrow('gone');
    expect(request.get()).toBe('none');
    await Promise.all(tasks);
    expect(seen).toEqual(['x', 'xx', 'x', 'y', 'yy', 'y', 'none', 'none']);
  });
});

function fail(message: string): never {
  throw new Error(message);
}

function attempt<Result>(callback: () => Result): Result | undefined {
  try {
    return callback();
  } catch {
    return undefined;
  }
}
