/** A key pair has passed step 1 of the retirement only if its public key no longer encrypts. */

import { afterAll, describe, expect, it } from 'vitest';
import { CKO } from '../../src/adapters/pkcs11/module/constants.ts';
import { template } from '../support/pkcs11/cryptoki-templates.ts';
import { inHsm, renameHalf } from './device-keys.ts';
import { Player } from './player.ts';
import type { Referee } from './referee.ts';
import { THEMES } from './themes.ts';

const player = new Player();
afterAll(() => player.remove());

// The canary makes the first three calls.
const cancelAt = (call: number) => [`fail source C_SetAttributeValue full ${3 + call}`, 'retire 1', 'cancel retire'];

async function migrated({ signs = false } = {}): Promise<Referee> {
  const theme = THEMES['to-fips'];
  const referee = await player.begin(theme);
  await renameHalf(referee.fixture.path('source'), 'payments-rsa', 'PUBLIC_KEY', { LABEL: 'payments-rsa-pub' });
  await inHsm(referee.fixture.path('source'), async ({ module, session }) => {
    for (const handle of await module.findObjects(session, template({ CLASS: CKO.PRIVATE_KEY })))
      await module.C_SetAttributeValue(session, handle, template({ SIGN: signs }));
  });
  await player.continue(referee, theme.recipe.slice(0, 3), 'rsa');
  return referee;
}

async function publicKeyEncrypts({ fixture }: Referee): Promise<boolean> {
  const { keys } = JSON.parse((await fixture.keyferry('home', ['keys', 'source', '--json'])).stdout);
  return keys.find((key: { class: string }) => key.class === 'public').attributes.encrypt;
}

async function overviewOf({ fixture }: Referee): Promise<string> {
  await fixture.keyferry('home', ['check']);
  return (await fixture.keyferry('home', ['overview'])).stdout;
}

describe('step 1 for an RSA key that decrypts', () => {
  it.each([
    { what: 'it is rolled back', steps: ['retire 1', 'rollback retire'] },
    { what: 'both steps are rolled back', steps: ['retire 1', 'retire 2', 'rollback retire', 'rollback retire 2'] },
    { what: 'it is cancelled', steps: cancelAt(1) },
    { what: 'it is cancelled after the private key has stopped signing', signs: true, steps: cancelAt(2) },
  ])('is due again if $what', async ({ signs, steps }) => {
    const referee = await migrated({ signs });
    await player.continue(referee, steps, 'rsa');
    expect(await publicKeyEncrypts(referee)).toBe(true);
    const before = await overviewOf(referee);
    expect(before).toContain('retire --step 1');
    expect(before).not.toMatch(/no longer encrypts|stopped encrypting/);

    await player.continue(referee, ['retire 1'], 'rsa');
    expect(await publicKeyEncrypts(referee)).toBe(false);
    expect(await overviewOf(referee)).toContain('retire --step 2');
  });

  it('is not due for ever if somebody deletes the public key after a rollback', async () => {
    const referee = await migrated();
    await player.continue(referee, ['retire 1', 'rollback retire'], 'rsa');
    await inHsm(referee.fixture.path('source'), async ({ module, session }) => {
      for (const handle of await module.findObjects(session, template({ CLASS: CKO.PUBLIC_KEY })))
        await module.C_DestroyObject(session, handle);
    });
    referee.noteAccident();
    await player.continue(referee, ['retire 1'], 'rsa');
    expect(await overviewOf(referee)).toContain('retire --step 2');
  });
});
