import { DecoraftError } from 'decoraft';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createMachines, getRooms, MOVES, SplitCluster } from './support.js';

it('a part of main whose disk fails calls onFatal of the node, as main did before the split', async () => {
  const cluster = new SplitCluster();
  onTestFinished(() => cluster.close());
  const onFatal = vi.fn<(error: unknown) => void>();
  await cluster.startNode('a', {
    peers: { a: 'host-a:1' },
    placement: {},
    machines: createMachines(),
    onFatal,
  });
  await cluster.split('main');
  const room = getRooms(await cluster.connect())
    .get(MOVES)
    .with({ timeoutMs: 500 });
  vi.spyOn(cluster.node('a', 'main--2').log!, 'append').mockRejectedValue(
    new DecoraftError('DiskFailed', 'EIO'),
  );
  await cluster.during(room.post('lost').catch(() => undefined));
  expect(onFatal.mock.calls).toMatchObject([[{ code: 'DiskFailed' }]]);
});
