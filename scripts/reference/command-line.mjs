import { Command } from 'commander';
import { COMMANDS, COMMANDS_BY_HEADING } from '../../packages/cli/dist/command-list.js';
import { CREDENTIALS_HELP } from '../../packages/cli/dist/credentials.js';
import { ROOT } from '../workspace.mjs';
import { emitTable, listCode, toCode } from './markdown.mjs';

/** An option that this many commands share is explained only once. */
const MIN_SHARED = 10;

const INTRODUCTION = `# Command line

Run \`npx decoraft COMMAND\` in the folder of an [installed project](../start/install.md): elsewhere, npx would download a package that is not ours. \`--help\` shows the same texts as this page. A command exits with 0 on success, with 1 if something has failed or a check has found a problem, and with 2 for invalid arguments.`;

const CLUSTER = `## Reach a running cluster

Put \`DECORAFT_SECRET\`, or a token in \`DECORAFT_TOKEN\`, into the environment or the file \`.env\`. \`status\` and \`member list\` accept any token; the other commands need the role \`decoraft:admin\`. Your computer must reach the addresses of all nodes. In code, use \`ClusterAdmin\` of \`decoraft/server\`.

With \`--json\`, an error is the last line of standard error: \`{"error":{"code","message","next"}}\`. These options are common:`;

/** Help is plain text. This matches its code spans, and the flags, variables and globs outside of them. */
const CODE = /`[^`]*`|--[a-z-]+|\b[A-Z]+_[A-Z_]+|\S*\*\S*[^\s.,]|\b_\w+/g;
const markCode = (text) => text.replaceAll(CODE, (code) => (code.startsWith('`') ? code : toCode(code)));

const help = new Command().createHelp();
const toRow = (option) => [toCode(option.flags), markCode(help.optionDescription(option))];

export async function emitCommandLine() {
  const commands = [];
  for (const [name, { load }] of COMMANDS) {
    const command = new Command(name);
    (await load()).define(command, { cwd: ROOT });
    commands.push(command);
  }
  const options = commands.flatMap((command) => command.options);
  const countUses = (option) =>
    options.filter(({ description }) => description === option.description).length;
  const shared = new Set(options.filter((option) => countUses(option) >= MIN_SHARED));
  const sharedRows = new Map([...shared].map(toRow));
  const overview = Object.values(COMMANDS_BY_HEADING)
    .flatMap(Object.entries)
    .map(([name, { subcommands, summary }]) => [emitLinks(name, subcommands), summary]);
  return [
    INTRODUCTION,
    emitTable(['Command', 'Purpose'], overview),
    CLUSTER,
    emitTable(['Option', 'Meaning'], [...sharedRows]),
    ...commands.flatMap((command) => emitCommand(command, shared)),
  ];
}

function emitLinks(name, subcommands) {
  if (!subcommands) return `[${toCode(name)}](#${name})`;
  const links = Object.keys(subcommands).map(
    (subcommand) => `[${toCode(subcommand)}](#${name}-${subcommand})`,
  );
  return `${toCode(name)} ${links.join(', ')}`;
}

function emitCommand(command, shared) {
  const paragraphs = command.description().split('\n\n');
  const argumentRows = command.registeredArguments
    .map((argument) => [toCode(argument.name()), markCode(help.argumentDescription(argument))])
    .filter(([, meaning]) => meaning !== '');
  const optionRows = command.options.filter((option) => !shared.has(option)).map(toRow);
  const common = command.options.filter((option) => shared.has(option)).map(({ long }) => long);
  return [
    `## ${command.name()}`,
    toCode(`decoraft ${command.name()} ${command.usage()}`),
    ...paragraphs.filter((paragraph) => paragraph !== CREDENTIALS_HELP).map(markCode),
    emitTable(['Argument or option', 'Meaning'], [...argumentRows, ...optionRows]),
    common.length > 0 && `[Common options](#reach-a-running-cluster): ${listCode(common)}.`,
  ];
}
