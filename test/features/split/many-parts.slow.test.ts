import { expect, it, onTestFinished, vi } from 'vitest';
import { findKeys, SplitCluster } from './support.js';

it(
  'serves 64 parts without a warning, and measures one that has a dead letter',
  { tags: 'long' },
  async () => {
    const warn = vi.spyOn(process, 'emitWarning');
    const cluster = await SplitCluster.create('a', { peers: { a: 'host-a:1' } });
    onTestFinished(() => cluster.close().finally(() => warn.mockRestore()));
    for (let parts = 1; parts < 64; parts++) await cluster.split();
    const { chat, rooms } = await cluster.connectToRooms();
    const { http, monitor } = cluster.assembled('a');
    const keys = Array.from({ length: 64 }, (_, part) => findKeys(1, part, 64)[0]!);
    await cluster.during(Promise.all(keys.map((key) => rooms.get(key).onPosted().ready)));
    await cluster.during(Promise.all(keys.map((key) => rooms.get(key).post('hello'))));
    const listed = await cluster.during(http.fetch(new Request('http://localhost/api/rooms')));
    expect(await listed.json()).toHaveLength(64);
    expect(warn.mock.calls).toEqual([]);

    await cluster.during(rooms.get(keys[63]!).remind(0, 'forbidden'));
    await cluster.during(chat.close());
    await cluster.pass(2_000, 50);
    expect(await cluster.during(monitor.collectMetrics())).toMatch(
      /^decoraft_dead_letters{group="chat--\d+"} 1/m,
    );
  },
);
