/**
 * `@decoraft/better-auth/testing`: users and members for unit tests, without Better Auth.
 *
 * @module
 */
import type { AuthChange } from './store/auth-change.machine.js';
import type { AuthStore } from './store/auth-store.machine.js';
import type { Change, Fields } from './store/records.js';

/** The parts of the result of `testMachine` that {@link testAuth} uses. */
interface TestedMachine {
  $principal: unknown;
  readonly $time: number;
  readonly $receivers: {
    readonly authStore: Pick<AuthStore, 'write'>;
    readonly authChanges: {
      byRevocation(range: { limit: number }): { readonly items: readonly { readonly entity: string }[] };
      get(key: string): Pick<AuthChange, 'sendCopy'>;
    };
  };
}

export interface TestAuth {
  /** Creates a user whose name is her ID, unless she exists. */
  addUser(id: string): void;
  /** Adds a member, or changes her role, which is `member` by default. Creates a missing user or organisation. */
  addMember(userId: string, organizationId: string, role?: string): void;
  removeMember(userId: string, organizationId: string): void;
  /** Creates a record of any model, or sets the given fields of an existing record. */
  setRecord(
    model: string,
    id: string,
    fields: Readonly<Record<string, string | number | boolean | Date | null>>,
  ): void;
}

/**
 * Writes the records that the tested machine reads, whatever its `$principal` is.
 *
 * @example
 * ```ts
 * const boards = testMachine(machines.boards(), { receivers: { ...machines, ...authMachines } });
 * testAuth(boards).addMember('ada', 'acme');
 * ```
 */
export function testAuth(machine: TestedMachine): TestAuth {
  /** Returns whether the change has applied. */
  function write(name: string, id: string, change: Change): boolean {
    const { $principal } = machine;
    machine.$principal = { id: 'test', roles: ['decoraft:backend'] };
    try {
      const model = { name, unique: [], references: [] };
      const { authChanges, authStore } = machine.$receivers;
      const hasApplied = authStore.write([{ model, id, change }]).length > 0;
      // `$advance` would also fire the timers of the tested machine.
      for (const { entity } of authChanges.byRevocation({ limit: 1_000 }).items)
        authChanges.get(entity).sendCopy(1);
      return hasApplied;
    } finally {
      machine.$principal = $principal;
    }
  }

  function setRecord(model: string, id: string, set: Fields, defaults: Fields = {}): void {
    if (write(model, id, { kind: 'update', where: [], set, increment: {} })) return;
    write(model, id, {
      kind: 'create',
      set: { id, createdAt: new Date(machine.$time), ...defaults, ...set },
    });
  }

  function addUser(id: string): void {
    setRecord('user', id, {}, { name: id, email: `${id}@example.org`, emailVerified: true });
  }

  return {
    addUser,
    setRecord,
    addMember(userId, organizationId, role = 'member') {
      addUser(userId);
      setRecord('organization', organizationId, {}, { name: organizationId, slug: organizationId });
      setRecord('member', `${organizationId}/${userId}`, { userId, organizationId, role });
    },
    removeMember(userId, organizationId) {
      write('member', `${organizationId}/${userId}`, { kind: 'delete', where: [] });
    },
  };
}
