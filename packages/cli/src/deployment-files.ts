import { readFileSync } from 'node:fs';
import type { PackageManager } from './installation.js';
import { describeHosts, type SystemdHosts } from './systemd-hosts.js';

/** Flags of `decoraft init`. */
export const PLATFORMS = ['docker', 'kubernetes', 'systemd'] as const;
export type Platform = (typeof PLATFORMS)[number];

/** Leaves room for the suffixes that Kubernetes adds to a name of at most 63 characters. */
const MAX_SERVICE_CHARACTERS = 40;

/**
 * Some lines of a template begin with conditions. `#web` needs a project with a web server. `#first` is for the unit of
 * a host's first node, `#further` for that of its other nodes, `#several` needs such nodes, and `#single` none.
 * `#npm` and `#pnpm` name the package manager.
 */
const CONDITIONAL_LINE = /^((?:#(?:web|first|further|several|single|npm|pnpm)\b ?)+)(.*\r?\n)/gm;

/**
 * Returns the files that deploy a package, by path.
 *
 * @param servesPage Whether its program also serves a page and a login, as that of the React starter does.
 */
export function readDeploymentFiles(
  platforms: readonly Platform[],
  packageName: string,
  servesPage: boolean,
  manager: PackageManager,
  hosts: SystemdHosts = {},
): ReadonlyMap<string, string> {
  const service = toServiceName(packageName);
  // npx refuses to run in a project that `pnpm init` has created.
  const npx = manager === 'pnpm' ? 'pnpm exec' : 'npx';
  const values: Readonly<Record<string, string>> = { service, npx, ...describeHosts(service, hosts) };
  const hasSeveral = values['instances'] !== '';
  const files = new Map<string, string>();
  const add = (path: string, template: string, unit?: 'first' | 'further'): void => {
    const met = [servesPage && 'web', hasSeveral ? 'several' : 'single', unit, manager];
    const text = read(template).replaceAll(CONDITIONAL_LINE, (_, conditions: string, line: string) =>
      conditions.match(/\w+/g)!.every((condition) => met.includes(condition)) ? line : '',
    );
    files.set(
      path,
      text.replaceAll(/\{\{(\w+)\}\}/g, (_, name: string) => values[name]!),
    );
  };
  if (platforms.includes('docker') || platforms.includes('kubernetes')) {
    add('Dockerfile', 'image/Dockerfile');
    add('.dockerignore', 'image/_dockerignore');
  }
  if (platforms.includes('docker')) {
    add('compose.yaml', 'docker/compose.yaml');
    if (servesPage) add('Caddyfile', 'docker/Caddyfile');
  }
  if (platforms.includes('kubernetes')) add('kubernetes.yaml', 'kubernetes/kubernetes.yaml');
  if (platforms.includes('systemd')) {
    add(`${service}.service`, 'systemd/_unit.service', 'first');
    if (hasSeveral) add(`${service}@.service`, 'systemd/_unit.service', 'further');
    if (hasSeveral) add(`${service}.target`, 'systemd/_host.target');
    if (servesPage) add(`${service}.caddy`, 'systemd/_proxy.caddy');
  }
  return files;
}

function read(path: string): string {
  return readFileSync(new URL(`../deployments/${path}`, import.meta.url), 'utf8');
}

/** Converts the name of a package to a DNS label. */
function toServiceName(packageName: string): string {
  const label = packageName.replaceAll(/[^a-z0-9]+/g, '-').replace(/^[^a-z]+/, '');
  return label.slice(0, MAX_SERVICE_CHARACTERS).replace(/-$/, '') || 'cluster';
}
