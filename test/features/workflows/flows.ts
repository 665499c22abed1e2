/** Runs workflows whose code is in the test. */
import type { Steps } from 'decoraft/workflows';
import { entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { onTestFinished, vi } from 'vitest';
import { defineRelease } from '../../support/releases.js';
import { Diary, Flow, Gateway, Hall } from './generated/operations.js';

export type Code = (this: Flow, input: number) => Steps<unknown>;

/** Returns a release of `Flow` with this code. */
export function defineFlow(code: Code, older?: typeof Flow): typeof Flow {
  class Release extends Flow {}
  Release.prototype.run = code;
  if (older) Object.defineProperty(Release, 'name', { value: `${older.name}+` });
  defineRelease(Release, older);
  return Release;
}

/** The workflow has the name `flows`, so the code can start itself as a child. */
export function createFlow(code: Code) {
  const stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => stderr.mockRestore());
  const gateway = new Gateway();
  const test = testMachine(entities(defineFlow(code)), {
    name: 'flows',
    receivers: { diaries: entities(Diary), halls: entities(Hall) },
    services: { gateway },
  });
  return { test, gateway, run: test.get('run'), diary: test.$receivers.diaries.get('main') };
}

export async function startFlow(code: Code, input = 0) {
  const flow = createFlow(code);
  flow.run.start(input);
  await flow.test.$advanceAsync();
  return flow;
}
