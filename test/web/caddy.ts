/** Caddy as a reverse proxy with TLS. It issues a certificate from an authority of its own. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { until } from '../support/node-process.js';

const PREFIX = fileURLToPath(new URL('../../node_modules/.cache/caddy', import.meta.url));

export interface Caddy {
  close(): Promise<void>;
}

export async function startCaddy(origin: string, targetPort: number): Promise<Caddy> {
  const home = mkdtempSync(join(tmpdir(), 'decoraft-caddy-'));
  const config = `{
    admin off
    skip_install_trust
    auto_https disable_redirects
    default_bind 127.0.0.1
  }
  ${origin} {
    tls internal
    encode gzip
    reverse_proxy 127.0.0.1:${targetPort}
  }`;
  writeFileSync(join(home, 'Caddyfile'), config);
  const proxy = spawn(await install(), ['run'], {
    cwd: home,
    env: { HOME: home },
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  let log = '';
  proxy.stderr.on('data', (data: Buffer) => void (log += data.toString()));
  await until('Caddy has a certificate', () => {
    if (proxy.exitCode !== null) throw new Error(`Caddy has ended:\n${log}`);
    return log.includes('certificate obtained');
  });
  return {
    async close() {
      if (proxy.kill('SIGKILL')) await once(proxy, 'exit');
      rmSync(home, { recursive: true, force: true });
    },
  };
}

/** Installs Caddy from conda-forge once, and returns its path. */
async function install(): Promise<string> {
  const path = join(PREFIX, 'bin/caddy');
  const flags = ['--yes', '--quiet', '--prefix', PREFIX, '--override-channels', '--channel', 'conda-forge'];
  if (!existsSync(path)) await promisify(execFile)('micromamba', ['create', ...flags, 'caddy']);
  return path;
}
