import type { LoggedPrincipal } from 'decoraft/internal/base';
import { Split } from 'decoraft/internal/features/split';
import { expect, it } from 'vitest';
import { toEntry } from '../../support/replicas.js';
import { GroupLog } from './group-log.js';

const ADA: LoggedPrincipal = {
  id: 'ada',
  roles: [],
  quotas: { entities: 10, storedBytes: 10_000, timers: 10, messages: 10 },
};

it('a part that is restored between two sessions of a user has the state of the other replicas', () => {
  const root = new GroupLog();
  const child = root.startSplit();
  const restored = new GroupLog(child.name, root);
  root.finishSplit(child);
  root.open(ADA);
  root.deliver(child);
  restored.replica.restore(child.replica.snapshot());

  root.open(ADA);
  const { outgoing } = root.replica.get(Split).findLink(child.name)!;
  const entry = toEntry({ kind: 'split.deliver', group: root.name, lane: 'state', parts: outgoing });
  for (const part of [child, restored]) part.append(entry);
  expect(child.replica.sessions.size).toBe(2);
  expect(restored.replica.stateHash()).toBe(child.replica.stateHash());
});
