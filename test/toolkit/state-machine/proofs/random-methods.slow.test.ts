import { concatBytes, seededRandom } from 'decoraft/internal/base';
import { inspect } from 'node:util';
import { expect, it } from 'vitest';
import { findProof } from '../../../../packages/decoraft/dist/toolkit/state-machine/fields/proofs.js';
import { seeds } from '../../../support/seeds.js';
import { describeGraph } from '../commands/describe-graph.js';
import { RANDOM_OPTIONS, writeMethods } from './random-methods.js';
import { compileSubject, readOutcome, SubjectLog } from './subject.js';

const METHOD_COUNT = 60;
/** Random commands soon ruin the state, so few share one. */
const METHODS_PER_LOG = 20;

/** Runs a command while a snapshot and a live query are open, and returns all that could be observed. */
function observeCommand(log: SubjectLog, name: string, n: number) {
  const { replica } = log;
  const view = replica.view();
  let changeCount = 0;
  const live = readOutcome(replica.watch(log.toCall('look', n), () => (changeCount += 1)).outcome);
  const { outcome, ...rest } = log.command(name, n);
  return {
    outcome: readOutcome(outcome),
    data: outcome.kind === 'error' ? outcome.data : undefined,
    rest,
    live,
    changeCount,
    snapshot: Buffer.from(concatBytes([...view.chunksNow()])).toString('base64'),
    digest: replica.digest.value,
    // Includes the rows, the timers, the events and the user's quotas.
    hash: replica.stateHash(),
    fields: describeGraph(Object.values(log.fields)).join(),
  };
}

function observeQuery(log: SubjectLog, name: string, n: number) {
  const outcome = log.query(name, n);
  const data = outcome.kind === 'error' ? outcome.data : undefined;
  return { outcome: readOutcome(outcome), data, fields: inspect(log.fields, { depth: null }) };
}

it.each(seeds(3))('seed %i: no random method differs with its proof', (seed) => {
  const random = seededRandom(seed);
  const methods = writeMethods(random, METHOD_COUNT);
  const { load, proofs } = compileSubject(methods, {
    ...RANDOM_OPTIONS,
    hasLegacyDecorators: seed % 3 === 0,
  });
  const types = [load(true), load(false)];
  let refusedCount = 0;
  for (const key of [undefined, 'a']) {
    let logs: SubjectLog[] = [];
    for (const [at, method] of methods.entries()) {
      if (at % METHODS_PER_LOG === 0) logs = types.map((type) => new SubjectLog(type, key));
      const n = Math.floor(random() * 9);
      const observe = method.kind === 'cmd' ? observeCommand : observeQuery;
      const [proved, guarded] = logs.map((log) => observe(log, method.name, n));
      expect(proved, `${method.kind} with n = ${n}: ${method.body}`).toEqual(guarded);
      if (!String(guarded!.outcome).includes('only a command may')) continue;
      refusedCount += 1;
      expect(method.kind === 'qry' && findProof(new types[0]!(), method.name), method.body).toBeFalsy();
    }
  }
  const all = Object.entries(proofs);
  expect(refusedCount).toBeGreaterThan(METHOD_COUNT);
  expect(all.filter(([name]) => name.startsWith('qry')).length).toBeGreaterThan(METHOD_COUNT / 2);
  expect(all.filter(([, proof]) => proof.onlyStoresArguments).length).toBeGreaterThan(METHOD_COUNT / 4);
  expect(all.filter(([, proof]) => proof.scans).length).toBeGreaterThan(METHOD_COUNT / 15);
});
