/** Reads the command and the variables from the unit file of `decoraft init`. No test runs systemd itself. */
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Instance } from './namespaces.js';

export interface Unit {
  readonly replicas: number;
  /** @param addresses The IP addresses that an operator has entered. */
  describe(ordinal: number, addresses: readonly string[]): Instance;
}

type Service = Pick<Instance, 'command' | 'variables' | 'volumePath'>;

function readService(path: string, hostName: string, instance = ''): Service {
  const lines = readFileSync(path, 'utf8').replaceAll('%H', hostName).replaceAll('%i', instance).split('\n');
  const findValues = (key: string): readonly string[] =>
    lines.filter((line) => line.startsWith(`${key}=`)).map((line) => line.slice(key.length + 1));
  return {
    command: findValues('ExecStart').join().split(' '),
    variables: Object.fromEntries(
      findValues('Environment').map((line) => line.split(/=(.*)/, 2) as [string, string]),
    ),
    volumePath: `/var/lib/${findValues('StateDirectory').join()}`,
  };
}

/** Returns all nodes that a start of this target runs on a host. */
export function readHost(targetPath: string, hostName: string): readonly Service[] {
  const [, units = ''] = /^Wants=(.*)/m.exec(readFileSync(targetPath, 'utf8')) ?? [];
  return units.split(' ').map((unit) => {
    const instance = /@(.+)\./.exec(unit)?.[1];
    return readService(join(dirname(targetPath), unit.replace(/@.+\./, '@.')), hostName, instance);
  });
}

export function readUnit(path: string, secret: string): Unit {
  const { command, variables, volumePath } = readService(path, '');
  const peers = variables['DECORAFT_PEERS']?.split(',') ?? [];
  const enter = (address: string, at: number): string =>
    (peers[at] ?? `node-${at + 1}=:2100`).replace(/=.*:/, `=${address}:`);
  const describe = (ordinal: number, addresses: readonly string[]): Instance => ({
    hostName: `node-${ordinal + 1}`,
    names: [`node-${ordinal + 1}`],
    command,
    variables: { ...variables, DECORAFT_PEERS: addresses.map(enter).join(), DECORAFT_SECRET: secret },
    volumePath,
  });
  return { replicas: peers.length, describe };
}
