import { networkInterfaces } from 'node:os';
import { noopLogger } from 'decoraft/internal/base';
import { startNode } from 'decoraft/server';
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import {
  type Placement,
  resolvePlacement,
  resolveZone,
} from '../../packages/decoraft/src/node/environment.js';

const DNS = 'db:2200?expect=3';

/** @param short Variables without their prefix. */
function place(short: object, options: Partial<Placement> = {}, addresses = ['10.0.0.7']): Placement {
  const variables = Object.fromEntries(
    Object.entries(short).map(([name, value]) => [`DECORAFT_${name}`, String(value)]),
  );
  return resolvePlacement(options, { variables, hostName: 'host', listAddresses: () => addresses });
}

describe('the zone', () => {
  const POD = { KUBERNETES_SERVICE_HOST: '10.96.0.1' };
  const ODD = `Büro "7" ${'x'.repeat(250)}`;

  it.each([
    ['the host name', 'db-1', {}, 'db-1'],
    ['any host name', ODD, { DECORAFT_ZONE: ' ' }, ODD],
    ['the variable', 'shop-0', { ...POD, DECORAFT_ZONE: 'worker-3' }, 'worker-3'],
    ['not the name of a pod', 'shop-0', POD, ''],
    ['not the name of a container', 'node-1', { container: 'docker' }, ''],
    ['not the ID of a container', '3f4e9a01bc7d', {}, ''],
    ['the container of a local cluster', 'dev', { ...POD, DECORAFT_PEERS: 'a=127.0.0.1:1' }, 'dev'],
  ])('is %s', (_, hostName, given, expected) => {
    const variables = { DECORAFT_ID: 'a', DECORAFT_PEERS: DNS, ...given };
    const environment = { variables, hostName, listAddresses: () => ['10.0.0.7'] };
    const placement = resolvePlacement({}, environment);
    expect(resolveZone(undefined, placement, environment)).toBe(expected);
    expect(resolveZone('north', placement, environment)).toBe('north');
  });
});

describe('environment variables', () => {
  it.each([{}, { ID: '', PEERS: ' ', DATA: '' }])('default to one node on loopback: %o', (variables) => {
    const listen = '127.0.0.1:2100';
    expect(place(variables)).toMatchObject({
      id: 'host',
      dataDir: './data/host',
      peers: { host: listen },
      listen,
    });
  });

  it('apply unless there is an option', () => {
    const variables = { ID: 'a', PEERS: DNS, DATA: '/a', LISTEN: 'a:1', ADVERTISE: 'a:2' };
    const options = { id: 'b', peers: 'b=b:3', dataDir: '/b', listen: 'b:1', advertise: 'b:2' };
    expect(place(variables)).toEqual({ id: 'a', peers: DNS, dataDir: '/a', listen: 'a:1', advertise: 'a:2' });
    expect(place(variables, options)).toEqual(options);
  });

  it.each([
    [{ PEERS: 'host=db-0:1,b=db-1:1' }, '[::]:1', undefined],
    [{ PEERS: 'host=[fd00::1]:1' }, '[fd00::1]:1', undefined],
    [{ PEERS: 'host=localhost:1' }, 'localhost:1', undefined],
    [{ PEERS: DNS }, '10.0.0.7:2200', '10.0.0.7:2200'],
    [{ PEERS: DNS, ADVERTISE: 'db-0:2200' }, '[::]:2200', 'db-0:2200'],
    [{ LISTEN: '0.0.0.0:2104' }, '0.0.0.0:2104', '10.0.0.7:2104'],
  ])('%o listen on %s and advertise %s', (variables, ...expected) => {
    const { advertise, listen } = place(variables);
    expect([listen, advertise]).toEqual(expected);
  });

  it.each([
    [{ PEERS: DNS }, '(10.0.0.7, 10.1.0.7); set advertise (DECORAFT_ADVERTISE)'],
    [{ PEERS: 'db:2100' }, "a DNS name like 'db:2100?expect=3'"],
    [{ PEERS: 'a=a:1,b=b:1' }, 'node host is not among the peers a, b'],
    [{ PEERS: 'host=a:1,host=b:1' }, 'contain host twice'],
    [{ LISTEN: '2100' }, 'listen (DECORAFT_LISTEN) must be host:port'],
    [{ ID: 'c#2' }, 'c#2'],
  ])('%o are refused with a reason', (variables, message) => {
    expect(() => place(variables, {}, ['10.0.0.7', '10.1.0.7'])).toThrow(message);
  });

  it.each([
    [['fd00::7'], '[fd00::7]:2200'],
    [['fd00::7', '10.0.0.7'], '10.0.0.7:2200'],
  ])('with the addresses %o advertise %s', (addresses, address) => {
    expect(place({ PEERS: DNS }, {}, addresses)).toMatchObject({ listen: address, advertise: address });
  });

  it('make a node with a host name reachable in each family that the host has', async () => {
    const node = await startNode({
      id: 'a',
      dataDir: ':memory:',
      peers: 'a=db-a.test:0',
      machines: {},
      insecure: true,
    });
    onTestFinished(() => node.close());
    const port = node.address.split(':').at(-1);
    const hasIpv6 = Object.values(networkInterfaces())
      .flat()
      .some((each) => each?.address === '::1');
    for (const host of hasIpv6 ? ['127.0.0.1', '[::1]'] : ['127.0.0.1'])
      expect((await fetch(`http://${host}:${port}/livez`)).status).toBe(200);
  });

  it('are enough for startNode', async () => {
    onTestFinished(() => void vi.unstubAllEnvs());
    vi.stubEnv('DECORAFT_ID', 'pod-0')
      .stubEnv('DECORAFT_DATA', ':memory:')
      .stubEnv('DECORAFT_LISTEN', '127.0.0.1:0');
    const node = await startNode({ machines: {}, logger: noopLogger });
    onTestFinished(() => node.close());
    await expect
      .poll(() => node.raft.members)
      .toEqual([{ id: 'pod-0', address: node.address, role: 'voter' }]);
  });
});

/**
 * Runs a program that never ends by itself and then receives the signal. Returns its output and how it ended.
 */
async function signal(name: string, program: string): Promise<string> {
  const source = `
    import { closeOnSignal } from '${new URL('../../packages/decoraft/dist/unexported/node/signals.js', import.meta.url).href}';
    import { setImmediate as turn } from 'node:timers/promises';
    const close = () => turn().then(() => console.log('closed'));
    const timer = setInterval(() => {}, 1000);
    ${program};
    process.kill(process.pid, '${name}');`;
  const running = promisify(execFile)(process.execPath, ['--input-type=module', '--eval', source]);
  onTestFinished(() => void running.child.kill('SIGKILL'));
  const { stdout } = await running.catch((error: unknown) => error as { stdout: string });
  return `${stdout.replaceAll('\n', ' ')}${running.child.exitCode ?? running.child.signalCode}`;
}

describe('a signal', () => {
  it('closes a node once although it is repeated, and ends the process', async () => {
    const program = `closeOnSignal(() => turn().then(() => process.emit('SIGINT', 'SIGINT')).then(close));
      closeOnSignal(async () => console.log('called'))`;
    expect(await signal('SIGINT', program)).toBe('called closed 0');
  });

  it('waits for all nodes, and exits with 1 if one fails to close', async () => {
    const program = 'closeOnSignal(() => Promise.reject(new Error())); closeOnSignal(close)';
    expect(await signal('SIGTERM', program)).toBe('closed 1');
  });

  it('leaves the exit to a program that listens too', async () => {
    const program = `process.once('SIGTERM', () => clearInterval(timer));
      process.once('beforeExit', () => console.log('idle')); closeOnSignal(close)`;
    expect(await signal('SIGTERM', program)).toBe('closed idle 0');
  });

  it('has its default effect after the last node has closed', async () => {
    expect(await signal('SIGTERM', 'closeOnSignal(close)()')).toBe('SIGTERM');
  });
});
