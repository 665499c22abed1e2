import type { Operation } from 'decoraft/internal/testing';
import type { Change, Found, Written } from './journal.machine.js';

/** Consistency level of a read. */
export const LEVELS = ['session', 'linearizable', 'lease', 'local'] as const;
export type Level = (typeof LEVELS)[number];

/** A change requested by a client. `number` counts the client's commands in the order of issue. */
export type CommandCall =
  | { readonly kind: 'increment'; readonly number: number; readonly key: string; readonly amount: number }
  | { readonly kind: 'set'; readonly number: number; readonly key: string; readonly text: string }
  | {
      readonly kind: 'compare-and-set';
      readonly number: number;
      readonly key: string;
      readonly expected: string;
      readonly text: string;
    };

export interface ReadCall {
  readonly kind: 'read';
  readonly key: string;
  readonly level: Level;
  /** Index that the token sent with the read represents; 0 without a token. */
  readonly min: number;
}

/** Subscription events of a client. Notifications end when they begin. */
export type SubscriptionCall =
  | { readonly kind: 'listen'; readonly subscription: string; readonly key: string }
  | { readonly kind: 'received'; readonly subscription: string; readonly change: Change }
  | { readonly kind: 'stop'; readonly subscription: string }
  /** The cluster ended the subscription for this reason. */
  | { readonly kind: 'ended'; readonly subscription: string; readonly code: string };

export type Call = CommandCall | ReadCall | SubscriptionCall;
export type Answer = Written | Found | null;
export type Recorded = Operation<Call, Answer>;
export type RecordedCommand = Operation<CommandCall, Written>;
export type RecordedRead = Operation<ReadCall, Found>;

export function isCommand(operation: Recorded): operation is RecordedCommand {
  const { kind } = operation.input;
  return kind === 'increment' || kind === 'set' || kind === 'compare-and-set';
}

export function isRead(operation: Recorded): operation is RecordedRead {
  return operation.input.kind === 'read';
}

/** Name of a command, unique among all clients. */
export function commandName(client: string, number: number): string {
  return `${client}#${number}`;
}
