import { defineRelease } from '../../../support/releases.js';
import { Folder } from './generated/operations.js';

export class FirstFolder extends Folder {}

/** Reverses the order of the index, so that no cursor of the first release fits it. */
export class ReversedFolder extends FirstFolder {
  override byParent() {
    return { keys: this.ranks.map((rank) => [this.parent, -rank] as const) };
  }
}

export class PartitionedFolder extends Folder {}

defineRelease(FirstFolder);
defineRelease(ReversedFolder, FirstFolder);
defineRelease(PartitionedFolder, undefined, { declarations: { isPartitioned: true } });
