import type { Mutation } from '../mutation.js';

const SOURCES = 'packages/decoraft/src';
const OPTIONS = `${SOURCES}/toolkit/rpc/server/options.ts`;
const RAFT_SERVICE = `${SOURCES}/toolkit/server/group/raft-service.ts`;
const test = 'test/node/parts.test.ts';

/** A node that is assembled by hand lacks a protection of `startNode`. */
export const PARTS: readonly Mutation[] = [
  {
    name: 'parts: a server ignores DECORAFT_SECRET',
    test,
    file: OPTIONS,
    find: "variables['DECORAFT_SECRET']",
    replace: 'undefined',
  },
  {
    name: 'parts: an open server starts in production',
    test,
    file: OPTIONS,
    find: "variables['NODE_ENV'] === 'production'",
    replace: "variables['NODE_ENV'] === 'never'",
  },
  {
    name: 'parts: a server ignores a misspelt option',
    test,
    file: OPTIONS,
    find: "parseOptions('RpcServer', SERVER, own);",
    replace: "parseOptions('RpcServer', SERVER, {});",
  },
  {
    name: 'parts: a server logs nothing',
    test,
    file: OPTIONS,
    find: 'given.logger ?? stderrLogger()',
    replace: 'given.logger ?? { ...stderrLogger(), log() {} }',
  },
  {
    name: 'parts: the metrics ignore DECORAFT_MONITOR_TOKEN',
    test,
    file: `${SOURCES}/features/monitoring/monitor.ts`,
    find: "variables['DECORAFT_MONITOR_TOKEN']",
    replace: "variables['']",
  },
  {
    name: 'parts: a group ignores DECORAFT_BACKUP',
    test,
    file: `${SOURCES}/toolkit/server/group/options.ts`,
    find: "variables['DECORAFT_BACKUP']",
    replace: "variables['']",
  },
  {
    name: 'parts: a group starts without the checks of its roles',
    test,
    file: RAFT_SERVICE,
    find: '    this.#checks?.assertSafe();\n',
    replace: '',
  },
  {
    name: 'parts: a group does not warn of roles without an effect',
    test,
    file: RAFT_SERVICE,
    find: '    this.#checks?.warn();\n',
    replace: '',
  },
  {
    name: 'parts: a replay starts the real node',
    test,
    file: `${SOURCES}/toolkit/project/intercept.ts`,
    find: 'if (!programReceiver.get()) return;',
    replace: 'if (programReceiver) return;',
  },
  {
    name: 'parts: a group does not note its compiled code',
    test: 'test/node/parts.process.test.ts',
    file: RAFT_SERVICE,
    find: '    noteCode?.();\n',
    replace: '    void noteCode;\n',
  },
  {
    name: 'parts: the process survives a fatal error that no code handles',
    test: 'test/node/parts.process.test.ts',
    file: `${SOURCES}/toolkit/server/group/group-lifecycle.ts`,
    find: "listenerCount('failed') === 0",
    replace: "listenerCount('failed') < 0",
  },
];
