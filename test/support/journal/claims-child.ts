/**
 * Claims texts in a shared folder, prints the answer and keeps the claim: `claims-child FOLDER TEXT…`. With the
 * variable ACCOUNT, the process first becomes the account with this user id, which needs root. Every account has a
 * strict umask here.
 */
import { writeSync } from 'node:fs';
import { type ClaimFolder, claim } from '../../../src/primitives/storage/claims.ts';

const [path = '', ...texts] = process.argv.slice(2);
const account = Number(process.env.ACCOUNT ?? 0);
process.umask(0o077);

async function take(folder: ClaimFolder): Promise<string> {
  const answer = await claim(folder, {
    run: 'a-run',
    own: `process ${process.pid}`,
    texts: () => texts,
    findConflict: async (claims) => texts.find(claims) ?? null,
  });
  return 'conflict' in answer ? `refused ${answer.conflict} ${answer.pid} ${answer.uid}` : 'claimed';
}

if (account !== 0) {
  // Another account may not be able to read this repository. After one call, everything is loaded.
  await import('../../../src/primitives/storage/sqlite.ts').then(({ openSqlite }) =>
    openSqlite({ path: ':memory:' }).close(),
  );
  process.setgroups?.([]);
  process.setgid?.(account);
  process.setuid?.(account);
}
const answer = await take({ path, isShared: true }).catch((error: unknown) => String(error));
writeSync(1, `${answer}\n`);
setInterval(() => undefined, 1_000);
