import { mkdtempSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { stableHash } from 'decoraft/internal/base';
import type { OperationTable } from 'decoraft/internal/protocol';
import { cmd, StateMachine } from 'decoraft';
import { defineOperations } from 'decoraft/generated/server';
import { connect } from 'decoraft/client';
import { type DecoraftNode, startNode } from 'decoraft/server';
import { afterAll, expect, it } from 'vitest';
import { freePeers, until } from '../../../support/node-process.js';
import { closeAll, later } from '../../../support/later.js';

const TABLE: OperationTable = {
  format: 1,
  machine: 'Notes',
  operations: [
    {
      id: stableHash('add'),
      name: 'add',
      kind: 'cmd',
      parameters: [{ name: 'text', schema: { kind: 'string' }, optional: false }],
      result: { kind: 'number' },
    },
  ],
  types: {},
};

class Notes extends StateMachine {
  protected readonly texts: string[] = [];

  @cmd add(text: string): number {
    return this.texts.push(text);
  }
}
defineOperations(Notes, TABLE);

class NextNotes extends Notes {
  private readonly seen = new Set<string>();

  @cmd override add(text: string): number {
    this.seen.add(text);
    return super.add(text);
  }
}
defineOperations(NextNotes, TABLE);

const IDS = ['a', 'b', 'c'];
const directory = mkdtempSync(join(tmpdir(), 'decoraft-field-'));

afterAll(async () => {
  await closeAll();
  await rm(directory, { recursive: true, force: true });
});

it(
  'a new field has its initial value on all nodes after a rolling upgrade under load',
  { tags: 'slow', timeout: 180_000 },
  async () => {
    const peers = await freePeers(IDS);
    const running = new Map<string, { readonly node: DecoraftNode; readonly notes: Notes }>();
    const diverged: unknown[] = [];
    const start = async (id: string, notes: Notes): Promise<void> => {
      const dataDir = join(directory, id);
      const settings = { stateCheckEntries: 10 };
      const node = later(await startNode({ id, dataDir, peers, machines: { notes }, settings }));
      node.raft.on('diverged', (found) => diverged.push(found));
      running.set(id, { node, notes });
    };
    await Promise.all(IDS.map((id) => start(id, new Notes())));
    const cluster = later(await connect(Object.values(peers)));

    const stopping = new AbortController();
    let count = 0;
    const add = (): Promise<unknown> =>
      cluster.command(
        { machine: 'notes', operation: stableHash('add'), name: 'add', args: [`text ${++count}`] },
        { timeoutMs: 60_000 },
      );
    const load = (async () => {
      while (!stopping.signal.aborted) await add();
    })();
    const more = async (texts: number): Promise<void> => {
      const enough = count + texts;
      await until('more texts are added', () => count >= enough || undefined, 60_000);
    };

    // Each node restarts from a snapshot of its old build.
    for (const id of IDS) {
      await more(20);
      await running.get(id)?.node.raft.takeSnapshot();
      await running.get(id)?.node.close();
      await start(id, new NextNotes());
    }
    const states = (): readonly string[] =>
      Array.from(running.values(), ({ notes }) => {
        const { seen, texts } = notes as unknown as { seen: Set<string>; texts: string[] };
        return JSON.stringify({ seen: [...seen], texts });
      });
    const sizes = (): readonly number[] =>
      Array.from(running.values(), ({ notes }) => (notes as unknown as { seen: Set<string> }).seen.size);
    await until(
      'the group has agreed on the field',
      () => sizes().every((size) => size > 20) || undefined,
      60_000,
    );
    stopping.abort();
    await load;
    await until('all nodes are equal', () => new Set(states()).size === 1 || undefined, 60_000);
    expect(JSON.parse(states()[0] ?? '')).toMatchObject({
      texts: Array.from({ length: count }, (_, at) => `text ${at + 1}`),
    });
    expect(diverged).toEqual([]);

    // The build without the field can no longer restore the state.
    await running.get('a')?.node.raft.takeSnapshot();
    await running.get('a')?.node.close();
    await expect(start('a', new Notes())).rejects.toMatchObject({
      code: 'SchemaMismatch',
      message: expect.stringContaining(
        'with the field seen, which Notes does not have in this build',
      ) as unknown,
    });
  },
);
