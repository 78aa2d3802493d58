/** Tests the commands extractMaskedObject and insertMaskedObject of key_mgmt_util. */
import { statSync, writeFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { keyHandleIn } from '../../../support/cloudhsm/console-fixture.ts';
import { aKmuFixture } from '../../../support/cloudhsm/kmu-fixture.ts';

test('a key that cannot be exported can be written as a masked object and inserted with a new handle', async () => {
  const fixture = await aKmuFixture();
  const key = await fixture.makeAes('-nex', '-u 5');
  const out = await fixture.type(`extractMaskedObject -o ${key} -out ${fixture.file('masked')}`);
  expect(out).toMatch(
    /^\nObject was masked and written to file "\S+masked"\n\n\tCfm3ExtractMaskedObject returned: 0x00 : HSM Return: SUCCESS\n/,
  );
  expect(statSync(fixture.file('masked')).mode & 0o777).toBe(0o600);
  const shown = await fixture.type(`insertMaskedObject -f ${fixture.file('masked')} -min_srv 2`);
  expect(shown).toMatch(
    /Cfm3InsertMaskedObject returned: 0x00 : HSM Return: SUCCESS\n\tNew Key Handle: \d+\n\n\tCluster Error Status\n\tNode id 1/,
  );
  const copy = keyHandleIn(shown);
  expect(copy).not.toBe(key);
  expect(await fixture.kcvOf(copy)).toBe(await fixture.kcvOf(key));
  expect(await fixture.type(`getKeyInfo -k ${copy}`)).toMatch(/Owned by user 4[\s\S]*following 1 user\(s\):[\s\S]*5/);
  const wrapping = await fixture.makeAes();
  expect(await fixture.type(`wrapKey -k ${copy} -w ${wrapping} -out ${fixture.file('w')}`)).toContain(
    'CKR_KEY_UNEXTRACTABLE',
  );
});

test('keys of other users, session keys and unknown handles are refused, and no file is written', async () => {
  const fixture = await aKmuFixture();
  const key = await fixture.makeAes('-u 5');
  const custodian = await fixture.as('custodian');
  const extract = (from: typeof fixture, handle: string): Promise<string> =>
    from.type(`extractMaskedObject -o ${handle} -out ${fixture.file('masked')}`);
  expect(await extract(custodian, key)).toContain('Cfm3ExtractMaskedObject returned: 0xc6');
  expect(await extract(fixture, '4711')).toContain('Cfm3ExtractMaskedObject returned: 0xa8');
  expect(await extract(fixture, await fixture.makeAes('-sess'))).toContain('a session key cannot leave its HSM');
  expect(() => statSync(fixture.file('masked'))).toThrow();
});

test('a missing file, another format and another cluster are refused, and no key is created', async () => {
  const [fixture, elsewhere] = [await aKmuFixture(), await aKmuFixture()];
  const key = await elsewhere.makeAes();
  await elsewhere.type(`extractMaskedObject -o ${key} -out ${fixture.file('foreign')}`);
  writeFileSync(fixture.file('text'), 'no masked object');
  expect(await fixture.type(`insertMaskedObject -f ${fixture.file('absent')}`)).toContain('ENOENT');
  expect(await fixture.type(`insertMaskedObject -f ${fixture.file('text')}`)).toContain('this is not a masked object');
  expect(await fixture.type(`insertMaskedObject -f ${fixture.file('foreign')}`)).toContain(
    'belongs to another cluster',
  );
  expect(await fixture.count('')).toBe(0);
});

test('an inserted key is deleted if too few servers are up in time', async () => {
  const fixture = await aKmuFixture();
  const key = await fixture.makeAes();
  await fixture.type(`extractMaskedObject -o ${key} -out ${fixture.file('masked')}`);
  const line = `insertMaskedObject -f ${fixture.file('masked')}`;
  expect(await fixture.type(`${line} -min_srv 3`)).toContain('the cluster has 2 HSMs');
  expect(await fixture.type(`${line} -timeout 1`)).toContain('-timeout works only with -min_srv.');
  fixture.cluster.fail(2);
  expect(await fixture.type(`${line} -min_srv 2 -timeout 0`)).toContain('was deleted');
  expect(await fixture.count('')).toBe(1);
});

test('a note names users of a shared key who no longer exist', async () => {
  const fixture = await aKmuFixture();
  const key = await fixture.makeAes('-u 5');
  await fixture.type(`extractMaskedObject -o ${key} -out ${fixture.file('masked')}`);
  for (const node of fixture.cluster.nodes)
    node.login('CO', 'officer', 'officer-password').deleteUser('CU', 'custodian');
  await fixture.type(`insertMaskedObject -f ${fixture.file('masked')}`);
  expect(fixture.terminal.notes.at(-1)).toContain('was also shared with custodian');
});
