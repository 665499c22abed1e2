/** Runs the machines of the recipe for attachments. `npm run stacks -- attachments` adds a real store. */
import { Queues } from '@decoraft/collections';
import { testMachine } from 'decoraft/testing';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { savedFiles } from '../support/documentation.js';
import { compileSamples } from './printed-samples.js';

const BACKUP_RETENTION_MS = 7 * 86_400_000;

it('a removed file stays in the bucket for as long as a restore can bring its record back', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'decoraft-attachments-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const files = [...savedFiles('docs/data/attachments.md')].filter(([path]) => path.endsWith('.machine.ts'));
  await compileSamples(folder, new Map(files.map(([path, code]) => [path.replace('src/', ''), code])));
  const { machines } = await import(join(folder, 'dist/generated/server.js'));
  // oxlint-disable-next-line typescript/no-explicit-any -- The classes only exist while the test runs.
  const projects: any = testMachine(machines.projects(), {
    receivers: { ...machines, queues: new Queues() },
  });
  const { attachments, queues } = projects.$receivers;
  const attachment = attachments.get(projects.get('ada').attach('plan.pdf', 4));
  attachment.markUploaded();
  attachment.remove();

  projects.$advance(BACKUP_RETENTION_MS);
  expect(queues.count('deleted-objects')).toMatchObject({ ready: 0, delayed: 2 });
  projects.$advance(BACKUP_RETENTION_MS);
  expect(queues.count('deleted-objects')).toMatchObject({ ready: 2, delayed: 0 });
});
