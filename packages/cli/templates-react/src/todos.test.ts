import { simulate, testMachine } from 'decoraft/testing';
import { expect, test } from 'vitest';
import { Todos } from './generated/operations.js';
import { TodosClient } from './generated/todos.client.js';

test('an item is added and completed', () => {
  const todos = testMachine(new Todos());
  todos.setDone(todos.add('Ship it'), true);
  expect(todos.list()).toEqual([{ id: 1, title: 'Ship it', isDone: true }]);
  expect(() => todos.add(' ')).toThrow('Enter a title first.');
});

test('the live list contains each new item while nodes crash', { timeout: 120_000 }, async () => {
  await simulate({
    seed: 1,
    machines: { todos: () => new Todos() },
    workload: async ({ client, name }) => {
      const todos = new TodosClient(client, 'todos');
      const id = await todos.add(name);
      for await (const items of todos.live.list()) {
        expect(items.find((item) => item.id === id)?.title).toBe(name);
        break;
      }
    },
  });
});
