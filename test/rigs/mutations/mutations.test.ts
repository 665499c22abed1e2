import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { Swarm } from '../swarm/swarm.js';
import { FOCUS } from './focus.js';
import { countOccurrences, ROOT } from './mutant.js';
import { MUTATIONS } from './mutations.js';

describe('the list of mutations', () => {
  test('has mutations that each match exactly one place in the sources', () => {
    const outOfDate = MUTATIONS.filter((mutation) =>
      [mutation, mutation.also].some((edit) => edit && countOccurrences(edit) !== 1),
    );
    expect(outOfDate.map(({ name }) => name)).toEqual([]);
  });

  test('has unique names', () => {
    expect(new Set(MUTATIONS.map(({ name }) => name)).size).toBe(MUTATIONS.length);
  });

  test('names a focus or a test for each mutation', () => {
    expect(MUTATIONS.filter((mutation) => !mutation.focus && !mutation.test)).toEqual([]);
  });

  test('only narrows choices that the swarm draws', () => {
    for (const focus of Object.values(FOCUS)) expect(() => new Swarm(1, focus)).not.toThrow();
    expect(() => new Swarm(1, 'mesages')).toThrow('the focus names mesages');
  });

  test('names tests that exist', () => {
    const outOfDate = MUTATIONS.filter(({ test: file, title = '' }) => {
      const path = file && join(ROOT, file);
      return path && !(existsSync(path) && readFileSync(path, 'utf8').includes(title));
    });
    expect(outOfDate.map(({ name, test: file }) => `${name}: ${file}`)).toEqual([]);
  });
});
