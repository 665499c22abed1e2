import { SEMANTICS_VERSION } from '../../../protocol/index.js';
import { StateMachine } from '../../api/machine.js';
import { defineOperations } from './definition.js';

/**
 * Carries the version of Decoraft's own semantics. As for any machine, the group switches at one entry, once
 * all members have the version and no operator holds upgrades. To support an older version too, give it a
 * release and a migration.
 */
export class Semantics extends StateMachine {}

defineOperations(Semantics, {
  format: 1,
  machine: 'Semantics',
  version: SEMANTICS_VERSION,
  operations: [],
  types: {},
});
