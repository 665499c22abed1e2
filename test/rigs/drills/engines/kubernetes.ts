import { type Build, LIMIT_S, type Platform, type Program } from './platform.js';
import type { Workspace } from './workspace.js';

const SET = 'statefulset/shop';
const TIMEOUT = `--timeout=${LIMIT_S}s`;

export interface KubernetesOptions {
  readonly context: string;
  readonly load: string;
}

/** Runs `kubernetes.yaml` in a namespace with a random name. */
export class Kubernetes implements Platform {
  readonly #workspace: Workspace;
  readonly #load: string;
  readonly #prefix: readonly string[];

  constructor(workspace: Workspace, { context, load }: KubernetesOptions) {
    this.#workspace = workspace;
    this.#load = load;
    this.#prefix = [`--context=${context}`, `--namespace=${workspace.name}`];
  }

  async start(): Promise<void> {
    const workspace = this.#workspace;
    const { name, secret } = workspace;
    await this.#run('create', 'namespace', name);
    const tools = await workspace.buildImage('first', 'build');
    const images = [tools];
    for (const build of ['first', 'second', 'newer-node'] as const)
      images.push(await workspace.buildImage(build));
    await workspace.run('sh', ['-c', `${this.#load} ${images.join(' ')}`]);

    workspace.edit('first', 'kubernetes.yaml', /shop:1\b/, `${name}:first`);
    // Five pods must fit on one small computer.
    workspace.edit(
      'first',
      'kubernetes.yaml',
      /requests: \{ cpu.*/,
      'requests: { cpu: 150m, memory: 256Mi }',
    );
    await this.#run('create', 'secret', 'generic', 'shop', `--from-literal=DECORAFT_SECRET=${secret}`);
    await this.#run('apply', '--filename', workspace.getPath('first', 'kubernetes.yaml'));
    await this.#waitForRollout();
    await this.#startTools(tools);
  }

  spawnTool(...words: readonly string[]): Program {
    return this.#workspace.spawn('kubectl', [...this.#prefix, 'exec', '--stdin', 'tools', '--', ...words]);
  }

  async roll(build: Build): Promise<void> {
    await this.#run('set', 'image', SET, `node=${this.#workspace.name}:${build}`);
    await this.#waitForRollout();
  }

  async undo(): Promise<void> {
    await this.#run('rollout', 'undo', SET);
    await this.#waitForRollout();
  }

  async replace(id: string, volume: 'kept' | 'lost'): Promise<void> {
    const claims = volume === 'lost' ? [`persistentvolumeclaim/data-${id}`] : [];
    await this.#run('delete', ...claims, `pod/${id}`, TIMEOUT);
    await this.#run('wait', '--for=create', `pod/${id}`, TIMEOUT);
    await this.#run('wait', '--for=condition=Ready', `pod/${id}`, TIMEOUT);
  }

  readonly scale = async (replicas: number): Promise<void> => {
    await this.#run('scale', SET, `--replicas=${replicas}`);
    await this.#waitForRollout();
  };

  readNodeVersion(id: string): Promise<string> {
    return this.#run('exec', id, '--', 'node', '--version');
  }

  async countRestarts(): Promise<number> {
    const counts = await this.#run('get', 'pods', '--output=jsonpath={..restartCount}');
    return counts.split(' ').reduce((sum, count) => sum + Number(count), 0);
  }

  async describe(): Promise<string> {
    const state = await this.#run('get', 'pods,persistentvolumeclaims,events');
    return `${state}\n${await this.#run('logs', '--selector=app=shop', '--prefix', '--tail=50', '--ignore-errors')}`;
  }

  async remove(): Promise<void> {
    await this.#run('delete', 'namespace', this.#workspace.name, '--ignore-not-found', TIMEOUT);
  }

  async #startTools(image: string): Promise<void> {
    const container = {
      name: 'tools',
      image,
      command: ['sleep', 'infinity'],
      env: [{ name: 'DECORAFT_ADDRESSES', value: 'shop:2100' }],
      envFrom: [{ secretRef: { name: 'shop' } }],
      // Without a request, the clients would only get the processor time that the nodes leave.
      resources: { requests: { cpu: '300m' } },
    };
    const pod = JSON.stringify({ spec: { containers: [container], terminationGracePeriodSeconds: 1 } });
    await this.#run('run', 'tools', `--image=${image}`, '--labels=shop-client=true', `--overrides=${pod}`);
    await this.#run('wait', '--for=condition=Ready', 'pod/tools', TIMEOUT);
  }

  async #waitForRollout(): Promise<void> {
    await this.#run('rollout', 'status', SET, TIMEOUT);
  }

  #run(...words: readonly string[]): Promise<string> {
    return this.#workspace.run('kubectl', [...this.#prefix, ...words]);
  }
}
