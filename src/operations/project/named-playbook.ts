/**
 * Reads the playbook that a command line names. A name without an extension means the playbook of the package, although
 * the folder may have an edited copy with this name. People then believe that their changes apply, so every command
 * names such a copy, and none leaves out its approvals.
 */

import { createHash } from 'node:crypto';
import { readdirSync, statSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { isMigrationPlan, isPlanFile } from '../../plan/saved/plan-file.ts';
import { actionsIn } from '../../playbook/actions.ts';
import type { Json, Playbook } from '../../playbook/model.ts';
import { loadPlaybook } from '../../playbook/parse-playbook.ts';
import { STARTER_COPIES } from '../../playbook/shipped.ts';
import { canonicalJson } from '../../primitives/encoding/canonical-json.ts';
import { quotedPath } from '../../primitives/encoding/shell-word.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { readNamedFile, textFrom } from '../../primitives/storage/read-file.ts';
import { unusedFileNotes } from '../../records/plans/model.ts';
import { filesNamedIn } from './file-job.ts';
import { namedPlaybook, packagedPlaybook } from './package-files.ts';
import { adapterNames, adaptersNamed, type DevicesSource, treeOf } from './read-devices.ts';

type Fields = Readonly<Record<string, Json>>;

const isFile = (path: string): boolean => statSync(path, { throwIfNoEntry: false })?.isFile() === true;

/**
 * Returns the files in the operator's folder that have the name of a playbook of the package, and differ from it.
 * A copy that `init` of an earlier release has written, and that nobody has edited, does not count.
 */
export async function editedCopies(name: string, source?: DevicesSource): Promise<readonly string[]> {
  const edited: string[] = [];
  for (const copy of [`${name}.yaml`, `${name}.yml`].map((file) => join(source?.folder ?? '.', file)).filter(isFile)) {
    const [own, shipped] = [
      await loadIfValid(copy, source),
      await load(fileURLToPath(packagedPlaybook(`${name}.yaml`)), source),
    ];
    const isUnedited =
      own !== null &&
      (stepsDigest(own) === stepsDigest(shipped) ||
        (STARTER_COPIES[name]?.includes(stepsDigest(own)) === true && !hasMoreApprovals(own, shipped)));
    if (!isUnedited) edited.push(copy);
  }
  return edited;
}

/**
 * `name`: a path, or the name of a playbook of the package. Rejects with `usage` if it means the playbook of the
 * package, and a file with its name in this folder asks for more approvals. With `isOnlyShown`, nothing will run, so
 * such a file is only named. Without `source`, the playbook can use only the adapters of keyferry.
 */
export async function readPlaybook(
  name: string,
  source?: DevicesSource,
  { isOnlyShown = false } = {},
): Promise<Playbook> {
  const file = namedPlaybook(name);
  if (await isPlanFile(file))
    throw new KeyferryError('usage', `${file} is a plan, not a playbook.`, {
      hint: `See it again: keyferry ${isMigrationPlan(file) ? 'migrate' : 'run'} ${quotedPath(file)} --dry-run`,
    });
  const playbook = await load(file, source);
  const unused = file === name ? [] : await editedCopies(name, source);
  for (const copy of unused) {
    const own = await loadIfValid(copy, source);
    // A file with a mistake has no steps to compare, so every approval in it counts.
    if (isOnlyShown || !(own === null ? mentionsApproval(copy) : hasMoreApprovals(own, playbook))) continue;
    throw new KeyferryError(
      'usage',
      `${name} means the playbook that comes with keyferry, which lacks approvals that ${copy} in this folder asks for; nothing was done.`,
      {
        hint: `To use your file, write ${copy} in place of ${name}. To go without these approvals, write ${quotedPath(file)}`,
      },
    );
  }
  const path = resolve(file);
  const isShipped = path === fileURLToPath(packagedPlaybook(encodeURIComponent(basename(path))));
  return { ...playbook, file: { path, isShipped, unused } };
}

/** For commands that show no plan. Names the files that the operator may have meant. */
export async function sayUnusedFiles({ file }: Playbook, say: (text: string) => Promise<void>): Promise<void> {
  for (const note of unusedFileNotes(file)) await say(`${note}.`);
}

/** Returns the playbooks in the folder with their content. Those with mistakes count too. */
export async function folderPlaybooks(folder = '.'): Promise<ReadonlyMap<string, Buffer>> {
  const playbooks = new Map<string, Buffer>();
  for (const name of readdirSync(folder).sort()) {
    const path = join(folder, name);
    if (!/\.ya?ml$/.test(name) || !isFile(path)) continue;
    try {
      const bytes = readNamedFile(path);
      const isPlaybook = /^playbook\s*:/m.test(textFrom(bytes)) || (await loadIfValid(path)) !== null;
      if (isPlaybook) playbooks.set(name, bytes);
    } catch (error) {
      // A file that this user cannot read, such as the devices file of somebody else, is no playbook for this user.
      if (!(error instanceof KeyferryError)) throw error;
    }
  }
  return playbooks;
}

async function load(file: string, source?: DevicesSource): Promise<Playbook> {
  const tree = treeOf(file);
  return loadPlaybook(file, await adaptersNamed(adapterNames(tree), source, actionsIn(tree)), await filesNamedIn(tree));
}

/** Returns null if the file has mistakes. Rejects if it cannot be read. */
const loadIfValid = (file: string, source?: DevicesSource): Promise<Playbook | null> =>
  load(file, source).catch((error: unknown) => {
    if (error instanceof KeyferryError && error.code === 'playbook-invalid') return null;
    throw error;
  });

/**
 * Returns a digest of the playbook without its title and the descriptions of its inputs. Releases reword them, and a
 * copy that an earlier release has written must still count as unedited.
 */
export function stepsDigest({ document }: Playbook): string {
  const { inputs, ...rest } = document as Fields;
  const declared = Object.entries((inputs ?? {}) as Fields).map(([name, input]) => [
    name,
    { ...(input as Fields), description: null },
  ]);
  const text = canonicalJson({ ...rest, title: null, inputs: Object.fromEntries(declared) });
  return createHash('sha256').update(text).digest('hex').slice(0, 32);
}

/** Ignores comments. */
const mentionsApproval = (file: string): boolean => /^[^#\n]*\bapproval/m.test(textFrom(readNamedFile(file)));

function hasMoreApprovals(own: Playbook, shipped: Playbook): boolean {
  const quorums = quorumsOf(shipped);
  return [...quorumsOf(own)].some(([step, quorum]) => quorum > (quorums.get(step) ?? 0));
}

/** Ids change when somebody adds a step. So a step is named by its block, its action and its rank among such steps. */
function quorumsOf({ prepare, each, afterEach, finally: last }: Playbook): ReadonlyMap<string, number> {
  const quorums = new Map<string, number>();
  for (const { block, action, approval } of [...prepare, ...each, ...afterEach, ...last]) {
    let rank = 0;
    while (quorums.has(`${block} ${action} ${rank}`)) rank += 1;
    quorums.set(`${block} ${action} ${rank}`, approval?.quorum ?? 0);
  }
  return quorums;
}
