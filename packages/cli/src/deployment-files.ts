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

/** Returns the files that deploy a package, by path. */
export function readDeploymentFiles(
  platforms: readonly Platform[],
  packageName: string,
): ReadonlyMap<string, string> {
  const fill = (text: string): string => text.replaceAll('{{service}}', toServiceName(packageName));
  const files = platforms.flatMap((platform) => Object.entries(FILES[platform]));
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
