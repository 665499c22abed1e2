/** The parts of `npm run drill` and `npm run bench`: a description and a command for each name. */
const TSX = 'npx tsx --tsconfig test/tsconfig.json';
const NODE_TEST = 'node --import tsx --test-reporter=spec';
const ISOLATED =
  'RESOLV_MULTI=on unshare --map-root-user --net --pid --kill-child --mount-proc node --import tsx';

export const DRILLS = {
  'bad-release': ['a bad release under load, and its repair', `${TSX} test/rigs/drills/bad-release.ts`],
  blackbox: ['16 clients behind faulty proxies', 'node scripts/blackbox.mjs'],
  changes: ['five changes of the data while users work', `${TSX} test/rigs/drills/changes.ts`],
  checkouts: ['workflows against a faulty payment server', `${TSX} test/rigs/drills/checkouts.ts`],
  crash: ['processes that are killed under load', 'node scripts/crash.mjs'],
  crowd: ['1,000 users online, during a deployment and a crash', `${TSX} test/rigs/drills/crowd.ts`],
  disk: ['kill -9 at every step of a snapshot; needs strace', `${TSX} test/rigs/drills/disk.ts`],
  docker: ['compose.yaml on a Docker engine that you name', `${TSX} test/rigs/drills/engines/main.ts docker`],
  grow: ['3 → 6 → 3 nodes, and 1 → 4 groups', `${ISOLATED} test/rigs/drills/grow.ts`],
  hosts: [
    'scale, move, power loss and restore, in Linux namespaces',
    `${ISOLATED} test/rigs/drills/hosts.ts`,
  ],
  jobs: ['queues, cron jobs and locks under faults', 'node --import tsx test/rigs/soak-jobs/main.ts'],
  kubernetes: [
    'kubernetes.yaml on a cluster that you name',
    `${TSX} test/rigs/drills/engines/main.ts kubernetes`,
  ],
  overload: ['five times the best rate of each kind of call', `${TSX} test/rigs/drills/overload.ts`],
  public: [
    'the starter, attacked by 20 accounts and 2,000 visitors',
    `${NODE_TEST} test/rigs/drills/public/main.mjs`,
  ],
  release: ['a release of Decoraft in a temporary clone', `${NODE_TEST} test/rigs/release/main.mjs`],
  site: ['the documentation in Chromium', `npm run docs:build && ${NODE_TEST} site/site.test.mjs`],
  starter: [
    "the previous release's starter under load, to six nodes and two parts",
    `${TSX} test/rigs/drills/starter/main.ts`,
  ],
  transfers: ['messages through splits, kills and a restore', `${TSX} test/rigs/drills/transfers.ts`],
  without: ['the build and the demo, with a feature deleted', `${TSX} test/rigs/drills/without.ts`],
};

export const BENCHMARKS = {
  compare: ['against PostgreSQL, etcd, Restate and workerd', 'npx tsx bench/durable/main.ts'],
  rivals: [
    'the collections, against other libraries',
    'npm install --prefix bench/rivals --no-package-lock --silent && npx tsx bench/rivals/main.mjs',
  ],
  adapters: ['the adapters for Socket.IO and Keyv', 'npx tsx bench/adapters/main.ts'],
  'code-path': [
    'the function calls and allocations of five kinds of calls',
    'npx tsx bench/code-path/main.ts',
  ],
  cold: ['the first seconds after a restart', 'npx tsx bench/application/cold.ts'],
  containment: ["the cost of one caller's bug for the others", 'npx tsx bench/containment/main.ts'],
  dev: [
    'the costs of a save, a release and a deployment',
    'npm install --prefix bench/dev --no-package-lock --silent && npx tsx bench/dev/main.ts',
  ],
  disk: ['a state that exceeds the heap', 'npx tsx bench/state/disk.ts'],
  entities: ['a million entities on three nodes', 'npx tsx bench/state/entities.ts'],
  'fan-out': ['events to many subscribers', 'npx tsx bench/fan-out/main.ts'],
  fields: ['loops over the fields of a machine, against plain objects', 'npx tsx bench/fields/main.ts'],
  full: ['writes until the nodes are full', 'npx tsx bench/state/full.ts'],
  hoard: ['the memory of a node whose users hold all that they may', 'npx tsx bench/hostile/hoard.ts'],
  hostile: ['an honest client during attacks', 'npx tsx bench/hostile/main.ts'],
  indexes: ['changes of a large index', 'npx tsx bench/state/indexes.ts'],
  interfaces: ['each interface of a node, against PostgreSQL', 'npx tsx bench/application/interfaces.ts'],
  libraries: [
    'a command with dayjs or Zod',
    'npm install --prefix bench/libraries --no-package-lock --silent && npx tsx bench/libraries/main.ts',
  ],
  editor: [
    'the editor example, against Hocuspocus with Redis and PostgreSQL',
    'npm install --prefix bench/editor --no-package-lock --silent && npx tsx bench/editor/main.mjs',
  ],
  live: ['10,000 live queries', 'npx tsx bench/live/main.ts'],
  login: ['the requests of Better Auth, with 20,000 users', 'npx tsx bench/login/main.ts'],
  loops: ['released loops, against their sources', 'npx tsx bench/containment/loops.ts'],
  online: ['users with live lists, against ws and PostgreSQL', 'npx tsx bench/online/main.ts'],
  placement: ['groups that spread over nodes', 'npx tsx bench/placement/main.ts'],
  reads: ['queries at each consistency level', 'npx tsx bench/reads/main.ts'],
  restart: ['the start of a node with a long log', 'npx tsx bench/restart/main.ts'],
  servers: [
    'a plain server, against gRPC, Connect, ws and Socket.IO',
    'npm install --prefix bench/servers --no-package-lock --silent && npx tsx bench/servers/main.mjs',
  ],
  rpc: ['the RPC layer, against bare ws', 'npx tsx bench/rpc/main.ts'],
  runs: ['many waiting runs of a workflow', 'npx tsx bench/state/runs.ts'],
  security: ['the cost of TLS', 'npx tsx bench/security/main.ts'],
  sessions: ['10,000 sessions', 'npx tsx --expose-gc bench/sessions/main.ts'],
  sizes: ['the code that browsers load', 'npx tsx bench/sizes/main.ts'],
  snapshots: ['the slowest command during a snapshot', 'npx tsx bench/state/snapshots.ts'],
  steps: ['a run with many steps', 'npx tsx bench/state/steps.ts'],
  tables: ['a large table, against a small one', 'npx tsx bench/state/tables.ts'],
  teams: ['the React starter on 3, 6 and 12 nodes', 'npx tsx bench/teams/main.ts'],
  trimming: ['a result of 50 rows, against one that is not trimmed', 'npx tsx bench/trimming/main.ts'],
  upkeep: ['a split, a replay and a repair', 'npx tsx bench/application/upkeep.ts'],
};
