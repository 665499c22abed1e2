/** Reads the command and the variables from the unit file of `decoraft init`. No test runs systemd itself. */
import { readFileSync } from 'node:fs';
import type { Instance } from './namespaces.js';

export interface Unit {
  readonly replicas: number;
  /** @param addresses The IP addresses that an operator has entered. */
  describe(ordinal: number, addresses: readonly string[]): Instance;
}

export function readUnit(path: string, secret: string): Unit {
  const lines = readFileSync(path, 'utf8').split('\n');
  const findValues = (key: string): readonly string[] =>
    lines.filter((line) => line.startsWith(`${key}=`)).map((line) => line.slice(key.length + 1));
  const variables = Object.fromEntries(
    findValues('Environment').map((line) => line.split(/=(.*)/, 2) as [string, string]),
  );
  const peers = variables['DECORAFT_PEERS']?.split(',') ?? [];
  const enter = (address: string, at: number): string =>
    (peers[at] ?? `node-${at + 1}=:2100`).replace(/=.*:/, `=${address}:`);
  const describe = (ordinal: number, addresses: readonly string[]): Instance => ({
    hostName: `node-${ordinal + 1}`,
    names: [`node-${ordinal + 1}`],
    command: findValues('ExecStart').join().split(' '),
    variables: { ...variables, DECORAFT_PEERS: addresses.map(enter).join(), DECORAFT_SECRET: secret },
    volumePath: `/var/lib/${findValues('StateDirectory').join()}`,
  });
  return { replicas: peers.length, describe };
}
