import type { Mutation } from '../mutation.js';

const TOOLKIT = 'packages/decoraft/src/toolkit';
const EXECUTOR = `${TOOLKIT}/client/commands/command-executor.ts`;
const TESTS = 'test/toolkit/client/brief';

/** Brief sessions, and the routes that take a command straight to its part. */
export const BRIEF_SESSIONS: readonly Mutation[] = [
  {
    name: 'brief: a command in doubt is repeated in the next session',
    test: `${TESTS}/sessions.test.ts`,
    focus: 'pages',
    file: EXECUTOR,
    find: '!command.mayBeApplied && !command.createProposal;',
    replace: '!command.createProposal;',
  },
  {
    name: 'brief: the end of a session fails the commands that it has not run',
    test: `${TESTS}/sessions.test.ts`,
    focus: 'pages',
    file: EXECUTOR,
    find: 'return isBriefSession(session) || this.#options.user !== undefined;',
    replace: 'return this.#options.user !== undefined;',
  },
  {
    name: 'brief: new commands overtake those that an ended session returns',
    test: `${TESTS}/sessions.test.ts`,
    focus: 'pages',
    file: EXECUTOR,
    find: 'if (isReplaceable) this.holdUntil(this.#sent);',
    replace: '',
  },
  {
    name: 'brief: the change to a lease does not wait for the commands in flight',
    focus: 'pages',
    file: EXECUTOR,
    find: 'this.#hold(this.#sent, () => {',
    replace: 'this.#hold([], () => {',
  },
  {
    name: 'brief: a session that the client has left takes further commands',
    test: `${TESTS}/sessions.test.ts`,
    file: EXECUTOR,
    find: '      pipeline.close();\n',
    replace: '',
  },
  {
    name: 'brief: a command that has timed out may run after later ones',
    test: `${TESTS}/sessions.test.ts`,
    file: EXECUTOR,
    find: 'if (pipeline.hasAbandoned) this.#sessions.abandon();',
    replace: 'if (false) this.#sessions.abandon();',
  },
  {
    name: 'brief: a sealed session runs further commands',
    test: `${TESTS}/sessions.test.ts`,
    focus: 'pages',
    file: `${TOOLKIT}/state-machine/sessions/sessions.ts`,
    find: 'if (this.#sealed.has(session.id)) throw createLeaseError();',
    replace: '',
  },
  {
    name: 'brief: a command stores the ID of a brief session',
    test: `${TESTS}/sessions.test.ts`,
    focus: 'pages',
    file: `${TOOLKIT}/state-machine/transaction/command.ts`,
    find: '    command.needsLease = true;\n',
    replace: '',
  },
  {
    name: 'brief: a class with sessionEnded() runs without a lease',
    test: `${TESTS}/sessions.test.ts`,
    file: `${TOOLKIT}/state-machine/transaction/records.ts`,
    find: 'command.isInBriefSession) command.needsLease = true;',
    replace: 'command.isInBriefSession) command.needsLease ||= false;',
  },
  {
    name: 'brief: an idempotency key keeps the demand for a lease',
    test: `${TESTS}/sessions.test.ts`,
    file: `${TOOLKIT}/state-machine/features/keys/keyed-commands.ts`,
    find: 'needsLease(outcome, session)) return outcome;',
    replace: 'needsLease(outcome, session) && false) return outcome;',
  },
  {
    name: 'brief: a group opens one before it has switched its semantics',
    test: `${TESTS}/sessions.test.ts`,
    file: `${TOOLKIT}/state-machine/lease-checks.ts`,
    find: 'if (!replica.semantics.sessions.mayBeBrief) return false;',
    replace: '',
  },
  {
    name: 'brief: the first command for a part runs in a restored cluster',
    test: `${TESTS}/sessions.test.ts`,
    file: EXECUTOR,
    find: 'if (root && seen.cluster === 0) await confirmNode(route);',
    replace: '',
  },
  {
    name: 'brief: a user loses a session that she has just used',
    test: `${TESTS}/limits.test.ts`,
    file: `${TOOLKIT}/host/duties/surplus-sessions.ts`,
    find: 'getIdleMs(id) >= MIN_IDLE_MS',
    replace: 'getIdleMs(id) >= 0',
  },
  {
    name: 'brief: the first command of a page passes through the root',
    test: `${TESTS}/visits.slow.test.ts`,
    file: `${TOOLKIT}/rpc/server/connection.ts`,
    find: 'routes: this.#scope.getRoutes?.(),',
    replace: '',
  },
];
