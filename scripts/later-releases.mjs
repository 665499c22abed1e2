/**
 * Edits a folder of test classes between its releases, as a developer would. The file `release-N.diff` has the edits
 * since release N - 1. The git-ignored subfolder `release-N/` receives the edited classes and the earlier releases.
 *
 * A diff has no line numbers. `--- FILE` selects a file, and `@@` separates its hunks. The old lines of each hunk must
 * occur exactly once. The line `$ decoraft release --repair` sets that option. All other text is a comment.
 */
import { cpSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path/posix';

/**
 * Yields the folder of each later release. The caller must release one before it takes the next.
 *
 * @param names The files of the classes.
 */
export function* createLaterFolders(first, names) {
  const read = (name) => readFileSync(join(first, name), 'utf8');
  const texts = new Map(names.map((name) => [name, read(name)]));
  let previous = first;
  for (let number = 2; existsSync(join(first, `release-${number}.diff`)); number++) {
    const folder = join(first, `release-${number}`);
    const diff = read(`release-${number}.diff`);
    applyDiff(texts, diff, `${folder}.diff`);
    rmSync(folder, { recursive: true, force: true });
    cpSync(join(previous, 'releases'), join(folder, 'releases'), { recursive: true });
    // The copies are one level deeper than the sources.
    for (const [name, text] of texts)
      writeFileSync(join(folder, name), text.replaceAll("from '../", "from '../../"));
    yield { folder, repairsMigration: /^\$ decoraft release --repair$/m.test(diff) };
    previous = folder;
  }
}

function applyDiff(texts, diff, path) {
  for (const section of diff.split(/^--- /m).slice(1)) {
    const [name, ...lines] = section.split('\n');
    for (const hunk of lines.join('\n').split('\n@@\n')) {
      const before = selectLines(hunk, '-');
      const pieces = (texts.get(name) ?? '').split(before);
      if (pieces.length !== 2)
        throw new Error(
          `${path}: ${name} must have these lines once, not ${pieces.length - 1} times:\n${before}`,
        );
      texts.set(name, pieces.join(selectLines(hunk, '+')));
    }
  }
}

/** Returns the unchanged lines of a hunk together with those that have this sign. */
function selectLines(hunk, sign) {
  return hunk
    .split('\n')
    .filter((line) => line.startsWith(' ') || line.startsWith(sign))
    .map((line) => `${line.slice(1)}\n`)
    .join('');
}
