import { generate, type GenerateResult, keepDraft, writeFiles } from '@decoraft/codegen';
import { connect } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import { startNode } from 'decoraft/server';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { freePeers } from '../../support/node-process.js';

const HOME = join(import.meta.dirname, '../../../.decoraft-test');
const IMPORTS = `import { cmd, event, qry, rpc, RpcService, StateMachine, sub, type Unchecked } from 'decoraft';`;

/** A temporary folder with one source file. It is within the repository, so that its imports resolve. */
export class MachineProject {
  readonly directory: string;
  readonly #peers = freePeers(['a']);

  constructor() {
    mkdirSync(HOME, { recursive: true });
    this.directory = mkdtempSync(join(HOME, 'types-'));
    onTestFinished(() => rmSync(this.directory, { recursive: true }));
  }

  generate(source: string): GenerateResult {
    writeFileSync(join(this.directory, 'keeper.machine.ts'), IMPORTS + source);
    const result = generate({ cwd: this.directory, lockPath: join(this.directory, 'decoraft.lock.json') });
    writeFiles(result);
    if (result.problems.length === 0) keepDraft(result.application);
    return result;
  }

  /** Starts a node with the class `Keeper`, on the same data each time. */
  async start() {
    const { Keeper } = await import(/* @vite-ignore */ join(this.directory, 'generated/operations.ts'));
    const { KeeperClient } = await import(
      /* @vite-ignore */ join(this.directory, 'generated/keeper.client.ts')
    );
    const options = { http: true, insecure: true, logger: noopLogger, handleSignals: false };
    const [dataDir, machines] = [join(this.directory, 'data'), { keeper: new Keeper() }];
    const node = await startNode({ id: 'a', peers: await this.#peers, dataDir, machines, ...options });
    const cluster = await connect([node.address], { connectTimeoutMs: 120_000 });
    const client = new KeeperClient(cluster, 'keeper', { timeoutMs: 120_000, consistency: 'linearizable' });
    const api = `http://${node.address}/api`;
    return { api, client, node, [Symbol.asyncDispose]: () => cluster.close().then(() => node.close()) };
  }
}
