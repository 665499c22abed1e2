import { DecoraftError } from 'decoraft/internal/base';
import { stderrLogger } from 'decoraft/server';
import { expect, it, vi } from 'vitest';

function logged(thrown: unknown): string {
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  try {
    stderrLogger().log('error', 'the handler failed', { thrown });
    return String(write.mock.calls[0]?.[0]);
  } finally {
    write.mockRestore();
  }
}

it('an error in a handler is logged in one line, with the place where it was thrown', () => {
  const line = logged(new TypeError('no such field'));
  expect(line).toMatch(/TypeError: no such field\\n +at .*stderr-logger\.test\.ts/);
  expect(line.trimEnd()).not.toContain('\n');
});

it('an error with a code is logged by its message only', () => {
  expect(logged(new DecoraftError('NotFound', 'nobody'))).toMatch(/ thrown="NotFound: nobody"\n$/);
});
