import type { Cluster } from 'decoraft/client';
import { hasCode } from 'decoraft/internal/base';
import { choose, type Stage } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { CallFaults, nameCall } from '../containment/call-faults.js';
import { Decisions } from '../containment/decisions.js';
import { call, check, type Feature, listReplicas } from '../feature.js';
import { Jar } from '../machines/generated/operations.js';
import type { Contents } from '../machines/jar.machine.js';

/** The empty key is the single machine. */
const KEYS = ['', '', 'j0', 'j1', 'j2', 'j3', 'j4', 'j5'];

const open = (client: Cluster, key: string) => call(client, key ? 'jars' : 'jar', key || undefined);

/**
 * Calls run out of time or memory on single nodes: see `containment/call-faults.ts`. Calls of other features get
 * another try, which tests their rollback. Calls of the jars may fail. No outcome changes after a client has seen it.
 */
export const containment: Feature = {
  name: 'containment',
  create(run) {
    const faults = new CallFaults(run);
    const audited = new Map<string, Contents>();
    let decisions: Decisions | undefined;
    let lastNumber = 0;
    return {
      machines: { jar: () => new Jar(), jars: () => entities(Jar) },
      openSandbox: faults.openSandbox,
      use({ client, random }) {
        /** `at` is the place of the number in its jar, or -1 if the call has failed. */
        const outcomes: { key: string; number: number; at: number }[] = [];
        async function add(key: string): Promise<void> {
          const number = ++lastNumber;
          const at = await open(client, key)
            .run<number>('add', number, choose(random, KEYS))
            .catch(excuseFault);
          outcomes.push({ key, number, at });
        }
        return {
          async round() {
            const key = choose(random, KEYS);
            if (random() < 0.15) await open(client, key).read('count').catch(excuseFault);
            else await Promise.all(Array.from({ length: choose(random, [1, 1, 3]) }, () => add(key)));
          },
          verify() {
            for (const { at, key, number } of outcomes) {
              const found = audited.get(key)?.added.indexOf(number);
              check(
                found === at,
                'outcomes-stay',
                `the jar '${key}' has ${number} at ${found}, not at ${at}`,
              );
            }
          },
        };
      },
      operate(stage) {
        decisions ??= new Decisions(stage, faults, run.random);
        faults.begin(stage);
        if (run.random() < 0.1) retryDeadLetters(stage);
      },
      finish: () => faults.end(),
      async audit(client, stage) {
        retryDeadLetters(stage);
        for (const key of new Set(KEYS)) audited.set(key, await open(client, key).read<Contents>('read'));
        const list = (field: keyof Contents): string =>
          [...audited.values()]
            .flatMap((contents) => contents[field])
            .toSorted((left, right) => left - right)
            .join();
        const finding = `the jars have sent ${list('added')}, but received ${list('received')}`;
        check(list('added') === list('received'), 'failed-work-stays', finding);
      },
      async afterwards({ listVerdicts }) {
        for (const group of new Set(faults.sandboxes.map((sandbox) => sandbox.group)))
          for (const { position } of listVerdicts(group)) {
            const name = nameCall(group, position);
            const node = faults.finished.get(name);
            check(!node, 'finished-calls-stay', `a verdict fails ${name}, which has finished on ${node}`);
          }
      },
    };
  },
};

function excuseFault(thrown: unknown): number {
  if (hasCode(thrown, 'ResourceExhausted')) return -1;
  throw thrown;
}

function retryDeadLetters(stage: Stage): void {
  for (const { groupStatus, id, isLeader, replica } of listReplicas(stage)) {
    if (!isLeader || replica.messages.status.failed === 0) continue;
    const { proposer } = groupStatus.node!;
    for (const command of ['jar.receive', 'jars.receive'])
      stage.operator.request(stage.cluster.node(id)!, 'retry', async () =>
        proposer.proposeOwn({
          kind: 'resolve-messages',
          action: 'retry',
          selection: { state: 'failed', command },
        }),
      );
  }
}
