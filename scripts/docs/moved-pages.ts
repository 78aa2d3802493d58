/** Released screens and playbooks name pages of the manual. Each such page that has moved leads to its new place. */
import { posix } from 'node:path';
import type { GeneratedFile } from './error-docs.ts';

const MOVED: readonly (readonly [path: string, topic: string, place: string])[] = [
  ['docs/8-reference/serial-numbers.md', 'Equal serial numbers', 'docs/8-reference/pkcs11.md#equal-serial-numbers'],
  ['docs/devices.md', 'PKCS#11 devices', 'docs/8-reference/pkcs11.md'],
  ['docs/fleet.md', 'Many HSMs at many sites', 'docs/7-automate/fleet.md'],
  ['docs/keystores.md', 'Keys from files', 'docs/2-move/keystores.md'],
  ['docs/kms.md', 'AWS KMS', 'docs/2-move/kms.md'],
  ['docs/vault.md', 'HashiCorp Vault and OpenBao', 'docs/2-move/vault.md'],
  ['docs/yubihsm.md', 'YubiHSM 2', 'docs/2-move/yubihsm.md'],
];

export const generateMovedPages = (): readonly GeneratedFile[] =>
  MOVED.map(([path, topic, place]) => ({
    path,
    text: `# ${topic}

<!-- Generated from scripts/docs/moved-pages.ts by: npm run generate -->

This topic is in [${place}](${posix.relative(posix.dirname(path), place)}).
`,
  }));
