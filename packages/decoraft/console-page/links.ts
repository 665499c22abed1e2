/** The fragment of the URL names the view: `#log/main`, `#dashboard/main/queues/mail/failed`. */
import type { DashboardLink, DashboardRecord } from '../src/toolkit/dashboard/index.js';
import { DEFAULT_GROUP } from '../src/toolkit/protocol/index.js';

export const DASHBOARD_VIEW = 'dashboard';

export function toLink(view: string, ...parts: readonly string[]): string {
  return `#${[view.toLowerCase(), ...parts].map(encodeURIComponent).join('/')}`;
}

export function toDashboardLink({ group, machine }: DashboardRecord, path: readonly string[] = []): string {
  return toLink(DASHBOARD_VIEW, group, machine, ...path);
}

/** @param currentGroup The group of the page that has the link. */
export function resolveLink({ group, machine, path }: DashboardLink, currentGroup: string): string {
  return toLink(DASHBOARD_VIEW, group ?? currentGroup, machine, ...path);
}

export function parseLink(hash: string) {
  const [view = '', groupName = DEFAULT_GROUP, machine = '', ...path] = hash.slice(1).split('/').map(decode);
  return { view, groupName, machine, path };
}

function decode(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    // A link that was typed or cut off.
    return part;
  }
}
