/**
 * docs/reference/mechanisms.md: every source by every target by key type.
 * test/integration/migration/routes.long.test.ts runs each cell on simulated devices, and fails if this table says
 * something else.
 */
import type { GeneratedFile } from './error-docs.ts';
import { withGeneratedParts } from './generated-parts.ts';

const HSMS = ['pkcs11', 'luna-classic', 'cloudhsm', 'yubihsm'] as const;
export const SOURCES = [...HSMS, 'vault', 'keystore'] as const;
export const TARGETS = [...HSMS, 'kms', 'vault'] as const;
export const KINDS = ['AES', 'HMAC', 'RSA', 'EC'] as const;

export interface Cell {
  readonly source: (typeof SOURCES)[number];
  readonly target: (typeof TARGETS)[number];
  readonly kind: (typeof KINDS)[number];
}

interface Obstacle {
  readonly concerns: (cell: Cell) => boolean;
  /** The reason in the plan contains this. */
  readonly inPlan: RegExp;
  readonly text: string;
}

/** The first one that concerns a cell applies. */
const OBSTACLES: readonly Obstacle[] = [
  {
    concerns: ({ source, kind }) => source === 'yubihsm' && kind === 'HMAC',
    inPlan: /HMAC|hmac/,
    text: 'A YubiHSM exports an HMAC key only in a format that another YubiHSM reads. To move such a key to another YubiHSM, use the playbooks\n   `yubihsm-backup` and `yubihsm-restore`.',
  },
  {
    concerns: ({ target, kind }) => target === 'yubihsm' && kind === 'HMAC',
    inPlan: /AES, RSA and EC keys of wrapped key material/,
    text: 'A YubiHSM cannot unwrap an HMAC key that another kind of device has wrapped. It accepts only AES, RSA and EC keys from such devices.',
  },
  {
    concerns: ({ source, target, kind }) =>
      ['yubihsm', 'vault'].includes(source) && target === 'kms' && ['AES', 'HMAC'].includes(kind),
    inPlan: /for private keys only/,
    text: 'This source can wrap keys only with the RSA-AES key wrap, but AWS KMS accepts secret keys only with RSA-OAEP. With `--allow-plaintext`,\n   `migrate` still moves the AES keys of a YubiHSM there, through the memory of this computer. Otherwise, copy the key to a PKCS#11 HSM with\n   `to-hsm -i extractable=true`, and move it from there with `to-kms`.',
  },
];

export const obstacleOf = (cell: Cell): Obstacle | undefined => OBSTACLES.find(({ concerns }) => concerns(cell));

export const playbookTo = (target: string): string =>
  HSMS.some((each) => each === target) ? 'to-hsm' : `to-${target}`;

/** All keys of a key file are exportable, so none of them needs a successor. */
export const REPLACED = [...HSMS, 'vault', 'kms'] as const;

export function generateRouteDocs(devices: string): GeneratedFile {
  const cell = (source: Cell['source'], target: Cell['target']): string =>
    KINDS.map((kind) => {
      const obstacle = obstacleOf({ source, target, kind });
      return obstacle === undefined ? kind : `~~${kind}~~ (${OBSTACLES.indexOf(obstacle) + 1})`;
    }).join(', ');
  const table = [
    `| from | ${TARGETS.map((target) => `to ${target}, with \`${playbookTo(target)}\``).join(' | ')} |`,
    `|---|${TARGETS.map(() => '---|').join('')}`,
    ...SOURCES.map((source) => `| ${source} | ${TARGETS.map((target) => cell(source, target)).join(' | ')} |`),
    '',
    ...OBSTACLES.map(({ text }, index) => `${index + 1}. ${text}`),
  ];
  return withGeneratedParts('docs/reference/mechanisms.md', { devices, routes: table.join('\n') });
}
