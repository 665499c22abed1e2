import { readFileSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { Project } from './project.js';

it(
  'each class on the page about evolution is the next release of the one before',
  { tags: 'long' },
  async () => {
    const page = readFileSync(new URL('../../docs/concepts/evolution.md', import.meta.url), 'utf8');
    const releases = [...page.matchAll(/<!-- release (\d) -->\n\n```ts\n([^]+?)```/g)];
    const project = new Project({ 'show.machine.ts': '' });
    onTestFinished(() => project.remove());
    for (const [, number, source] of releases) {
      project.write({ 'show.machine.ts': source! });
      expect(await project.decoraft('release')).toContain(`Show: release ${number} `);
    }
    expect(readFileSync(project.path('generated/show.state.ts'), 'utf8').match(/^export .*/gm)).toEqual([
      'export type ShowState1 = { price: number; notes: string[] };',
      'export type ShowState2 = { priceCents: number };',
      'export type ShowState3 = { prices: Map<string, number> };',
    ]);
  },
);
