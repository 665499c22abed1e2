import type { Cluster } from 'decoraft/client';
import { DecoraftError, getDetail, type Random } from 'decoraft/internal/base';
import { isBriefSession, type SessionId } from 'decoraft/internal/protocol';
import { choose, integerBetween, isExpected } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { call, Caller, check, type Feature, isAboveLimit, listReplicas, type Run } from '../feature.js';
import { requestAtLeaders } from '../links/leaders.js';
import { Logbook } from '../machines/generated/operations.js';
import type { Line } from '../machines/logbook.machine.js';

const KEYS = ['red', 'green', 'blue', 'black'];
/** The simulator reads tokens as JSON. With any token, a client starts with brief sessions. */
const TOKEN = JSON.stringify({ id: 'page', roles: ['decoraft:admin'] });
/** The shortest. A page replaces its brief session after a third of it without a command. */
const SESSION_TIMEOUT_MS = 5_000;

/** The outcome of a command, as its writer has seen it. */
interface Receipt extends Line {
  readonly key: string;
  readonly hasRun: boolean;
}

/**
 * Pages send bursts of numbered commands without waiting, give some up, pause, and change to a lease in the middle of a
 * burst. The operator ends their sessions.
 */
export const briefSessions: Feature = {
  name: 'brief-sessions',
  needs: ['entities'],
  create(run) {
    const { count, draws, note, random: draw } = run;
    const endShare = draws.number('endShare', [0.02, 0.2]);
    const receipts: Receipt[] = [];
    const stored = new Map<string, readonly Line[]>();
    let pages = 0;
    return {
      machines: { logbooks: () => entities(Logbook) },
      use({ random, spawn }) {
        const spawned: { kill(): void }[] = [];
        const visit = (client: Cluster) => new Page(run, client, `page-${++pages}`, random, receipts).visit();
        return {
          round() {
            if (spawned.length > 0 && random() < 0.9) return;
            if (random() < 0.3) spawned.pop()?.kill();
            spawned.push(spawn(visit, { token: TOKEN, sessionTimeoutMs: SESSION_TIMEOUT_MS }));
          },
          stop: () => spawned.forEach((page) => page.kill()),
          verify: () => checkReceipts(receipts, stored),
        };
      },
      operate(stage) {
        for (const { group, replica } of listReplicas(stage)) {
          const brief = [...replica.sessions.alive()].filter(({ id }) => isBriefSession(id));
          if (brief.length > 0) note();
          for (const { id } of brief) count(group.includes('--') ? 'in-part' : 'in-root', String(id));
          for (const { id } of brief) if (replica.sessions.isSealed(id)) count('sealed', String(id));
        }
        if (draw() >= endShare) return;
        requestAtLeaders(stage, 'logbooks', 'end brief sessions', async ({ replica }, { proposer }) => {
          const sessions = Array.from(replica.sessions.alive(), ({ id }) => id).filter(isBriefSession);
          if (sessions.length > 0) await proposer.proposeOwn({ kind: 'expire-sessions', sessions });
        });
      },
      async audit(client) {
        for (const key of KEYS) {
          stored.set(key, await call(client, 'logbooks', key).read<Line[]>('read'));
          checkLines(key, stored.get(key)!);
        }
      },
    };
  },
};

class Page {
  readonly #run: Run;
  readonly #client: Cluster;
  readonly #writer: string;
  readonly #random: Random;
  readonly #receipts: Receipt[];
  #number = 0;
  #hasLostLease = false;

  constructor(run: Run, client: Cluster, writer: string, random: Random, receipts: Receipt[]) {
    this.#run = run;
    this.#client = client;
    this.#writer = writer;
    this.#random = random;
    this.#receipts = receipts;
    client.on('sessionExpired', () => (this.#hasLostLease = true));
  }

  async visit(): Promise<void> {
    const random = this.#random;
    const steps: Promise<void>[] = [];
    for (let left = integerBetween(random, 1, 30); left > 0; left--) {
      for (let burst = integerBetween(random, 1, 4); burst > 0; burst--) steps.push(this.#step());
      const pauseMs = random() < 0.03 ? 2_000 : choose(random, [0, 0, 1, 5, 50]);
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
    }
    await Promise.all(steps);
    await this.#client.close();
  }

  /** Never rejects. */
  async #step(): Promise<void> {
    const random = this.#random;
    const key = choose(random, KEYS);
    const action = random() < 0.96 ? 'append' : choose(random, ['sign', 'scribble', 'listen', 'confirm']);
    const timeoutMs = random() < 0.1 ? choose(random, [1, 5, 30]) : 3_000;
    const logbook = Caller.entities(this.#client, 'logbooks', { timeoutMs }).get(key);
    const line = { key, writer: this.#writer, number: ++this.#number };
    try {
      if (action === 'listen') return void (await logbook.listen('onSigned', () => undefined));
      if (action === 'confirm') return void (await this.#client.confirmSession({ timeoutMs }));
      await logbook.run(action, line.writer, line.number, ...(action === 'scribble' ? ['session'] : []));
      this.#receipts.push({ ...line, hasRun: true });
    } catch (thrown) {
      if (!isExpected(thrown) && !isAboveLimit(thrown)) return this.#run.fail(thrown);
      const error = DecoraftError.from(thrown);
      if (error.mayHaveHappened) return this.#run.count('in-doubt', `${line.writer} ${line.number}`);
      this.#receipts.push({ ...line, hasRun: false });
      const isExplained = this.#hasLostLease || getDetail(error, 'reset') !== undefined;
      if (error.code === 'SessionExpired' && action === 'append' && !isExplained) this.#run.fail(thrown);
    }
  }
}

function checkLines(key: string, lines: readonly Line[]): void {
  const lastNumbers = new Map<string, number>();
  for (const { number, session, writer } of lines) {
    const last = lastNumbers.get(writer) ?? 0;
    check(number > last, 'commands-once-in-order', `${key} has ${number} of ${writer} after ${last}`);
    const isLease = session === undefined || !isBriefSession(session as SessionId);
    check(isLease, 'holders-have-leases', `${key} has stored the brief session of ${writer}`);
    lastNumbers.set(writer, number);
  }
}

function checkReceipts(receipts: readonly Receipt[], stored: ReadonlyMap<string, readonly Line[]>): void {
  const lines = new Set([...stored.values()].flat().map(({ number, writer }) => `${number} of ${writer}`));
  for (const { hasRun, key, number, writer } of receipts) {
    const finding = `${key} ${hasRun ? 'lacks the accepted' : 'has the refused'} ${number} of ${writer}`;
    check(lines.has(`${number} of ${writer}`) === hasRun, 'commands-once-in-order', finding);
  }
}
