import { cmd, qry, StateMachine } from 'decoraft';
import { TOKEN_TTL_MS } from './limits.js';

/** Outlasts the last token of a session, also if the clocks of the servers differ by minutes. */
const KEEP_LOGOUT_MS = 2 * TOKEN_TTL_MS;

/** The latest logouts, which each node follows to refuse their tokens. */
export class AuthLogouts extends StateMachine {
  static readonly singleton = 'authLogouts';
  static override readonly roles = ['decoraft:backend'];

  /** The time at which each session has ended, by its ID. The oldest comes first. */
  private logouts = new Map<string, number>();

  /** Returns the IDs of the ended sessions, at least of those that may still have a valid token. */
  @qry({ consistency: 'linearizable' }) listLogouts(): string[] {
    return [...this.logouts.keys()];
  }

  @cmd({ internal: true }) addLogout(session: string): void {
    const { time } = this.context;
    for (const [oldest, endedMs] of this.logouts) {
      if (endedMs + KEEP_LOGOUT_MS > time) break;
      this.logouts.delete(oldest);
    }
    this.logouts.set(session, time);
  }
}
