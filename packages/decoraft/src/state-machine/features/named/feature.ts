import {
  CREATE_NAMED,
  splitNamedArguments,
  SUBSCRIPTIONS_MACHINE,
  SUBSCRIPTIONS_NAME,
  type WhenFull,
} from '../../../protocol/index.js';
import type { BoundOperation } from '../../replica/calls/operation.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import type { Feature } from '../../replica/seams.js';
import type { NamedBacklogs } from './named-backlogs.js';
import { SubscriptionsMachine } from './named-subscriptions.js';

/** Creates and deletes named subscriptions. */
export function createNamedFeature(core: ReplicaCore, backlogs: NamedBacklogs): Feature {
  const { codec, commands, effects, machines } = core;
  const { named } = core.subscriptions;
  machines.register(SUBSCRIPTIONS_NAME, new SubscriptionsMachine(backlogs));
  const change = (bound: BoundOperation, args: Uint8Array): Uint8Array => {
    const [selection, whenFull] = splitNamedArguments<WhenFull | null>(bound.read(args));
    if (bound.operation.id === CREATE_NAMED.id) return codec.encode(named.create(selection, whenFull));
    const notices = named.delete(selection);
    effects.addNotices(notices ?? []);
    return codec.encode(notices !== undefined);
  };
  return {
    commands: { machine: SUBSCRIPTIONS_MACHINE, run: (...call) => commands.runWith(change, ...call) },
    settingsChanged: () => named.updateEvents(),
  };
}
