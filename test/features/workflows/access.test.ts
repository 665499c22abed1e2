import { expect, it } from 'vitest';
import { type Code, createFlow } from './flows.js';
import { Diary, Hall } from './generated/operations.js';

function startAs(id: string, code: Code) {
  const flow = createFlow(code);
  flow.test.$principal = { id, roles: [] };
  flow.run.start(900);
  return flow;
}

it.each([
  ['ann', { state: 'completed' }],
  ['eve', { error: { data: { code: 'PermissionDenied' } } }],
])("a step checks the receiver's access for the starter %s, not for a signal's sender", (id, status) => {
  const { run, test } = startAs(id, function* () {
    yield* this.call(Diary, 'diaries', 'ann').write(yield* this.receive(this.approve));
  });
  test.$principal = { id: 'root', roles: ['decoraft:admin'] };
  run.approve('');
  expect(run.status()).toMatchObject(status);
});

it('a step for the system skips that check', () => {
  const { run } = startAs('eve', function* () {
    yield* this.asSystem.call(Diary, 'diaries', 'ann').write('');
  });
  expect(run.status()?.state).toBe('completed');
});

it('a class without access admits no step of a user', () => {
  const { run } = startAs('eve', function* () {
    yield* this.call(Hall, 'halls', 'main').sell('A1');
  });
  expect(run.status()).toMatchObject({ state: 'paused', reason: expect.stringContaining('this.asSystem') });
});

it('an approval needs a run, whose arguments the approver can read', () => {
  const { run, test } = startAs('eve', function* () {
    yield* this.receive(this.approve);
  });
  expect(() => test.get('later').approve('')).toThrow('send the signal after its start');
  expect([run.args(), test.get('later').args()]).toEqual([[900], undefined]);
});

it('a user cannot stop its run between two steps', () => {
  const { run } = startAs('eve', function* () {
    yield* this.sleep(1);
  });
  for (const call of [run.terminate, () => run.manage('pause')]) expect(call).toThrow('PermissionDenied');
});
