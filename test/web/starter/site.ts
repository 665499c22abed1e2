/** The production build of `decoraft init --react`, with a mail server, and optionally with Caddy for TLS. */
import { decoraftAdapter } from '@decoraft/better-auth/server';
import { organization } from 'better-auth/plugins';
import { connect } from 'decoraft/client';
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { run } from '../../../packages/cli/dist/run.js';
import { freePeers, until } from '../../support/node-process.js';
import { type Caddy, startCaddy } from '../caddy.js';
import { Gate } from './gate.js';
import { MailServer } from './mail-server.js';

const NODE_MODULES = fileURLToPath(new URL('../../../node_modules', import.meta.url));
const PORT_NAMES = ['node', 'web', 'gate', 'proxy', 'mail', 'mailGate'] as const;

type Ports = Record<(typeof PORT_NAMES)[number], number>;

const execute = promisify(execFile);

export class Site {
  /** The address for browsers. Its requests pass the proxy, if any, and the gate. */
  readonly origin: string;
  /** The address of the web server itself. */
  readonly directUrl: string;
  readonly gate: Gate;
  readonly mail: MailServer;
  /** The output of all runs of the server. */
  output = '';
  readonly #root = realpathSync(mkdtempSync(join(tmpdir(), 'decoraft-starter-')));
  readonly #ports: Ports;
  readonly #hasProxy: boolean;
  #server: ChildProcess | undefined;
  #proxy: Caddy | undefined;

  static async create({ hasProxy }: { hasProxy: boolean }): Promise<Site> {
    const addresses = Object.entries(await freePeers(PORT_NAMES));
    const ports = addresses.map(([name, address]) => [name, Number(address.split(':')[1])]);
    return new Site(Object.fromEntries(ports) as Ports, hasProxy);
  }

  private constructor(ports: Ports, hasProxy: boolean) {
    this.#ports = ports;
    this.#hasProxy = hasProxy;
    this.origin = hasProxy ? `https://localhost:${ports.proxy}` : `http://127.0.0.1:${ports.gate}`;
    this.directUrl = `http://127.0.0.1:${ports.web}`;
    this.gate = new Gate({ port: ports.gate, targetPort: ports.web });
    this.mail = new MailServer({ port: ports.mail, gatePort: ports.mailGate });
  }

  async start(): Promise<void> {
    await Promise.all([this.gate.open(), this.mail.start()]);
    await this.#build();
    await Promise.all([this.startServer(), this.#hasProxy && this.#startProxy()]);
  }

  async startServer(): Promise<void> {
    const env = {
      NODE_ENV: 'production',
      PAGE_ORIGIN: this.origin,
      PORT: String(this.#ports.web),
      DECORAFT_LISTEN: `127.0.0.1:${this.#ports.node}`,
      DECORAFT_DATA: 'data',
      SMTP_URL: this.mail.url,
      MAIL_FROM: 'Tasks <tasks@example.org>',
    };
    const server = spawn(process.execPath, ['--env-file=.env', 'dist/node.js'], { cwd: this.#root, env });
    this.#server = server;
    const start = this.output.length;
    for (const stream of [server.stdout, server.stderr])
      stream.on('data', (data: Buffer) => void (this.output += data.toString()));
    await until('the server listens', () => {
      if (server.exitCode !== null) throw new Error(`the server has ended:\n${this.output}`);
      return this.output.includes('Page:', start);
    });
  }

  signalServer(signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#server?.kill(signal);
  }

  async killServer(): Promise<void> {
    await kill(this.#server);
    this.gate.cut();
  }

  /** Lets all invitations and all links for a reset expire. */
  async expireLinks(): Promise<void> {
    const secret = /^DECORAFT_SECRET=(.*)$/m.exec(readFileSync(join(this.#root, '.env'), 'utf8'))![1]!;
    const cluster = await connect([`127.0.0.1:${this.#ports.node}`], { secret });
    try {
      const adapter = decoraftAdapter(cluster)({ plugins: [organization()] });
      for (const model of ['invitation', 'verification'])
        await adapter.updateMany({ model, where: [], update: { expiresAt: new Date() } });
    } finally {
      await cluster.close();
    }
  }

  async close(): Promise<void> {
    await Promise.all([kill(this.#server), this.#proxy?.close(), this.gate.close(), this.mail.close()]);
    rmSync(this.#root, { recursive: true, force: true });
  }

  /** Does what `npm run release` and `npm run build` do. */
  async #build(): Promise<void> {
    const cwd = this.#root;
    await runDecoraft(cwd, 'init', '--react');
    symlinkSync(NODE_MODULES, join(cwd, 'node_modules'), 'junction');
    await runDecoraft(cwd, 'release');
    // This repository lacks the React plugin, which only the development server needs.
    const config = join(cwd, 'vite.config.ts');
    writeFileSync(config, readFileSync(config, 'utf8').replaceAll(/import react .*|, react\(\)/g, ''));
    const compile = 'typescript-7/bin/tsc --noCheck --noEmit false --rootDir src --outDir dist';
    const env = { ...process.env, NODE_ENV: 'production' };
    for (const line of [compile, 'vite/bin/vite.js build --configLoader runner'])
      await execute(process.execPath, `node_modules/${line}`.split(' '), { cwd, env });
  }

  async #startProxy(): Promise<void> {
    this.#proxy = await startCaddy(this.origin, this.#ports.gate);
  }
}

async function runDecoraft(cwd: string, ...args: string[]): Promise<void> {
  const lines: string[] = [];
  const print = (line: string): void => void lines.push(line);
  const untilInterrupted = (): Promise<never> => new Promise(() => undefined);
  const code = await run(args, { cwd, print, printError: print, printOver: undefined, untilInterrupted });
  if (code !== 0) throw new Error(`decoraft ${args.join(' ')} has failed:\n${lines.join('\n')}`);
}

async function kill(child: ChildProcess | undefined): Promise<void> {
  if (child?.kill('SIGKILL')) await once(child, 'exit');
}
