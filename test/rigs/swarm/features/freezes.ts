import { Locks } from '@decoraft/collections';
import { Lock } from '@decoraft/collections/client';
import type { Cluster } from 'decoraft/client';
import { DecoraftError, getDetail, type Random } from 'decoraft/internal/base';
import { isBriefSession, type SessionId } from 'decoraft/internal/protocol';
import { choose, integerBetween, isExpected, type Stage } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { call, check, type Feature, isAboveLimit, type Run } from '../feature.js';
import { Logbook } from '../machines/generated/operations.js';
import type { Line } from '../machines/logbook.machine.js';

const KEY = 'orders';
const TOKEN = JSON.stringify({ id: 'function', roles: ['decoraft:admin'] });
const SESSION_TIMEOUT_MS = 5_000;
/** All outlast a lease. The longest also outlasts a brief session, and the connections. */
const FREEZES_MS = [6_500, 6_500, 9_000, 22_000];

/** The resource that a function holds at its freeze. `released` has had a lock. */
type Holding = 'nothing' | 'released' | 'lock' | 'signature';
type Process = {
  pause(): void;
  resume(): void;
  schedule(ms: number, kind: string, run: () => void): unknown;
};

/**
 * Serverless functions are frozen between two requests, for longer than their sessions last. The next command runs
 * once, unless the function has held something. Then it fails, and has not run.
 */
export const freezes: Feature = {
  name: 'freezes',
  needs: ['entities'],
  create(run) {
    /** Whether each command with a known outcome has run. */
    const receipts = new Map<string, boolean>();
    let stored: readonly Line[] = [];
    let stage: Stage | undefined;
    let functions = 0;
    return {
      machines: { journals: () => entities(Logbook), latches: () => new Locks() },
      operate: (current) => void (stage = current),
      use({ random, sleep, spawn }) {
        const spawned: { kill(): void }[] = [];
        let runningCount = 0;
        async function serve(client: Cluster): Promise<void> {
          const writer = `function-${++functions}`;
          await new ServerlessFunction({
            client,
            random,
            receipts,
            run,
            stage: stage!,
            writer,
          }).serve();
          runningCount -= 1;
          await client.close();
        }
        return {
          round() {
            if (!stage || runningCount >= 2) return;
            runningCount += 1;
            const hasToken = random() < 0.3;
            const options = { sessionTimeoutMs: SESSION_TIMEOUT_MS, ...(hasToken && { token: TOKEN }) };
            spawned.push(spawn((client) => serve(client), options));
          },
          async stop() {
            // Many thaws come after the faults.
            for (let left = 300; left > 0; left--) if (runningCount > 0) await sleep(100);
            for (const process of spawned) process.kill();
          },
          verify() {
            for (const [name, hasRun] of receipts) {
              const count = stored.filter(({ number, writer }) => `${number} of ${writer}` === name).length;
              check(count === Number(hasRun), 'commands-once-in-order', `${name} has run ${count} times`);
            }
          },
        };
      },
      async audit(client) {
        stored = await call(client, 'journals', KEY).read<Line[]>('read');
        const names = new Set(stored.map(({ number, writer }) => `${number} of ${writer}`));
        check(
          names.size === stored.length,
          'commands-once-in-order',
          'a thawed function has run a command twice',
        );
        for (const [writer, lines] of Map.groupBy(stored, (line) => line.writer)) {
          const sessions = new Set(lines.map(({ session }) => session));
          check(
            sessions.size === 1,
            'holders-are-fenced',
            `${writer} has signed again after the end of its session`,
          );
        }
      },
    };
  },
};

interface FunctionOptions {
  readonly client: Cluster;
  readonly random: Random;
  readonly receipts: Map<string, boolean>;
  readonly run: Run;
  readonly stage: Stage;
  readonly writer: string;
}

class ServerlessFunction {
  readonly #options: FunctionOptions;
  #number = 0;
  #hasNoticedEnd = false;

  constructor(options: FunctionOptions) {
    this.#options = options;
    options.client.on('sessionExpired', () => (this.#hasNoticedEnd = true));
  }

  /** Never rejects. */
  async serve(): Promise<void> {
    const { client, random, run, writer } = this.#options;
    const holding = choose<Holding>(random, ['nothing', 'nothing', 'released', 'lock', 'signature']);
    try {
      if (await this.#write(holding === 'signature' ? 'sign' : 'append')) return;
      const needsLock = holding === 'lock' || holding === 'released';
      const held = needsLock
        ? await new Lock(client, 'latches', writer).acquire({ waitMs: 3_000 })
        : undefined;
      if (holding === 'released') await held!.release();
      await this.#freezeAndWrite(holding);
    } catch (thrown) {
      if (!isExpected(thrown) && !isAboveLimit(thrown)) run.fail(thrown);
    }
  }

  async #freezeAndWrite(holding: Holding): Promise<void> {
    const { random, run, stage, writer } = this.#options;
    const process = stage.world.scheduler.current as unknown as Process;
    const isHolder = holding === 'lock' || holding === 'signature';
    const request = Promise.withResolvers<void>();
    // The request of a holder comes before the pending timers and messages. Other requests come at any point.
    const delayMs = isHolder ? 0 : choose(random, [0, 0, integerBetween(random, 1, 6_000)]);
    process.pause();
    process.schedule(delayMs, 'request', request.resolve);
    stage.world.after(choose(random, FREEZES_MS), 'thaw', () => process.resume());
    await request.promise;
    run.note();
    // A new leader may have extended the lease. The audit checks that both signatures have the same session.
    if (holding === 'signature' && this.#hasNoticedEnd) return;
    const startMs = performance.now();
    const error = await this.#write(holding === 'signature' ? 'sign' : 'append');
    const isRefused = error?.code === 'SessionExpired' && !error.mayHaveHappened;
    if (holding === 'lock')
      check(
        isRefused,
        'holders-are-fenced',
        `${writer} has lost its lock, but received ${error?.message ?? 'a result'}`,
      );
    if (isHolder) return isRefused ? run.count(`refused-${holding}`, writer) : undefined;
    if (!error) return run.count('continued', writer);
    // Faults may delay the command until its deadline, or until its next session has expired too.
    const isLate = performance.now() - startMs >= SESSION_TIMEOUT_MS / 2;
    const finding = `${writer} holds nothing, but has received ${error.message}`;
    // The operator may end a brief session at any time, and a fault may then take the reply that says so.
    const isInDoubt = error.mayHaveHappened && isBriefSession(readSession(error));
    check(isLate || isInDoubt || isExcused(error), 'thawed-clients-continue', finding);
  }

  /** Returns the error of the command, if a fault or a limit may have caused it. */
  async #write(command: 'append' | 'sign'): Promise<DecoraftError | undefined> {
    const { client, receipts, writer } = this.#options;
    const name = `${++this.#number} of ${writer}`;
    try {
      await call(client, 'journals', KEY).run(command, writer, this.#number);
      receipts.set(name, true);
      return undefined;
    } catch (thrown) {
      if (!isExpected(thrown) && !isAboveLimit(thrown)) throw thrown;
      const error = DecoraftError.from(thrown);
      if (!error.mayHaveHappened) receipts.set(name, false);
      return error;
    }
  }
}

/** Every client with a token starts with brief sessions, also one whose token the feature `access` has set. */
const readSession = ({ message }: DecoraftError) =>
  Number(/session (\d+)/.exec(message)?.[1] ?? 0) as SessionId;

/** Whether a limit, an operator or a reset has refused the command, and not the state that the freeze has left. */
function isExcused(error: DecoraftError): boolean {
  return error.code !== 'SessionExpired' || getDetail(error, 'reset') !== undefined;
}
