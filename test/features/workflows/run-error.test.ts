import { fromRunError } from 'decoraft/client';
import { entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { expect, it } from 'vitest';
import { Script } from './generated/operations.js';

it('a page can show the message of a failed run', () => {
  const run = testMachine(entities(Script)).get('run');
  run.start(['throw', 'Sold out.']);
  const status = run.status();
  expect(status?.state === 'failed' && fromRunError(status.error).plainMessage).toBe('Sold out.');
});
