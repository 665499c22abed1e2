import type { Configuration } from '../../../../src/toolkit/raft/index.js';
import { formatConfiguration } from '../support/configuration-text.js';
import type { Server } from '../support/server.js';
import { type Fact, assertFact } from './fact.js';

/**
 * Membership changes never overlap: a leader starts one only when all earlier ones in its log are in effect
 * on it and so committed (thesis §4.1). The core's configuration always matches the applied entries.
 */
export function configurationChanges(): Fact {
  const checked = new Map<string, number>();
  return {
    taken: (server) => {
      const { id, incarnation, log, status } = server;
      if (status.role !== 'leader') return;
      const leadership = `${id} in term ${status.term} and life ${incarnation}`;
      // Earlier entries are from previous leaders, which had applied others.
      let last = checked.get(leadership) ?? 0;
      for (const { index, kind, term } of log.shown) {
        if (kind === 'normal' || index <= last || term !== status.term) continue;
        const pending = log.shown.find((other) => {
          return other.kind === 'configuration' && other.index < index && other.index > status.applied;
        });
        assertFact(
          pending === undefined,
          `the change of ${id} at ${index} waits for the one at ${pending?.index}`,
        );
        last = index;
      }
      checked.set(leadership, last);
    },
    stepped: (server) => {
      const { applied, configuration } = server.status;
      const expected = getConfiguration(server);
      if (expected === undefined || expected === configuration) return;
      const [message, expectedText] = [formatConfiguration(configuration), formatConfiguration(expected)];
      assertFact(
        message === expectedText,
        `${server.id} at ${applied} has members ${expectedText}, not ${message}`,
      );
    },
  };
}

/** The configuration at the core's applied index; `undefined` while a snapshot is being restored. */
function getConfiguration({ machine, status }: Server): Configuration | undefined {
  const isInstalling = status.firstIndex > status.applied + 1;
  return isInstalling ? undefined : machine.stateAt(status.applied)?.configuration;
}
