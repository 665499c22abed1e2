import { ADMIN_ROLE, DecoraftError, systemClock } from '../../toolkit/base/index.js';
import { getStartedNode } from '../../toolkit/host/index.js';
import { DEFAULT_GROUP, type Finding } from '../../toolkit/protocol/index.js';
import { decodeValue, encodeValue, type Method, type Service } from '../../toolkit/rpc/index.js';
import type { Feature, FeaturePart, GroupStatus } from '../../toolkit/server/index.js';
import { readFilePart } from '../../toolkit/storage/index.js';
import { type FileCatalog, isDeleted } from './catalog.js';
import { FileKeeper, type FileKeeperOptions } from './file-keeper.js';
import { Files } from './files.service.js';
import {
  type Changes,
  type ChangesRequest,
  FILES_METHOD,
  type FileServices,
  type PartRequest,
  type ServiceRequest,
  toFolderName,
} from './protocol.js';
import { type MarkedDirectory, UsedServices } from './used-services.js';

/** About 100 KB. */
const RECORDS_PER_RESPONSE = 1_000;

type FindBackup = (group: GroupStatus) => ReturnType<FileKeeperOptions['findBackup']>;

/** Makes the files of the `Files` services among the given ones survive the loss of nodes. */
export function keepFiles(
  services: readonly (readonly [string, Service])[],
  findBackup: FindBackup,
  directory: MarkedDirectory | undefined,
): Feature {
  // A service may have further names, and is kept under its first.
  const names = new Map<Files, string>();
  for (const [name, service] of services)
    if (service instanceof Files && !names.has(service)) names.set(service, toFolderName(name));
  return {
    name: 'files',
    attach(group) {
      // The files are on the real disk, whose delays would make a simulation unrepeatable.
      const isNeeded = group.group === DEFAULT_GROUP && group.ports.clock === systemClock;
      return isNeeded ? new NodeFiles(group, names, findBackup, directory) : undefined;
    },
  };
}

/**
 * The `Files` services of a node, as a part of its group `main`. Serves their records and files to other nodes. A node
 * without any has this part too, so that it can tell the others that it lacks their service.
 */
export class NodeFiles implements FeaturePart {
  readonly methods: readonly Method[];
  readonly #group: GroupStatus;
  readonly #keepers = new Map<string, FileKeeper>();
  readonly #stopping = new AbortController();
  /** See `Cursor`. */
  readonly #process: number;
  readonly #used: UsedServices;

  constructor(
    group: GroupStatus,
    names: ReadonlyMap<Files, string>,
    findBackup: FindBackup,
    directory: MarkedDirectory | undefined,
  ) {
    this.#group = group;
    this.#used = new UsedServices(directory, group.ports.logger);
    this.#process = group.ports.random();
    const shared = { group, findBackup: () => findBackup(group), signal: this.#stopping.signal };
    for (const [files, service] of names)
      this.#keepers.set(
        service,
        files.useKeeper((store) => new FileKeeper({ ...shared, service, store })),
      );
    const handlers = {
      [FILES_METHOD.services]: async () => encodeValue(await this.#listServices()),
      [FILES_METHOD.changes]: async (payload: Uint8Array) =>
        encodeValue(await this.#listChanges(decodeValue(payload) as ChangesRequest)),
      [FILES_METHOD.part]: (payload: Uint8Array) => this.#readPart(decodeValue(payload) as PartRequest),
    };
    this.methods = Object.entries(handlers).map(([name, handle]) => ({
      kind: 'unary',
      name,
      access: [ADMIN_ROLE],
      handle,
    }));
  }

  findProblems(): readonly Finding[] {
    return [...this.#keepers.values()].flatMap((keeper) => keeper.findProblems());
  }

  maintain(): void {
    for (const keeper of this.#keepers.values()) keeper.maintain();
    this.#noteFiles();
  }

  leaderFound(): void {
    this.maintain();
  }

  async flush(): Promise<void> {
    await Promise.all([...this.#keepers.values()].map((keeper) => keeper.flush()));
  }

  stopped(): void {
    this.#noteFiles();
    this.#stopping.abort();
  }

  async close(): Promise<void> {
    await Promise.all([...this.#keepers.values()].map((keeper) => keeper.close()));
    await this.#used.saved;
  }

  #noteFiles(): void {
    for (const [service, { hasFiles }] of this.#keepers)
      if (hasFiles !== undefined) this.#used.set(service, hasFiles);
  }

  async #listServices(): Promise<FileServices> {
    const [lacking] = this.#used.names.difference(this.#keepers);
    if (lacking !== undefined) {
      const message =
        `${this.#group.address} lacks the service ${lacking}, which has files; add it, or start a node that has it; ` +
        'to abandon those files, start each node once with DECORAFT_WITHOUT=files';
      throw new DecoraftError('Unavailable', message, { data: { lacksService: true } });
    }
    if (this.#keepers.size === 0) throw new DecoraftError('Unimplemented', 'this node has no files');
    await getStartedNode(this.#group.host).reads.linearize();
    for (const keeper of this.#keepers.values()) await keeper.compare();
    return { clusterId: this.#group.node!.members.clusterId, services: [...this.#keepers.keys()] };
  }

  async #listChanges({ after, hasFiles = true, records, ...request }: ChangesRequest): Promise<Changes> {
    this.#assertMember(request);
    if (!this.#keepers.has(request.service)) this.#used.set(request.service, hasFiles);
    const catalog = await this.#open(request);
    if (records.length > 0) await catalog.merge(records);
    const from = after?.process === this.#process ? after.position : 0;
    const position = Math.min(from + RECORDS_PER_RESPONSE, catalog.position);
    return {
      records: catalog.listChanges(from, position),
      end: { process: this.#process, position },
      hasMore: position < catalog.position,
    };
  }

  async #readPart({ file, offset, ...request }: PartRequest): Promise<Uint8Array> {
    this.#assertMember(request);
    const catalog = await this.#open(request);
    if (await catalog.store.isStored(file))
      return readFilePart(catalog.store.getPath(file.hash), file, offset);
    const record = catalog.get(file.hash);
    const message = `${this.#group.address} lacks file ${file.hash} of the service ${request.service}; run \`decoraft status\``;
    throw new DecoraftError('NotFound', message, { data: { isDeleted: !!record && isDeleted(record) } });
  }

  #assertMember({ clusterId }: ServiceRequest): void {
    if (clusterId !== getStartedNode(this.#group.host).members.clusterId)
      throw new DecoraftError('Unavailable', `this node is not a member of the cluster ${clusterId}`);
  }

  #open({ service }: ServiceRequest): Promise<FileCatalog> {
    const keeper = this.#keepers.get(service);
    if (keeper) return keeper.open();
    throw new DecoraftError('Unimplemented', `this node has no service ${service}`, {
      data: { lacksService: true },
    });
  }
}
