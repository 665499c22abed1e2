import type { Feature } from '../../toolkit/server/index.js';
import { ERASURE_SERVICE } from './client.js';
import { Erasures } from './feature.js';
import { ErasureService } from './generated/operations.js';

/** Lets an `Eraser` and `decoraft erase` find, export and erase the data of a user. */
export const erasure: Feature = {
  name: Erasures.feature,
  state: Erasures,
  services: { [ERASURE_SERVICE]: ErasureService },
};
