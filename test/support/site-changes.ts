/** Changes keys on the simulated devices of a site, as somebody does who uses another state directory. */
import { PlaybookSite } from './playbook-site.ts';

async function carryOut(site: PlaybookSite, device: string, steps: readonly string[]): Promise<void> {
  const adapter = device === 'account' ? 'kms' : 'pkcs11';
  const head = `keyferry: 1\nplaybook: change\ntitle: Change keys\ndevices: { ${device}: ${adapter} }\nprepare:\n`;
  site.write('change.yaml', head + steps.map((step) => `  - { ${step} }\n`).join(''));
  await site.json('run', 'change.yaml', '--yes', '--home', 'elsewhere');
}

/** Generates exportable AES keys. The id of a key is its label. */
export const generateKey = (site: PlaybookSite, device: string, ...labels: readonly string[]): Promise<void> =>
  carryOut(
    site,
    device,
    labels.map((label) => {
      const id = Buffer.from(label).toString('hex');
      return `do: ${device}.generate-key, with: { type: aes, bits: 256, label: ${label}, id: "${id}", extractable: true }`;
    }),
  );

/** `more`: the other arguments of the action, as YAML flow pairs. */
export const changeKey = (site: PlaybookSite, device: string, name: string, action: string, more = ''): Promise<void> =>
  carryOut(site, device, [
    `id: found, do: ${device}.find-key, with: { ${device === 'account' ? 'alias' : 'name'}: ${name} }`,
    `do: ${device}.${action}, with: { key: "\${{ steps.found.key }}", ${more} }`,
  ]);

export const setUse = (site: PlaybookSite, device: string, name: string, use: string, isOn: boolean): Promise<void> =>
  changeKey(site, device, name, 'set-attribute', `name: ${use}, value: ${isOn}`);

/** A site with the devices `source` and `target`, and with these keys on `source`. */
export async function aSiteWithKeys(labels: readonly string[]): Promise<PlaybookSite> {
  const site = new PlaybookSite();
  site.devices = 'devices.pkcs11.yaml';
  if (labels.length > 0) await generateKey(site, 'source', ...labels);
  return site;
}
