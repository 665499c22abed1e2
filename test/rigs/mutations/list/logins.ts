import type { Mutation } from '../mutation.js';

const SOURCES = 'packages/better-auth/src';

/** The adapter for Better Auth loses a write, shows a secret, or lets a login last too long. */
export const LOGINS: readonly Mutation[] = [
  {
    name: 'login: a commit ignores outdated reads',
    test: 'test/login/adapter.slow.test.ts',
    file: `${SOURCES}/store/auth-store.machine.ts`,
    find: 'if (!this.isCurrent(reads)) return false;',
    replace: '',
  },
  {
    name: 'login: a transaction that only reads is not checked',
    test: 'test/login/adapter.slow.test.ts',
    file: `${SOURCES}/adapter/transaction.ts`,
    find: 'this.#store.isCurrent(this.#reads)',
    replace: 'Promise.resolve(true)',
  },
  {
    name: 'login: a write after its transaction is lost',
    test: 'test/login/adapter.slow.test.ts',
    file: `${SOURCES}/adapter/transaction.ts`,
    find: 'this.#hasEnded = true;',
    replace: '',
  },
  {
    name: 'login: a write ignores its condition',
    test: 'test/login/adapter.slow.test.ts',
    file: `${SOURCES}/store/auth-store.machine.ts`,
    find: 'exists && matches(before, change.where)',
    replace: 'exists',
  },
  {
    name: 'login: two records share a unique value',
    test: 'test/login/adapter.slow.test.ts',
    file: `${SOURCES}/store/auth-store.machine.ts`,
    find: 'checkUnique(model, before, after);',
    replace: '',
  },
  {
    name: 'login: a record has any size',
    test: 'test/login/adapter.slow.test.ts',
    file: `${SOURCES}/store/auth-store.machine.ts`,
    find: 'checkLength(model, after);',
    replace: '',
  },
  {
    name: 'login: a record refers to a missing record',
    test: 'test/login/adapter.slow.test.ts',
    file: `${SOURCES}/store/constraints.ts`,
    find: 'if (isMissing &&',
    replace: 'if (false &&',
  },
  {
    name: 'login: a deletion does not cascade',
    test: 'test/login/adapter.slow.test.ts',
    file: `${SOURCES}/store/auth-record.machine.ts`,
    find: "this.hasChildren('cascade')",
    replace: 'false',
  },
  {
    name: 'login: a refreshed session keeps its old expiry',
    test: 'test/login/machines.test.ts',
    file: `${SOURCES}/store/auth-record.machine.ts`,
    find: 'this.cancel(this.expiry);',
    replace: ';',
  },
  {
    name: 'login: machines read secrets',
    test: 'test/login/machines.test.ts',
    file: `${SOURCES}/store/auth-record.machine.ts`,
    find: '!(value instanceof Secret)',
    replace: 'true',
  },
  {
    name: 'login: a dump shows the tokens of sessions',
    test: 'test/login/dump.slow.test.ts',
    file: `${SOURCES}/adapter/model-mapping.ts`,
    find: '(token|secret|',
    replace: '(secret|',
  },
  {
    name: 'login: an erasure finds no record',
    test: 'test/login/login.slow.test.ts',
    file: `${SOURCES}/store/auth-record.machine.ts`,
    find: 'this.declareOwner(this.findOwner());',
    replace: '',
  },
  {
    name: 'login: a token outlasts its logout',
    test: 'test/login/login.slow.test.ts',
    file: `${SOURCES}/tokens.ts`,
    find: 'tokenId: TOKEN_PREFIX + session.id',
    replace: 'tokenId: session.id',
  },
  {
    name: 'login: a cached cookie gets a token after its logout',
    test: 'test/login/login.slow.test.ts',
    file: `${SOURCES}/tokens.ts`,
    find: 'disableCookieCache: true, ',
    replace: '',
  },
  {
    name: 'login: a token outlasts the expiry of its session',
    test: 'test/login/login.slow.test.ts',
    file: `${SOURCES}/tokens.ts`,
    find: 'Math.min(TOKEN_TTL_MS,',
    replace: 'Math.max(TOKEN_TTL_MS,',
  },
];
