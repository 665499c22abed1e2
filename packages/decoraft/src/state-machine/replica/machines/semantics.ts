import { SEMANTICS_VERSION } from '../../../protocol/index.js';
import { StateMachine } from '../../api/machine.js';
import { defineOperations } from './registration.js';

/**
 * Carries the version of Decoraft's own semantics. As for any machine, the group switches at one entry, once
 * all members have the version and no operator holds upgrades.
 */
export class Semantics extends StateMachine {
  static override readonly version: number = SEMANTICS_VERSION;
  /** Raise it when the code for an older version is removed. */
  static override readonly oldestVersion: number = 2;
}

defineOperations(Semantics, { format: 1, machine: 'Semantics', operations: [], types: {} });
