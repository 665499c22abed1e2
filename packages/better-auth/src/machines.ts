import { withRevocations } from 'decoraft/generated/server';
import { machines } from './generated/server.js';
import { Logouts } from './logouts.js';

/**
 * The machines of the login, for the option `machines` of `startNode` and `simulate`. A node that has them refuses the
 * tokens of ended sessions.
 */
export const authMachines: typeof machines = {
  ...machines,
  authLogouts: () => withRevocations(machines.authLogouts(), () => new Logouts()),
};
