import type { MachineCall } from 'decoraft/internal/client';

/** Calls the machine like a generated client. */
export function createCall(name: string, ...args: readonly unknown[]): MachineCall;
