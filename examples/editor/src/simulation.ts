/** Three editors type under faults. No acknowledged word may ever be missing, and all must end with the same text. */
import type { Cluster, Unsubscribe } from 'decoraft/client';
import { ShardRing } from 'decoraft/sharding';
import type { SimulationOptions, WorkloadContext } from 'decoraft/testing';
import assert from 'node:assert/strict';
import * as Y from 'yjs';
import { createAppClient } from './generated/client.js';
import { machines } from './generated/server.js';
import { Provider } from './provider.js';
import { startServer } from './server.js';

const NAME = 'ada/plan';

interface Editor {
  readonly ydoc: Y.Doc;
  readonly words: string[];
  readonly stop: Unsubscribe;
}

async function readStored(client: Cluster, timeoutMs: number): Promise<string> {
  const ydoc = new Y.Doc();
  const stored = createAppClient(client, { timeoutMs }).documents.get(NAME);
  for (const update of await stored.read()) Y.applyUpdate(ydoc, update);
  return ydoc.getText().toJSON();
}

export default function createOptions(): SimulationOptions {
  const editors = new Map<string, Editor>();
  const acknowledged = new Set<string>();

  async function open({ client, name, principal }: WorkloadContext): Promise<void> {
    await createAppClient(client).documents.get(NAME).share(principal.id, true);
    const ring = await ShardRing.open(client, { group: 'rooms', members: 'online' });
    const { rooms } = createAppClient(client.node(() => ring.node(NAME).address));
    // Yjs would draw this ID from `crypto`, which the seed does not decide.
    const ydoc = Object.assign(new Y.Doc(), { clientID: Number(name.split('-')[1]) });
    const words: string[] = [];
    const provider = new Provider(rooms, NAME, ydoc);
    provider.onSaved = (count) => words.slice(0, count).forEach((word) => acknowledged.add(word));
    editors.set(name, { ydoc, words, stop: await provider.open() });
  }

  return {
    machines,
    membership: true,
    clients: 3,
    thinkMs: 200,
    durationMs: 30_000,
    // A fence matters when an owner is replaced without noticing it.
    faults: { pause: 20, isolation: 10 },
    workload: async (context) => {
      const { client, name, record, round, spawn } = context;
      // With one row, each save replaces the document, so a stale save always loses words. A short timeout moves it often.
      if (round === 0) spawn((cluster) => startServer(cluster, { maxRows: 1, timeoutMs: 500 }));
      const editor = editors.get(name);
      if (!editor) return void (await record('open', () => open(context)));
      editor.words.push(`<${name} ${round}>`);
      editor.ydoc.getText().insert(0, editor.words.at(-1)!);
      const expected = [...acknowledged];
      const text = await record('read', () => readStored(client, 500));
      const lost = expected.filter((word) => text?.includes(word) === false);
      assert.deepEqual(lost, [], 'acknowledged words are lost');
    },
    lastRound: async ({ client, name, sleep }) => {
      await sleep(15_000);
      const editor = editors.get(name);
      if (!editor) return;
      assert.ok(
        editor.words.every((word) => acknowledged.has(word)),
        `${name} has unsaved words`,
      );
      assert.equal(editor.ydoc.getText().toJSON(), await readStored(client, 10_000));
      await editor.stop();
    },
  };
}
