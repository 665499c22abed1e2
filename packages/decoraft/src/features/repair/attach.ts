import type { Feature } from '../../toolkit/server/index.js';
import { REPAIR_SERVICE } from './client.js';
import { CommandHold } from './command-hold.js';
import { Repairs } from './feature.js';
import { RepairService } from './generated/operations.js';

/** Lets `decoraft history repair` replace the states of entities; needs the feature `backup`. */
export const repair: Feature = {
  name: Repairs.feature,
  state: Repairs,
  services: { [REPAIR_SERVICE]: RepairService },
  attach: ({ ports }) => new CommandHold(ports.clock),
};
