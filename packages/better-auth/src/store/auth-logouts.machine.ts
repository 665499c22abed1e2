import { cmd, qry, StateMachine } from 'decoraft';
import { KEEP_LOGOUT_MS } from './limits.js';

export type Logout = [session: string, endedMs: number];

/** The latest logouts, which each node follows to refuse their tokens. */
export class AuthLogouts extends StateMachine {
  static readonly singleton = 'authLogouts';
  static override readonly roles = ['decoraft:backend'];

  /** The time at which each session has ended, by its ID. The oldest comes first. */
  private logouts = new Map<string, number>();

  /** Returns the sessions that have ended at or after a time, at least those that may still have a valid token. */
  @qry({ consistency: 'linearizable' }) listLogouts(sinceMs: number): Logout[] {
    return [...this.logouts].filter(([, endedMs]) => endedMs >= sinceMs);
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
