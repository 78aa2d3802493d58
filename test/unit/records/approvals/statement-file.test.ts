import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { statementSha256, statementText, writeStatement } from '../../../../src/records/approvals/statement.ts';
import { temporaryFolder } from '../../../support/runner/temporary-folder.ts';

const FACTS = {
  run: 'r1',
  digest: 'aa',
  approver: 'auditor',
  request: { step: 'pair', nonce: '01', expiresAt: 1_000_000 },
};

let dir = '';
beforeEach(() => {
  dir = temporaryFolder();
});
afterEach(() => rmSync(dir, { recursive: true }));

describe('the file that an approver signs', () => {
  test('holds only the statement, and its folder is created if necessary', async () => {
    const path = join(dir, 'to', 'sign', 'a.txt');
    expect(await writeStatement(path, statementText(FACTS))).toBe(statementSha256(statementText(FACTS)));
    expect(readFileSync(path, 'ascii')).toBe(statementText(FACTS));
    expect(readdirSync(join(dir, 'to', 'sign'))).toEqual(['a.txt']);
  });

  test('replaces an earlier statement', async () => {
    const path = join(dir, 'a.txt');
    await writeStatement(path, statementText(FACTS));
    const renewed = { ...FACTS, request: { ...FACTS.request, nonce: '02' } };
    await writeStatement(path, statementText(renewed));
    expect(readFileSync(path, 'ascii')).toBe(statementText(renewed));
  });

  test('does not replace any other file or folder', async () => {
    const path = join(dir, 'a.txt');
    writeFileSync(path, 'keyferry-approval-v1 was here');
    await expect(writeStatement(path, statementText(FACTS))).rejects.toMatchObject({ code: 'file-unreadable' });
    expect(readFileSync(path, 'utf8')).toBe('keyferry-approval-v1 was here');
    mkdirSync(join(dir, 'folder'));
    await expect(writeStatement(join(dir, 'folder'), statementText(FACTS))).rejects.toMatchObject({
      code: 'file-unreadable',
    });
    await expect(writeStatement(join(path, 'below'), statementText(FACTS))).rejects.toMatchObject({
      code: 'file-unreadable',
    });
    expect(readdirSync(dir).sort()).toEqual(['a.txt', 'folder']);
  });
});
