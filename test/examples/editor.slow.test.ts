/** The simulation of the editor passes, and finds the two bugs that lose acknowledged edits. */
import { simulate } from 'decoraft/testing';
import { afterEach, expect, it, vi } from 'vitest';
import { DocumentClient } from '../../examples/editor/dist/generated/document.client.js';
import { Room } from '../../examples/editor/dist/room.js';
import createOptions from '../../examples/editor/dist/simulation.js';

const OPTIONS = { timeout: 600_000 };

afterEach(() => vi.restoreAllMocks());

async function findFailure(seedCount: number): Promise<string | undefined> {
  for (let seed = 1; seed <= seedCount; seed++) {
    const failure = await simulate({ ...createOptions(), seed }).then(() => undefined, String);
    if (failure !== undefined) return failure;
  }
  return undefined;
}

it('no acknowledged edit is lost under faults', OPTIONS, async () => {
  expect(await findFailure(2)).toBeUndefined();
});

it('finds an acknowledgement that precedes the save', OPTIONS, async () => {
  const { save } = Room.prototype;
  vi.spyOn(Room.prototype, 'save').mockImplementation(async function (this: Room, update) {
    void save.call(this, update);
  });
  expect(await findFailure(20)).toContain('acknowledged words are lost');
});

it('finds a former owner that passes the fence', OPTIONS, async () => {
  const { append } = DocumentClient.prototype;
  vi.spyOn(DocumentClient.prototype, 'append').mockImplementation(async function (
    this: DocumentClient,
    _epoch,
    ...rest
  ) {
    return append.call(this, await this.claim(), ...rest);
  });
  expect(await findFailure(20)).toContain('acknowledged words are lost');
});
