import { PROBLEM_CODES, RULES } from '@decoraft/codegen';
import { existsSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { machine, Workspace } from './command.js';

describe('decoraft explain', () => {
  test('prints the entry of a code', async () => {
    const { code, output } = await new Workspace().run('explain', 'type-any');
    expect(code).toBe(0);
    expect(output).toMatch(/^type-any\n\nA parameter, result or event value has the type `any`/);
    expect(output).toContain('Wrong:');
    expect(output).toContain('Right:');
    expect(output).not.toContain('type-unchecked');
  });

  test('links to pages by paths that work outside the documentation', async () => {
    const { output } = await new Workspace().run('explain', 'workflow-form');
    const [, path = ''] = /\]\((.+?\.md)/.exec(output) ?? [];
    expect(existsSync(path)).toBe(true);
  });

  test('explains changes that check reports', async () => {
    const { output } = await new Workspace().run('explain', 'command-removed');
    expect(output).toMatch(/^command-removed \(decoraft check: breaks clients\)\n\nclients call it/);
  });

  test('lists the codes of generate and check if none is given', async () => {
    const { output } = await new Workspace().run('explain');
    const codes = new Set([...PROBLEM_CODES, ...Object.keys(RULES)]);
    expect(output.trim().split('\n').toSorted()).toEqual([...codes].toSorted());
  });

  test('rejects an unknown code and refers to the list', async () => {
    const { code, errors } = await new Workspace().run('explain', 'type-whatever');
    expect(code).toBe(2);
    expect(errors).toContain('unknown code type-whatever; `decoraft explain` lists all codes');
    expect((await new Workspace().run('explain', 'type-any', 'type-never')).code).toBe(2);
  });

  test('explains the code that generate suggests', async () => {
    const workspace = new Workspace({ 'a.machine.ts': machine('A', 'any') });
    const { errors } = await workspace.run('generate');
    const [, code = ''] = /decoraft explain ([a-z-]+)/.exec(errors) ?? [];
    expect((await workspace.run('explain', code)).output).toContain('Right:');
  });
});
