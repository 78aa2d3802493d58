/** Tests wrapKey and unWrapKey of key_mgmt_util with AES-GCM, IVs and SHA-224, and findKey with a modulus. */
import { createDecipheriv, privateDecrypt } from 'node:crypto';
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { keyHandleIn } from '../../../support/cloudhsm/console-fixture.ts';
import { aKmuFixture, type KmuFixture, pairIn } from '../../../support/cloudhsm/kmu-fixture.ts';

/** The bytes of a key, by exSymKey. */
async function bytesOf(fixture: KmuFixture, key: string): Promise<Buffer> {
  await fixture.type(`exSymKey -k ${key} -w ${await fixture.makeAes()} -out ${fixture.file('bytes')}`);
  return readFileSync(fixture.file('bytes'));
}

describe('AES-GCM', () => {
  test('-m 10 -noheader writes the IV to its own file, and node:crypto can decrypt the result', async () => {
    const fixture = await aKmuFixture();
    const [wrapping, key] = [await fixture.makeAes(), await fixture.makeAes()];
    writeFileSync(fixture.file('aad'), 'who and what for');
    const gcm = `-w ${wrapping} -m 10 -noheader -iv_file ${fixture.file('iv')} -aad ${fixture.file('aad')} -tag_size 12`;
    const shown = await fixture.type(`wrapKey -k ${key} -out ${fixture.file('w')} ${gcm}`);
    expect(shown).toContain(`Wrapped Key written to file "${fixture.file('w')} length 44\n`);
    const [iv, wrapped] = [readFileSync(fixture.file('iv')), readFileSync(fixture.file('w'))];
    expect(iv).toHaveLength(12);
    const cipher = createDecipheriv('aes-256-gcm', await bytesOf(fixture, wrapping), iv, { authTagLength: 12 });
    cipher.setAAD(Buffer.from('who and what for'));
    cipher.setAuthTag(wrapped.subarray(-12));
    const opened = Buffer.concat([cipher.update(wrapped.subarray(0, -12)), cipher.final()]);
    expect(opened.equals(await bytesOf(fixture, key))).toBe(true);
    const copy = await fixture.type(`unWrapKey -f ${fixture.file('w')} ${gcm} -l copy -kc 4 -kt 31`);
    expect(await fixture.kcvOf(keyHandleIn(copy))).toBe(await fixture.kcvOf(key));
  });

  test('-m 11 -noheader writes the IV before the ciphertext', async () => {
    const fixture = await aKmuFixture();
    const [wrapping, key] = [await fixture.makeAes(), await fixture.makeAes()];
    await fixture.type(`wrapKey -k ${key} -w ${wrapping} -m 11 -noheader -out ${fixture.file('w')}`);
    expect(statSync(fixture.file('w')).size).toBe(12 + 32 + 16);
    const copy = await fixture.type(
      `unWrapKey -f ${fixture.file('w')} -w ${wrapping} -m 11 -noheader -l copy -kc 4 -kt 31`,
    );
    expect(await fixture.kcvOf(keyHandleIn(copy))).toBe(await fixture.kcvOf(key));
  });

  test.each([10, 11])('-m %i with a header needs no other file', async (m) => {
    const fixture = await aKmuFixture();
    const [wrapping, key] = [await fixture.makeAes(), await fixture.makeAes()];
    await fixture.type(`wrapKey -k ${key} -w ${wrapping} -m ${m} -out ${fixture.file('w')}`);
    const copy = await fixture.type(`unWrapKey -f ${fixture.file('w')} -w ${wrapping} -m ${m}`);
    expect(await fixture.kcvOf(keyHandleIn(copy))).toBe(await fixture.kcvOf(key));
    expect(await fixture.count('-l key')).toBe(3);
  });

  test('refuses other data, another IV, another tag size and a changed byte', async () => {
    const fixture = await aKmuFixture();
    const wrapping = await fixture.makeAes();
    writeFileSync(fixture.file('aad'), 'one');
    writeFileSync(fixture.file('other'), 'two');
    const files = `-noheader -m 10 -w ${wrapping}`;
    await fixture.type(
      `wrapKey -k ${await fixture.makeAes()} ${files} -out ${fixture.file('w')} -iv_file ${fixture.file('iv')} -aad ${fixture.file('aad')}`,
    );
    const wrapped = readFileSync(fixture.file('w'));
    writeFileSync(fixture.file('iv2'), Buffer.alloc(12));
    writeFileSync(fixture.file('w2'), wrapped.fill(wrapped[0] === 0 ? 1 : 0, 0, 1));
    const before = await fixture.count('');
    for (const [w, iv, aad, more] of [
      ['w', 'iv', 'other', ''],
      ['w', 'iv2', 'aad', ''],
      ['w', 'iv', 'aad', '-tag_size 12'],
      ['w2', 'iv', 'aad', ''],
    ] as const) {
      const shown = await fixture.type(
        `unWrapKey -f ${fixture.file(w)} ${files} -iv_file ${fixture.file(iv)} -aad ${fixture.file(aad)} -l c -kc 4 -kt 31 ${more}`,
      );
      expect(shown).toContain('Cfm2UnWrapWithTemplate3 was refused');
    }
    writeFileSync(fixture.file('short'), 'short');
    expect(
      await fixture.type(
        `unWrapKey -f ${fixture.file('w')} ${files} -iv_file ${fixture.file('short')} -l c -kc 4 -kt 31`,
      ),
    ).toContain('does not contain an IV');
    expect(await fixture.count('')).toBe(before);
  });

  test('refuses a non-extractable key', async () => {
    const fixture = await aKmuFixture();
    const line = `wrapKey -k ${await fixture.makeAes('-nex')} -w ${await fixture.makeAes()} -m 11 -out ${fixture.file('w')}`;
    expect(await fixture.type(line)).toContain('CKR_KEY_UNEXTRACTABLE');
    expect(() => statSync(fixture.file('w'))).toThrow();
  });
});

describe('-i', () => {
  test.each([
    [4, 'A6A6A6A6A6A6A6A6'],
    [5, '0xa6a6a6a6a6a6a6a6'],
  ])('-m %i accepts the default IV of the algorithm', async (m, iv) => {
    const fixture = await aKmuFixture();
    const [wrapping, key] = [await fixture.makeAes(), await fixture.makeAes()];
    const line = `-w ${wrapping} -m ${m} -noheader -i ${iv}`;
    expect(await fixture.type(`wrapKey -k ${key} ${line} -out ${fixture.file('w')}`)).toContain('Key Wrapped.');
    const copy = await fixture.type(`unWrapKey -f ${fixture.file('w')} ${line} -l copy -kc 4 -kt 31`);
    expect(await fixture.kcvOf(keyHandleIn(copy))).toBe(await fixture.kcvOf(key));
  });

  test.each([
    [4, '0000000000000000', 'accept only the IV'],
    [6, 'a6a6a6a6a6a6a6a6', 'accept none'],
  ])('-m %i refuses %s', async (m, iv, words) => {
    const fixture = await aKmuFixture();
    const key = await fixture.makeAes();
    const shown = await fixture.type(
      `wrapKey -k ${key} -w ${key} -m ${m} -noheader -i ${iv} -out ${fixture.file('w')}`,
    );
    expect(shown).toContain('Cfm2WrapKey was refused');
    expect(shown).toContain(words);
    expect(() => statSync(fixture.file('w'))).toThrow();
  });
});

test('-t 6 is SHA-224, for OAEP and RSA-AES', async () => {
  const fixture = await aKmuFixture();
  const { publicKey, privateKey } = pairIn(await fixture.type('genRSAKeyPair -m 2048 -e 65537 -l pair'));
  const key = await fixture.makeAes();
  for (const m of [7, 8]) {
    await fixture.type(`wrapKey -k ${key} -w ${publicKey} -m ${m} -t 6 -noheader -out ${fixture.file('w')}`);
    const unwrap = `unWrapKey -f ${fixture.file('w')} -w ${privateKey} -m ${m} -noheader -l in -kc 4 -kt 31`;
    expect(await fixture.kcvOf(keyHandleIn(await fixture.type(`${unwrap} -t 6`)))).toBe(await fixture.kcvOf(key));
    expect(await fixture.type(`${unwrap} -t 3`)).toContain('was refused');
  }
  await fixture.type(`exportPrivateKey -k ${privateKey} -w ${key} -out ${fixture.file('pem')}`);
  await fixture.type(`wrapKey -k ${key} -w ${publicKey} -m 8 -t 6 -noheader -out ${fixture.file('w')}`);
  const opened = privateDecrypt(
    { key: readFileSync(fixture.file('pem')), oaepHash: 'sha224' },
    readFileSync(fixture.file('w')),
  );
  expect(opened.equals(await bytesOf(fixture, key))).toBe(true);
});

describe('private keys', () => {
  test('can be wrapped under AES, with and without a header, and under RSA-AES', async () => {
    const fixture = await aKmuFixture();
    const kek = await fixture.makeAes();
    const ec = pairIn(await fixture.type('genECCKeyPair -i 16 -l ec'));
    const rsa = pairIn(await fixture.type('genRSAKeyPair -m 2048 -e 65537 -l rsa'));
    const pemOf = async (key: string): Promise<string> => {
      await fixture.type(`exportPrivateKey -k ${key} -w ${kek} -out ${fixture.file('pem')}`);
      return readFileSync(fixture.file('pem'), 'utf8');
    };
    const original = await pemOf(ec.privateKey);
    for (const [wrap, unwrap, flags] of [
      [kek, kek, '-m 4'],
      [kek, kek, '-m 6 -noheader'],
      [kek, kek, '-m 11 -noheader'],
      [rsa.publicKey, rsa.privateKey, '-m 7 -t 3 -noheader'],
    ] as const) {
      await fixture.type(`wrapKey -k ${ec.privateKey} -w ${wrap} ${flags} -out ${fixture.file('w')}`);
      const naming = flags.includes('noheader') ? '-l copy -kc 3 -kt 3' : '';
      const shown = await fixture.type(`unWrapKey -f ${fixture.file('w')} -w ${unwrap} ${flags} ${naming}`);
      expect(await pemOf(keyHandleIn(shown))).toBe(original);
    }
    const wrongType = `unWrapKey -f ${fixture.file('w')} -w ${rsa.privateKey} -m 7 -t 3 -noheader -l copy -kc 3 -kt 0`;
    expect(await fixture.type(wrongType)).toContain('Cfm2UnWrapWithTemplate3 was refused');
  });

  test('cannot be wrapped under RSA-OAEP alone', async () => {
    const fixture = await aKmuFixture();
    const { publicKey, privateKey } = pairIn(await fixture.type('genRSAKeyPair -m 2048 -e 65537 -l rsa'));
    const shown = await fixture.type(
      `wrapKey -k ${privateKey} -w ${publicKey} -m 8 -noheader -out ${fixture.file('w')}`,
    );
    expect(shown).toContain('Cfm2WrapKey was refused');
    expect(() => statSync(fixture.file('w'))).toThrow();
  });
});

describe('findKey -m', () => {
  test('finds both halves of a pair by the modulus, from getAttribute or as digits', async () => {
    const fixture = await aKmuFixture();
    const { publicKey, privateKey } = pairIn(await fixture.type('genRSAKeyPair -m 2048 -e 65537 -l pair'));
    await fixture.type('genRSAKeyPair -m 2048 -e 65537 -l other');
    await fixture.type(`getAttribute -o ${publicKey} -a 288 -out ${fixture.file('m')}`);
    expect(await fixture.type(`findKey -m ${fixture.file('m')}`)).toContain(`\n${publicKey}, ${privateKey}\n`);
    writeFileSync(
      fixture.file('digits'),
      readFileSync(fixture.file('m'), 'utf8').split('\n').slice(1).join('').slice(2),
    );
    expect(await fixture.count(`-m ${fixture.file('digits')} -c 2`)).toBe(1);
  });

  test('finds nothing with another modulus, and refuses a file without one', async () => {
    const fixture = await aKmuFixture();
    await fixture.makeAes();
    writeFileSync(fixture.file('m'), '00ff');
    expect(await fixture.count(`-m ${fixture.file('m')}`)).toBe(0);
    writeFileSync(fixture.file('m'), 'no digits');
    const shown = await fixture.type(`findKey -m ${fixture.file('m')}`);
    expect(shown).toContain('does not contain a modulus');
    expect(shown).not.toContain('Total number');
  });
});
