import type { Mutation } from '../mutation.js';

const MACHINE = 'packages/decoraft/src/toolkit/state-machine';
const BUILDS = 'test/toolkit/state-machine/nested/builds.test.ts';
const CALLS = 'test/toolkit/state-machine/nested/calls.test.ts';
const LIVE = 'test/toolkit/state-machine/nested/live.test.ts';
const PROGRAMS = 'test/toolkit/state-machine/nested/programs.slow.test.ts';
const RELEASES = 'test/toolkit/state-machine/nested/releases.test.ts';

export const NESTED_CALLS: readonly Mutation[] = [
  {
    name: 'nested calls: a receiver keeps the fields of a failed transaction',
    test: CALLS,
    file: `${MACHINE}/transaction/commit.ts`,
    find: 'hasFinalFields } of instances)',
    replace: 'hasFinalFields } of instances.slice(0, 1))',
  },
  {
    name: 'nested calls: a second try commits to an evicted entity',
    test: CALLS,
    title: 'the second try of an interrupted command',
    file: `${MACHINE}/transaction/pipeline.ts`,
    find: 'stored?.store.adopt(stored.entity);',
    replace: '',
  },
  {
    name: 'nested calls: a caught failure commits',
    test: CALLS,
    file: 'packages/decoraft/src/toolkit/state-machine/transaction/pipeline.ts',
    find: 'nested.assertNotDoomed();',
    replace: '',
  },
  {
    name: 'nested calls: a caller shares objects with its receiver',
    test: CALLS,
    file: `${MACHINE}/transaction/nested-calls.ts`,
    find: 'copyValue(this.#group.codec, bound.trim(run.unwrapResult(invoke(self))))',
    replace: 'run.unwrapResult(invoke(self))',
  },
  {
    name: 'nested calls: the access of a receiver is not checked',
    test: CALLS,
    file: `${MACHINE}/transaction/nested-calls.ts`,
    find: 'this.#group.features.guard!.check(toAccessRequest(request, machine), this);',
    replace: '',
  },
  {
    name: 'nested calls: the roles of a receiver are not checked',
    test: 'test/toolkit/state-machine/access/verdicts.slow.test.ts',
    file: `${MACHINE}/features/access/verdict.ts`,
    find: "if (roleRefusal || !isUser || access === 'everybody') return roleRefusal;",
    replace: "if (!isUser || access === 'everybody') return undefined;",
  },
  {
    name: 'nested calls: each entity has the whole quota',
    test: CALLS,
    file: `${MACHINE}/store/entities/meter.ts`,
    find: 'totals.entities += Number(!entity.exists);',
    replace: 'totals.entities = Number(!entity.exists);',
  },
  {
    name: 'nested calls: each call wakes its own copy of an entity',
    test: CALLS,
    file: `${MACHINE}/transaction/nested-calls.ts`,
    find: 'known?.machine ?? this.#wake(bound, key);',
    replace: 'bound.instances.keys!.visit(key).wake();',
  },
  {
    name: 'nested calls: an open snapshot contains later changes',
    test: PROGRAMS,
    file: `${MACHINE}/store/entities/entity-visit.ts`,
    find: 'if (entity.exists && entity.isInView) entity.keepState();',
    replace: '',
  },
  {
    name: 'nested calls: a live join misses the entities that it has read',
    test: LIVE,
    file: `${MACHINE}/transaction/nested-calls.ts`,
    find: 'live.observe(machine)',
    replace: 'undefined',
  },
  {
    name: 'nested calls: users share a join that has passed an access rule',
    test: LIVE,
    file: `${MACHINE}/live/live-run.ts`,
    find: 'checks.add(step);',
    replace: '',
  },
  {
    name: 'nested calls: a timer fails while its receiver is not ready',
    test: 'test/toolkit/state-machine/upgrades/application.test.ts',
    file: `${MACHINE}/transaction/nested-calls.ts`,
    find: 'command.transientError ??= DecoraftError.from(reason);',
    replace: 'void 0;',
  },
  {
    name: 'nested calls: a split group takes a class that needs one group',
    test: RELEASES,
    file: `${MACHINE}/replica/upgrades.ts`,
    find: "if (misfit) throw new DecoraftError('InvalidArgument', misfit);",
    replace: '',
  },
  {
    name: 'nested calls: only the first entity is checked for unique keys',
    test: 'test/toolkit/state-machine/indexes/constraints.test.ts',
    file: `${MACHINE}/transaction/records.ts`,
    find: 'record.entries, entries);',
    replace:
      'record.entries, entries); if (record !== changes.first.record) changes.rows.getDraft(changes.group.tables.getStore(machine.id)).claims.length = 0;',
  },
  {
    name: 'nested calls: a timer misses the end of a build',
    test: BUILDS,
    file: `${MACHINE}/replica/due-work.ts`,
    find: 'if (mayHaveSwitched)',
    replace: 'if (false)',
  },
  {
    name: 'nested calls: a rule refuses all users during a build',
    test: BUILDS,
    file: `${MACHINE}/transaction/nested-calls.ts`,
    find: 'if (isNotReady(this.#failure)) throw this.#failure;',
    replace: '',
  },
  {
    name: 'nested calls: a live join fails during a build',
    test: BUILDS,
    file: 'packages/decoraft/src/toolkit/client/reads/live-stream.ts',
    find: "isNotReady(thrown) || DecoraftError.from(thrown).nextStep === 'try later'",
    replace: 'isNotReady(undefined)',
  },
  {
    name: 'nested calls: a getter adds changes after the checks',
    file: 'packages/decoraft/src/toolkit/state-machine/transaction/pipeline.ts',
    find: 'context.endMethod(command.time);',
    replace: '',
    test: 'test/toolkit/state-machine/nested/contexts.test.ts',
  },
];
