/** Changes keys on the simulated devices of a fixture, as somebody does who uses another state directory. */
import { PlaybookFixture } from '../playbooks/playbook-fixture.ts';

async function carryOut(fixture: PlaybookFixture, device: string, steps: readonly string[]): Promise<void> {
  const adapter = device === 'account' ? 'kms' : 'pkcs11';
  const head = `keyferry: 1\nplaybook: change\ntitle: Change keys\ndevices: { ${device}: ${adapter} }\nprepare:\n`;
  fixture.write('change.yaml', head + steps.map((step) => `  - { ${step} }\n`).join(''));
  await fixture.json('run', 'change.yaml', '--yes', '--home', 'elsewhere', '--override', 'somebody changes keys');
}

/** Generates exportable AES keys. The id of a key is its label. */
export const generateKey = (fixture: PlaybookFixture, device: string, ...labels: readonly string[]): Promise<void> =>
  carryOut(
    fixture,
    device,
    labels.map((label) => {
      const id = Buffer.from(label).toString('hex');
      return `do: ${device}.generate-key, with: { type: aes, bits: 256, label: ${label}, id: "${id}", extractable: true }`;
    }),
  );

/** `more`: the other arguments of the action, as YAML flow pairs. */
export const changeKey = (
  fixture: PlaybookFixture,
  device: string,
  name: string,
  action: string,
  more = '',
): Promise<void> =>
  carryOut(fixture, device, [
    `id: found, do: ${device}.find-key, with: { ${device === 'account' ? 'alias' : 'name'}: ${name} }`,
    `do: ${device}.${action}, with: { key: "\${{ steps.found.key }}", ${more} }`,
  ]);

export const setUse = (
  fixture: PlaybookFixture,
  device: string,
  name: string,
  use: string,
  isOn: boolean,
): Promise<void> => changeKey(fixture, device, name, 'set-attribute', `name: ${use}, value: ${isOn}`);

/** A fixture with the devices `source` and `target`, and with these keys on `source`. */
export async function aFixtureWithKeys(labels: readonly string[]): Promise<PlaybookFixture> {
  const fixture = new PlaybookFixture();
  fixture.devices = 'devices.pkcs11.yaml';
  if (labels.length > 0) await generateKey(fixture, 'source', ...labels);
  return fixture;
}
