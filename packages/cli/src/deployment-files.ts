import { readFileSync } from 'node:fs';

/** Flags of `decoraft init`. */
export const PLATFORMS = ['docker', 'kubernetes', 'systemd'] as const;
export type Platform = (typeof PLATFORMS)[number];

const IMAGE = { Dockerfile: 'image/Dockerfile', '.dockerignore': 'image/_dockerignore' };

/** Paths in `deployments/`, by the path in the project. */
const FILES: Readonly<Record<Platform, Readonly<Record<string, string>>>> = {
  docker: { ...IMAGE, 'compose.yaml': 'docker/compose.yaml' },
  kubernetes: { ...IMAGE, 'kubernetes.yaml': 'kubernetes/kubernetes.yaml' },
  systemd: { '{{service}}.service': 'systemd/_unit.service' },
};

/** Leaves room for the suffixes that Kubernetes adds to a name of at most 63 characters. */
const MAX_SERVICE_CHARACTERS = 40;

/** Marks the lines of a template that only a project with a web server needs. */
const WEB_LINE = /^#web (.*\r?\n)/gm;

/**
 * Returns the files that deploy a package, by path.
 *
 * @param servesPage Whether its program also serves a page and a login, as that of the React starter does.
 */
export function readDeploymentFiles(
  platforms: readonly Platform[],
  packageName: string,
  servesPage: boolean,
): ReadonlyMap<string, string> {
  const fill = (text: string): string =>
    text.replaceAll(WEB_LINE, servesPage ? '$1' : '').replaceAll('{{service}}', toServiceName(packageName));
  const files = platforms.flatMap((platform) => Object.entries(FILES[platform]));
  if (servesPage && platforms.includes('docker')) files.push(['Caddyfile', 'docker/Caddyfile']);
  return new Map(files.map(([path, template]) => [fill(path), fill(read(template))]));
}

function read(path: string): string {
  return readFileSync(new URL(`../deployments/${path}`, import.meta.url), 'utf8');
}

/** Converts the name of a package to a DNS label. */
function toServiceName(packageName: string): string {
  const label = packageName.replaceAll(/[^a-z0-9]+/g, '-').replace(/^[^a-z]+/, '');
  return label.slice(0, MAX_SERVICE_CHARACTERS).replace(/-$/, '') || 'cluster';
}
