import { ts } from 'ts-morph';
import type { ImpurityKind } from '../../model.js';
import type { Symbols } from './symbols.js';
import { isModuleVariable, unwrap } from './syntax.js';

/**
 * The global or Node API that an expression refers to: `Date.now`, `globalThis.counter`, `readFileSync` of
 * `node:fs`.
 */
export interface GlobalPath {
  /** A module of Node; `undefined` for globals. */
  readonly module: string | undefined;
  readonly names: readonly string[];
  /** Whether it was accessed as a property of the global object. */
  readonly isGlobalProperty: boolean;
}

/** Resolves expressions to global and Node APIs, through constants, destructuring and the global object. */
export class GlobalPaths {
  readonly #symbols: Symbols;
  readonly #aliases = new Map<ts.Declaration, GlobalPath | undefined>();

  constructor(symbols: Symbols) {
    this.#symbols = symbols;
  }

  /** Returns `undefined` for user code. */
  find(written: ts.Node): GlobalPath | undefined {
    const node = unwrap(written);
    if (ts.isIdentifier(node)) return this.#findForIdentifier(node);
    if (ts.isPropertyAccessExpression(node)) return appendName(this.find(node.expression), node.name.text);
    if (ts.isElementAccessExpression(node)) {
      const { argumentExpression: key } = node;
      return ts.isStringLiteralLike(key) ? appendName(this.find(node.expression), key.text) : undefined;
    }
    return ts.isCallExpression(node) ? this.#findForRequire(node) : undefined;
  }

  /** Whether a declaration only gives another name to a global. */
  isAlias(declaration: ts.Declaration): boolean {
    return this.#findForDeclaration(declaration) !== undefined;
  }

  #findForIdentifier(node: ts.Identifier): GlobalPath | undefined {
    const symbol = this.#symbols.findDirect(node);
    if (!symbol || this.#symbols.checker.isUndefinedSymbol(symbol)) {
      return isKnownGlobal(node.text) ? createGlobalPath(node.text) : undefined;
    }
    const imported = this.#symbols.findImport(symbol);
    if (imported) return createModulePath(imported.module, imported.name);
    const target = this.#symbols.resolve(symbol);
    if (node.text === 'globalThis' && !target.declarations?.length) return createGlobalPath(node.text);
    if (this.#symbols.isGlobal(target)) return createGlobalPath(target.name);
    const declaration = target.valueDeclaration;
    return declaration && this.#findForDeclaration(declaration);
  }

  #findForDeclaration(declaration: ts.Declaration): GlobalPath | undefined {
    if (!this.#aliases.has(declaration)) {
      // Ends the recursion if a constant refers to itself.
      this.#aliases.set(declaration, undefined);
      const path = this.#findForConstant(declaration);
      this.#aliases.set(declaration, path && isPlainAlias(path, declaration) ? path : undefined);
    }
    return this.#aliases.get(declaration);
  }

  #findForConstant(declaration: ts.Node): GlobalPath | undefined {
    if (ts.isVariableDeclaration(declaration)) {
      const isConstant = (ts.getCombinedNodeFlags(declaration) & ts.NodeFlags.Const) !== 0;
      return isConstant && declaration.initializer ? this.find(declaration.initializer) : undefined;
    }
    if (!ts.isBindingElement(declaration) || !ts.isObjectBindingPattern(declaration.parent)) return undefined;
    if (declaration.dotDotDotToken || declaration.initializer) return undefined;
    const key = declaration.propertyName ?? declaration.name;
    const owner = this.#findForConstant(declaration.parent.parent);
    return ts.isIdentifier(key) || ts.isStringLiteral(key) ? appendName(owner, key.text) : undefined;
  }

  /** Resolves `require('node:fs')`. */
  #findForRequire(call: ts.CallExpression): GlobalPath | undefined {
    const [specifier] = call.arguments;
    if (!ts.isIdentifier(call.expression) || call.expression.text !== 'require') return undefined;
    if (!specifier || !ts.isStringLiteralLike(specifier)) return undefined;
    return createModulePath(specifier.text.replace(/^node:/, ''), undefined);
  }
}

/**
 * Whether a `const` is just another name for a global, which is then reported where the name is used: true
 * for objects, and for functions in module variables. Within a function body, the declaration is reported.
 */
function isPlainAlias(path: GlobalPath, declaration: ts.Declaration): boolean {
  const verdict = getVerdict(path);
  if (!verdict || isNamespace(path)) return true;
  return !verdict.isValue && isModuleVariable(getVariableDeclaration(declaration));
}

/** Returns the declaration that contains a destructured name, such as `env` in `const { env } = process`. */
export function getVariableDeclaration(declaration: ts.Node): ts.Node {
  let outer = declaration;
  while (ts.isBindingElement(outer)) outer = outer.parent.parent;
  return outer;
}

/** Returns the verdict for a path. Only its first two names count. */
export function getVerdict({ module, names }: GlobalPath): Verdict | undefined {
  return module === undefined ? getGlobalVerdict(names) : getModuleVerdict(module, names);
}

/** Whether a path refers to an object that is harmless by itself, unlike its members. */
export function isNamespace({ module, names }: GlobalPath): boolean {
  const [first] = names;
  return first === undefined || (module === undefined && names.length === 1 && isGlobalObject(first));
}

function createGlobalPath(name: string): GlobalPath {
  return GLOBAL_OBJECT_NAMES.has(name)
    ? { module: undefined, names: [], isGlobalProperty: true }
    : { module: undefined, names: [name], isGlobalProperty: false };
}

function appendName(owner: GlobalPath | undefined, name: string): GlobalPath | undefined {
  if (!owner) return undefined;
  if (owner.module !== undefined && owner.names.length === 0) return createModulePath(owner.module, name);
  if (owner.module === undefined && owner.names.length === 0 && GLOBAL_OBJECT_NAMES.has(name)) return owner;
  return { ...owner, names: [...owner.names, name] };
}

/** Members that are also globals use the path of the global. */
function createModulePath(module: string, name: string | undefined): GlobalPath {
  const isGlobalProperty = false;
  if (module === 'process') {
    return { module: undefined, names: ['process', ...(name === undefined ? [] : [name])], isGlobalProperty };
  }
  const isGlobal =
    (module === 'perf_hooks' && name === 'performance') || (module === 'crypto' && name === 'webcrypto');
  if (isGlobal) {
    return { module: undefined, names: [name === 'performance' ? name : 'crypto'], isGlobalProperty };
  }
  if (name === 'default') return { module, names: [], isGlobalProperty };
  return { module, names: name === undefined ? [] : [name], isGlobalProperty };
}

/**
 * Why a global API may differ between replicas. APIs that are not listed are allowed: also `console`,
 * `toUpperCase`, `normalize` and the default order of `sort`.
 */
export interface Verdict {
  readonly kind: ImpurityKind;
  /** True if reading the value is impure. False if it is a function, which is harmless until called. */
  readonly isValue: boolean;
}

const called = (kind: ImpurityKind): Verdict => ({ kind, isValue: false });
const read = (kind: ImpurityKind): Verdict => ({ kind, isValue: true });

/**
 * Global objects whose members are all impure for the same reason, except those in {@link GLOBAL_MEMBERS}.
 */
const GLOBAL_OBJECTS: ReadonlyMap<string, Verdict> = new Map([
  ['process', read('environment')],
  ['navigator', read('environment')],
  ['location', read('environment')],
  ['document', read('environment')],
  ['screen', read('environment')],
  ['history', read('environment')],
  ['performance', called('environment')],
  ['Intl', called('locale')],
  ['Atomics', called('code')],
  ['Promise', called('await')],
  ['localStorage', called('io')],
  ['sessionStorage', called('io')],
  ['indexedDB', called('io')],
  ['caches', called('io')],
  ['Deno', called('io')],
  ['Bun', called('io')],
  ['scheduler', called('timer')],
]);

/** Impure global functions, constructors and values. */
const GLOBAL_FUNCTIONS: ReadonlyMap<string, Verdict> = new Map([
  ...withVerdict('timer', [
    'setTimeout',
    'setInterval',
    'setImmediate',
    'queueMicrotask',
    'requestAnimationFrame',
    'requestIdleCallback',
    'clearTimeout',
    'clearInterval',
    'clearImmediate',
    'cancelAnimationFrame',
    'cancelIdleCallback',
    'PerformanceObserver',
  ]),
  ...withVerdict('io', [
    'fetch',
    'XMLHttpRequest',
    'WebSocket',
    'WebSocketStream',
    'EventSource',
    'Worker',
    'SharedWorker',
    'BroadcastChannel',
    'MessageChannel',
    'Notification',
    'RTCPeerConnection',
    'WebTransport',
    'FileReader',
    'importScripts',
    'require',
    'alert',
    'confirm',
    'prompt',
  ]),
  ...withVerdict('code', ['eval', 'Function', 'WeakRef', 'FinalizationRegistry', 'SharedArrayBuffer']),
  ['PerformanceMark', called('environment')],
  ['__dirname', read('environment')],
  ['__filename', read('environment')],
]);

/**
 * Functions whose results ECMAScript leaves to the engine. `sqrt`, `abs`, `floor` and similar functions are
 * exact.
 */
const APPROXIMATE_FUNCTIONS = [
  ...'sin cos tan asin acos atan atan2'.split(' '),
  ...'sinh cosh tanh asinh acosh atanh'.split(' '),
  ...'exp expm1 log log1p log2 log10'.split(' '),
  ...'pow cbrt hypot'.split(' '),
];

const GLOBAL_MEMBERS: ReadonlyMap<string, Verdict> = new Map([
  ['Date.now', called('clock')],
  ['Temporal.Now', called('clock')],
  ['performance.now', called('clock')],
  ['performance.timeOrigin', read('clock')],
  ['process.hrtime', called('clock')],
  ['process.uptime', called('clock')],
  ['process.nextTick', called('timer')],
  ['process.env', called('environment')],
  ['process.stdout', called('io')],
  ['process.stderr', called('io')],
  ['process.stdin', called('io')],
  ['Math.random', called('random')],
  ['crypto.randomUUID', called('random')],
  ['crypto.getRandomValues', called('random')],
  ['crypto.subtle', called('await')],
  ['Array.fromAsync', called('await')],
  ['AbortSignal.timeout', called('timer')],
  ['URL.createObjectURL', called('environment')],
  ['Error.captureStackTrace', called('code')],
  ['Error.prepareStackTrace', called('code')],
  ['Error.stackTraceLimit', called('code')],
  ...APPROXIMATE_FUNCTIONS.map((name) => [`Math.${name}`, called('float')] as const),
]);

function withVerdict(kind: ImpurityKind, among: readonly string[]): readonly (readonly [string, Verdict])[] {
  return among.map((name) => [name, called(kind)]);
}

/** Returns the verdict for a global or one of its members, such as `['Date', 'now']`. */
function getGlobalVerdict([first = '', second]: readonly string[]): Verdict | undefined {
  if (second === undefined) return GLOBAL_FUNCTIONS.get(first) ?? GLOBAL_OBJECTS.get(first);
  return GLOBAL_MEMBERS.get(`${first}.${second}`) ?? GLOBAL_OBJECTS.get(first);
}

/** Whether a global is impure only through its members. */
function isGlobalObject(name: string): boolean {
  return !GLOBAL_FUNCTIONS.has(name);
}

/** Whether an unresolved name is a known global: projects may lack type declarations for their platform. */
function isKnownGlobal(name: string): boolean {
  return (
    GLOBAL_FUNCTIONS.has(name) ||
    GLOBAL_OBJECTS.has(name) ||
    MEMBER_OWNERS.has(name) ||
    GLOBAL_OBJECT_NAMES.has(name)
  );
}

const MEMBER_OWNERS: ReadonlySet<string> = new Set(
  [...GLOBAL_MEMBERS.keys()].map((path) => path.split('.', 1)[0] ?? ''),
);

/** All names of the global object. */
const GLOBAL_OBJECT_NAMES: ReadonlySet<string> = new Set(['globalThis', 'window', 'self', 'global']);

/** Impure members of library types, by declaring type. */
const IMPURE_METHODS: ReadonlyMap<string, Verdict> = new Map([
  ['String.localeCompare', called('locale')],
  ['String.toLocaleUpperCase', called('locale')],
  ['String.toLocaleLowerCase', called('locale')],
  ['Function.toString', called('code')],
  ['Error.stack', read('code')],
  ['WeakRef.deref', called('code')],
  ['Promise.then', called('await')],
  ['Promise.catch', called('await')],
  ['Promise.finally', called('await')],
  ['PromiseLike.then', called('await')],
]);

/** Returns the verdict for a method of a library type: `('String', 'localeCompare')`. */
export function getMethodVerdict(owner: string, name: string): Verdict | undefined {
  const formats = name === 'toLocaleString' || name === 'toLocaleDateString' || name === 'toLocaleTimeString';
  return formats ? called('locale') : IMPURE_METHODS.get(`${owner}.${name}`);
}

/** Only members with these names are looked up: getting the type of a receiver is expensive. */
export const METHOD_NAMES: ReadonlySet<string> = new Set([
  ...[...IMPURE_METHODS.keys()].map((path) => path.split('.')[1] ?? ''),
  ...'toLocaleString toLocaleDateString toLocaleTimeString'.split(' '),
]);

/** Modules of Node; `undefined` for modules without side effects. */
const NODE_MODULES: ReadonlyMap<string, ImpurityKind | undefined> = new Map<string, ImpurityKind | undefined>(
  [
    ...['assert', 'buffer', 'events', 'path', 'punycode', 'querystring', 'string_decoder', 'url', 'util'].map(
      (name) => [name, undefined] as const,
    ),
    ...['child_process', 'cluster', 'dgram', 'dns', 'fs', 'http', 'http2', 'https', 'inspector'].map(
      (name) => [name, 'io'] as const,
    ),
    ...['module', 'net', 'readline', 'repl', 'sqlite', 'stream', 'test', 'tls', 'tty', 'wasi'].map(
      (name) => [name, 'io'] as const,
    ),
    ...['worker_threads', 'trace_events', 'diagnostics_channel'].map((name) => [name, 'io'] as const),
    ...['async_hooks', 'constants', 'os', 'process', 'v8', 'zlib'].map(
      (name) => [name, 'environment'] as const,
    ),
    ['crypto', 'environment'],
    ['perf_hooks', 'environment'],
    ['timers', 'timer'],
    ['vm', 'code'],
  ],
);

/** Members of `node:crypto` that depend only on their arguments. */
const PURE_CRYPTO_MEMBERS: ReadonlySet<string> = new Set([
  ...'createHash createHmac hash timingSafeEqual getHashes constants'.split(' '),
  ...'pbkdf2Sync scryptSync hkdfSync createPublicKey createSecretKey verify createVerify'.split(' '),
  ...'argon2Sync createCipheriv createDecipheriv createMac Hash Hmac KeyObject'.split(' '),
]);

/** Members of `node:crypto` that a release takes from the seed of its command. */
const SEEDED_CRYPTO_MEMBERS: ReadonlySet<string | undefined> = new Set(
  'getRandomValues randomBytes randomFillSync randomInt randomUUID randomUUIDv7'.split(' '),
);

/** The impure members of the modules without side effects. */
const MODULE_MEMBERS: ReadonlyMap<string, Verdict> = new Map([
  ...withVerdict('await', [
    ...'assert.rejects assert.doesNotReject crypto.subtle events.on events.once'.split(' '),
    ...'util.aborted util.callbackify util.promisify'.split(' '),
  ]),
  ...withVerdict('timer', ['util.debounce', 'util.throttle']),
  ...withVerdict('environment', [
    ...'path.relative path.resolve url.pathToFileURL'.split(' '),
    ...'util.convertProcessSignalToExitCode util.setTraceSigInt'.split(' '),
    ...'util.getSystemErrorMap util.getSystemErrorMessage util.getSystemErrorName'.split(' '),
  ]),
  ['util.getCallSites', called('code')],
]);

/** Functions that bypass the traps of the undo log's proxies, so that it cannot notice them. */
const PROXY_DETECTORS: ReadonlySet<string> = new Set([
  ...'isMap isSet isMapIterator isSetIterator isGeneratorObject isProxy'
    .split(' ')
    .map((name) => `util.types.${name}`),
  'util.inspect',
]);

/** Returns `fs/promises` for `node:fs/promises`; `undefined` if the module is not one of Node's. */
export function getNodeModule(specifier: string): string | undefined {
  const name = specifier.replace(/^node:/, '');
  const isNode = specifier.startsWith('node:') || NODE_MODULES.has(name.split('/', 1)[0] ?? '');
  return isNode ? name : undefined;
}

/**
 * Returns the verdict for a member of a Node module.
 *
 * @param names Empty for the whole module.
 */
function getModuleVerdict(module: string, names: readonly string[]): Verdict | undefined {
  if (PROXY_DETECTORS.has([...module.split('/'), ...names.slice(0, 2)].join('.'))) return called('proxy');
  const [member] = names;
  const name = module.split('/', 1)[0] ?? '';
  if (name === 'crypto' && member !== undefined && PURE_CRYPTO_MEMBERS.has(member)) return undefined;
  if (name === 'crypto' && SEEDED_CRYPTO_MEMBERS.has(member)) return called('random');
  const verdict = MODULE_MEMBERS.get(`${name}.${member}`);
  if (verdict) return verdict;
  if (module === 'timers/promises') return { kind: 'timer', isValue: false };
  const kind = NODE_MODULES.has(name) ? NODE_MODULES.get(name) : 'io';
  // Only these members are plain values.
  return kind && { kind, isValue: name === 'process' || (name === 'os' && member === 'EOL') };
}
