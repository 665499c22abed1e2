/** Generates, releases, deploys and edits the application of `application.ts`, with the command line of a clone. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { freePeers, until } from '../../test/support/node-process.js';
import { median } from '../support/quantiles.js';
import { COMMAND_EDIT, createSources, type Edit, type Probe, SCHEMA_EDIT } from './application.js';
import { LIMIT_MS, MeteredProcess } from './metered-process.js';

const CLI = '../node_modules/@decoraft/cli/dist/main.js';
/** The time for the work that follows a switch, such as a snapshot. */
const SETTLE_MS = 3_000;

interface Counts {
  readonly commandSaves: number;
  readonly schemaSaves: number;
  readonly deployments: number;
}

/** Prints each figure, and returns all by their names. */
export async function measureClasses(clone: string, counts: Counts): Promise<ReadonlyMap<string, number>> {
  const figures = new Map<string, number>();
  const report = (name: string, ...values: readonly number[]): void => {
    if (values.length === 0) return;
    figures.set(name, median(values));
    const all = values.length > 1 ? ` (${values.map((value) => value.toFixed(1)).join(', ')})` : '';
    console.log(`  ${name}: ${Number(median(values).toFixed(1))}${all}`);
  };
  console.log(`${clone}, with 30 classes:`);
  using project = new Project(clone, Object.values(await freePeers())[0]!);
  await project.create();

  report('s of CPU, generate without caches', await project.decoraft('generate'));
  project.remove('.decoraft');
  report('s of CPU, release without caches', await project.decoraft('release'));
  report('MB of heap, empty node', await project.deploy());

  project.git('init');
  project.git('add', '--all');
  project.increment(COMMAND_EDIT);
  report('s of CPU, release of one command', await project.decoraft('release'));
  project.git('add', '--all', '--intent-to-add');
  const added = project.git('diff').match(/^\+(?!\+\+ ).*\n/gm) ?? [];
  report('lines added to git, release of one command', added.length);
  report('kB added to git, release of one command', added.join('').length / 1_000);

  for (let count = 1; count <= counts.deployments; count++) {
    project.increment(SCHEMA_EDIT);
    await project.decoraft('release');
    const heapMegabytes = await project.deploy();
    if (count === 1 || count === counts.deployments) report(`MB of heap, deployment ${count}`, heapMegabytes);
  }

  await using dev = await project.startDev();
  report('s of CPU, save of a command', ...(await project.save(dev, COMMAND_EDIT, counts.commandSaves)));
  report('s of CPU, save of a shared schema', ...(await project.save(dev, SCHEMA_EDIT, counts.schemaSaves)));
  return figures;
}

class Project {
  readonly #parent = mkdtempSync(join(tmpdir(), 'decoraft-bench-dev-'));
  readonly #cwd = join(this.#parent, 'application');
  readonly #clone: string;
  readonly #address: string;

  constructor(clone: string, address: string) {
    this.#clone = clone;
    this.#address = address;
  }

  /** Takes the configuration of the clone's starter. All packages but date-fns come from the clone. */
  async create(): Promise<void> {
    symlinkSync(join(this.#clone, 'node_modules'), join(this.#parent, 'node_modules'));
    mkdirSync(this.#cwd);
    await this.decoraft('init');
    for (const path of ['src', '.decoraft', '.env', 'decoraft.lock.json']) this.remove(path);
    symlinkSync(fileURLToPath(new URL('node_modules', import.meta.url)), join(this.#cwd, 'node_modules'));
    mkdirSync(join(this.#cwd, 'src'));
    for (const [path, text] of Object.entries(createSources())) writeFileSync(join(this.#cwd, path), text);
  }

  /** Returns the CPU time in seconds. */
  async decoraft(command: string): Promise<number> {
    const child = new MeteredProcess([CLI, command], this.#cwd);
    await child.waitForSuccess();
    return child.readCpuSeconds();
  }

  git(...args: readonly string[]): string {
    return execFileSync('git', args, {
      cwd: this.#cwd,
      encoding: 'utf8',
      maxBuffer: Infinity,
      stdio: 'pipe',
    });
  }

  remove(path: string): void {
    rmSync(join(this.#cwd, path), { recursive: true, force: true });
  }

  increment(edit: Edit): void {
    const path = join(this.#cwd, edit.path);
    const value = this.#readValue(edit);
    writeFileSync(path, readFileSync(path, 'utf8').replace(edit.prefix + value, edit.prefix + (value + 1)));
  }

  /** Starts a node with the data of the earlier deployments. Returns its heap in MB, once it runs the new code. */
  async deploy(): Promise<number> {
    const env = { ...this.#getEnvironment('data/production'), NODE_ENV: 'production' };
    await using node = new MeteredProcess(['--expose-gc', '--import=tsx', 'src/node.ts'], this.#cwd, env);
    await node.waitFor(/node started/);
    await this.#waitForCurrentCode();
    await setTimeout(SETTLE_MS);
    node.signal('SIGUSR2');
    const [, bytes] = await node.waitFor(/heap of (\d+) bytes/);
    return Number(bytes) / 1e6;
  }

  async startDev(): Promise<MeteredProcess> {
    const dev = new MeteredProcess([CLI, 'dev', 'src/node.ts'], this.#cwd, this.#getEnvironment('data/dev'));
    await dev.waitFor(/node started/);
    return dev;
  }

  /** Returns the CPU time of each save in seconds, until the node runs the new code. */
  async save(dev: MeteredProcess, edit: Edit, count: number): Promise<readonly number[]> {
    await this.#waitForCurrentCode();
    const seconds: number[] = [];
    while (seconds.length < count) {
      const start = dev.readCpuSeconds();
      this.increment(edit);
      await dev.waitFor(/Switching to the new code|node started/);
      await this.#waitForCurrentCode();
      await setTimeout(SETTLE_MS);
      seconds.push(dev.readCpuSeconds() - start);
    }
    return seconds;
  }

  [Symbol.dispose](): void {
    rmSync(this.#parent, { recursive: true });
  }

  #getEnvironment(data: string): NodeJS.ProcessEnv {
    return {
      DECORAFT_ID: 'a',
      DECORAFT_PEERS: `a=${this.#address}`,
      DECORAFT_DATA: data,
      DECORAFT_INSECURE: 'true',
    };
  }

  #readValue({ path, prefix }: Edit): number {
    return Number.parseInt(readFileSync(join(this.#cwd, path), 'utf8').split(prefix)[1]!, 10);
  }

  async #waitForCurrentCode(): Promise<void> {
    const probe = (await import(pathToFileURL(join(this.#cwd, 'src/probe.ts')).href)) as Probe;
    const values = [this.#readValue(COMMAND_EDIT), this.#readValue(SCHEMA_EDIT)] as const;
    const isCurrent = async (): Promise<boolean> => {
      // Each attempt costs the node some CPU.
      await setTimeout(500);
      return probe.runs(this.#address, ...values).catch(() => false);
    };
    await until('the node runs the current code', isCurrent, LIMIT_MS);
  }
}
