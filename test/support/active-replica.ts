import type { StateMachine } from 'decoraft/internal/state-machine';
import { FullReplica } from './replicas.js';

/** A replica that activates each machine as it registers, so that the log of a test needs no entry for that. */
export class ActiveReplica extends FullReplica {
  override register(name: string, instance: StateMachine): void {
    super.register(name, instance);
    Array.from(this.upgrades.activate({ ...this.upgrades.createFirstProposal(), onlyFirst: false }, 0, 0));
  }
}
