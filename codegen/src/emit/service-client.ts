import { listClientEnums } from '../enums.js';
import type { MemberModel, NamedService } from '../model.js';
import {
  emitBody,
  emitClassHead,
  emitErrors,
  emitEvent,
  getErrorNames,
  importEventNames,
  listDeclaredNames,
} from './client.js';
import {
  type ClientOptions,
  emitClassDocumentation,
  emitDocumentation,
  SourceLinks,
} from './documentation.js';
import { emitEnums } from './enums.js';
import { Imports, type OutputFile, relativePath } from './imports.js';
import { getMethodKind } from './operations.js';
import { header, indent, propertyName, wrapLines } from './source-text.js';
import { TypeText } from './type-text.js';

/** The methods of `ServiceClient`. The method for events has a prefix, because many services have a method `subscribe`. */
const VERBS = {
  unary: 'unary',
  stream: 'serverStream',
  'client-stream': 'clientStream',
  'bidirectional-stream': 'bidirectionalStream',
  sub: '$subscribe',
} as const;

/**
 * Emits the client class of a service.
 */
export function emitServiceClient(
  service: NamedService,
  file: OutputFile,
  { hasLinks }: ClientOptions,
): string {
  const className = `${service.name}Client`;
  const errors = getErrorNames(service.name, service.members);
  const enums = listClientEnums(service);
  const imports = new Imports(file, listDeclaredNames(className, errors, enums));
  const head = emitClassHead(service, { className, base: 'ServiceClient', imports });
  const { client } = service.runtime;
  const eventNames = importEventNames(service.members, imports, client);
  const types = new TypeText(service, imports);
  const links = hasLinks ? new SourceLinks(service, imports) : undefined;
  const methods = service.members.flatMap((member) => {
    const link = links?.toMember(member.name);
    if (member.form === 'event') return ['', ...emitEvent({ eventNames, link, member, types }, VERBS.sub)];
    return ['', ...emitDocumentation(member.documentation, link), ...emitMethod(member, types)];
  });
  const declared = errors ? emitErrors(errors, service.members, { imports, types, client }) : [];
  const copies = emitEnums(enums, types);
  return wrapLines([
    ...header(relativePath(file.path, service.sourcePath)),
    ...imports.emit(),
    '',
    ...emitClassDocumentation(service, links),
    ...head,
    ...indent(methods),
    '}',
    '',
    ...declared,
    ...copies,
  ]);
}

function emitMethod(member: MemberModel, types: TypeText): readonly string[] {
  const parameters = types.emitParameters(member);
  const result = `${member.isStream ? 'AsyncIterable' : 'Promise'}<${types.emitResult(member)}>`;
  const source = member.parameters.filter(({ isStream }) => isStream).map(({ name }) => name);
  return [
    `${propertyName(member.name)}${parameters}: ${result} {`,
    ...emitBody(member, VERBS[getMethodKind(member)], source),
  ];
}
