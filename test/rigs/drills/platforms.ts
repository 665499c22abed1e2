/**
 * Reads the files of `decoraft init` as Kubernetes, Compose and systemd would, as far as they affect a node.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse, parseAllDocuments } from 'yaml';

export type Variables = Readonly<Record<string, string>>;

/** One pod, container or host. */
export interface Instance {
  readonly hostName: string;
  /** DNS names that lead to it while it exists. The first one is its own. */
  readonly names: readonly string[];
  readonly command: readonly string[];
  readonly variables: Variables;
  /** The only path that survives a restart. */
  readonly volumePath: string;
}

export interface Platform {
  readonly replicas: number;
  /** Whether an instance has another IP address after each restart. */
  readonly hasFloatingAddresses: boolean;
  /** @param addresses The IP addresses that an operator has entered, if the platform needs any. */
  describe(ordinal: number, addresses: readonly string[]): Instance;
}

export const PLATFORMS = { kubernetes: readKubernetes, docker: readCompose, systemd: readUnit };

const read = (project: string, file: string): string => readFileSync(join(project, file), 'utf8');

/** Returns the rest of each line that starts with `prefix`. */
function findLines(text: string, prefix: string): readonly string[] {
  return text.split('\n').flatMap((line) => (line.startsWith(prefix) ? [line.slice(prefix.length)] : []));
}

function toVariables(assignments: readonly string[]): Variables {
  return Object.fromEntries(assignments.map((line) => line.split(/=(.*)/, 2) as [string, string]));
}

export function readDockerfile(project: string) {
  const text = read(project, 'Dockerfile');
  return {
    buildSteps: findLines(text, 'RUN ').filter((step) => step.startsWith('npx ')),
    variables: toVariables(findLines(text, 'ENV ')),
    command: JSON.parse(findLines(text, 'CMD ').join()) as string[],
  };
}

interface Container {
  readonly env: readonly { name: string; value?: string; valueFrom?: { fieldRef?: { fieldPath: string } } }[];
  readonly volumeMounts: readonly [{ mountPath: string }];
}

interface Resource {
  readonly metadata: { name: string };
  readonly spec: {
    replicas: number;
    serviceName: string;
    clusterIP?: string;
    publishNotReadyAddresses?: boolean;
    template: { spec: { containers: readonly [Container] } };
  };
}

function readKubernetes(project: string, secret: string): Platform {
  const documents = parseAllDocuments(read(project, 'kubernetes.yaml'));
  const [set, ...others] = documents.map((document) => document.toJS() as Resource) as [
    Resource,
    ...Resource[],
  ];
  const { replicas, serviceName, template } = set.spec;
  const [{ env, volumeMounts }] = template.spec.containers;
  const service = others.find(({ metadata }) => metadata.name === serviceName)?.spec;
  const isPublished = service?.clusterIP === 'None' && service.publishNotReadyAddresses;
  const image = readDockerfile(project);
  const describe = (ordinal: number): Instance => {
    const hostName = `${set.metadata.name}-${ordinal}`;
    const fields: Variables = { 'metadata.name': hostName, 'metadata.namespace': 'drill' };
    const variables = { ...image.variables };
    for (const { name, value, valueFrom } of env) {
      const expanded = value?.replaceAll(/\$\((\w+)\)/g, (whole, other: string) => variables[other] ?? whole);
      variables[name] =
        expanded ?? (valueFrom?.fieldRef ? (fields[valueFrom.fieldRef.fieldPath] ?? '') : secret);
    }
    const names = isPublished ? [`${hostName}.${serviceName}.drill.svc`, serviceName] : [];
    return { hostName, names, command: image.command, variables, volumePath: volumeMounts[0].mountPath };
  };
  return { replicas, hasFloatingAddresses: true, describe };
}

interface ComposeService {
  readonly profiles?: readonly string[];
  readonly hostname: string;
  readonly environment: Variables;
  readonly networks: { default: { aliases: readonly string[] } };
  readonly volumes: readonly [string];
}

function readCompose(project: string, secret: string): Platform {
  const text = read(project, 'compose.yaml').replace(/\$\{DECORAFT_SECRET.*\}/, `'${secret}'`);
  const listServices = (yaml: string) =>
    (parse(yaml, { merge: true }) as { services: Record<string, ComposeService> }).services;
  const image = readDockerfile(project);
  const describe = (ordinal: number): Instance => {
    const name = `node-${ordinal + 1}`;
    const service = listServices(text)[name] ?? listServices(text.replaceAll('node-1', name))[name]!;
    return {
      hostName: service.hostname,
      names: [name, ...service.networks.default.aliases],
      command: image.command,
      variables: { ...image.variables, ...service.environment },
      volumePath: service.volumes[0].replace(/.*:/, ''),
    };
  };
  const replicas = Object.values(listServices(text)).filter(({ profiles }) => !profiles).length;
  return { replicas, hasFloatingAddresses: true, describe };
}

function readUnit(project: string, secret: string): Platform {
  const text = read(project, 'shop.service');
  const variables = toVariables(findLines(text, 'Environment='));
  const peers = variables['DECORAFT_PEERS']?.split(',') ?? [];
  const enter = (address: string, at: number): string =>
    (peers[at] ?? `node-${at + 1}=:2100`).replace(/=.*:/, `=${address}:`);
  const describe = (ordinal: number, addresses: readonly string[]): Instance => ({
    hostName: `node-${ordinal + 1}`,
    names: [`node-${ordinal + 1}`],
    command: findLines(text, 'ExecStart=').join().split(' '),
    variables: { ...variables, DECORAFT_PEERS: addresses.map(enter).join(), DECORAFT_SECRET: secret },
    volumePath: `/var/lib/${findLines(text, 'StateDirectory=').join()}`,
  });
  return { replicas: peers.length, hasFloatingAddresses: false, describe };
}
