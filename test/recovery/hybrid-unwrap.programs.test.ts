/**
 * Stops a run at each call with which a device unwraps the RSA-AES key wrap in two calls. At each stop, the test copies
 * the state directory and both devices, as a power failure would leave them.
 */
import { expect, it } from 'vitest';
import { CKM } from '../../src/adapters/pkcs11/module/constants.ts';
import { expectMigrated } from '../support/engine/engine-end-state.ts';
import { type Fixture, keysOn, newFixture } from '../support/engine/engine-fixture.ts';
import { changed, mainPlaybook, resume, run } from '../support/engine/engine-harness.ts';
import { type ModuleOptions, openModules } from '../support/engine/engine-modules.ts';

const BY_HYBRID = mainPlaybook((text) => changed(text, 'mechanism: rsa-oaep-sha1', 'mechanism: rsa-aes-kwp-sha1'));
/** The cluster without the mechanism that unwraps the RSA-AES key wrap in one call. */
const IN_TWO_CALLS: ModuleOptions = {
  personality: (given) => ({
    ...given,
    mechanisms: given.mechanisms.filter(({ type }) => type !== CKM.RSA_AES_KEY_WRAP),
  }),
};

it('finishes with every key once after a stop before, between or after the two calls', async () => {
  const fixture = await newFixture({ count: 2 });
  const before = keysOn(fixture, 'classic');
  const images: { readonly call: string; readonly fixture: Fixture }[] = [];
  const devices = await openModules(fixture, {
    cluster: {
      ...IN_TWO_CALLS,
      before: (call) => {
        if (call === 'C_UnwrapKey' || call === 'C_DestroyObject') images.push({ call, fixture: fixture.copy() });
      },
    },
  });
  const whole = await run(fixture, { playbook: BY_HYBRID, opened: devices });
  await devices.close();
  await expectMigrated(fixture, before, whole);
  // Two keys and the canary, with two calls each.
  expect(images.filter(({ call }) => call === 'C_UnwrapKey')).toHaveLength(6);
  for (const [index, image] of images.entries()) {
    const opened = await openModules(image.fixture, { cluster: IN_TWO_CALLS });
    const result = await resume(image.fixture, whole.run, { opened });
    await opened.close();
    await expectMigrated(image.fixture, before, result).catch((error: Error) => {
      throw new Error(`stopped at call ${index}, ${image.call}: ${error.message}`, { cause: error });
    });
  }
});
