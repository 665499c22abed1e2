import { simulate, testMachine } from 'decoraft/testing';
import { expect, test } from 'vitest';
import { createAppClient } from './generated/client.js';
import { machines } from './generated/server.js';

test('an item is added and completed', () => {
  const todos = testMachine(machines.todos()).get('ada');
  todos.setDone(todos.add('Ship it'), true);
  expect(todos.list()).toEqual([{ id: 1, title: 'Ship it', isDone: true }]);
  expect(() => todos.add(' ')).toThrow('Enter a title first.');
});

test("a user can neither read nor change another user's list", () => {
  const lists = testMachine(machines.todos(), { principal: { id: 'ada', roles: [] } });
  const id = lists.get('ada').add('Ship it');
  lists.$principal = { id: 'grace', roles: [] };
  expect(() => lists.get('ada').list()).toThrow('PermissionDenied');
  expect(() => lists.get('ada').remove(id)).toThrow('PermissionDenied');
  expect(lists.get('grace').list()).toEqual([]);
});

test('a list cannot grow without limit', { timeout: 60_000 }, () => {
  const todos = testMachine(machines.todos()).get('ada');
  expect(() => todos.add('x'.repeat(201))).toThrow('200 characters');
  for (let count = 0; count < 500; count++) todos.add('More');
  expect(() => todos.add('More')).toThrow('The list is full.');
});

test('the live list contains each new item while nodes crash', { timeout: 120_000 }, async () => {
  await simulate({
    seed: 1,
    machines,
    workload: async ({ client, name }) => {
      const todos = createAppClient(client).todos.get(name);
      const id = await todos.add(name);
      for await (const items of todos.live.list()) {
        expect(items.find((item) => item.id === id)?.title).toBe(name);
        break;
      }
      await todos.remove(id);
    },
  });
});
