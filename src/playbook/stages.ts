/** The one table of the stages of a migration. Stored plans have their names, so a released name never changes. */
import type { ShippedName } from './shipped.ts';

type StageKind = 'copy' | 'replace' | 'certify' | 'convert' | 'commit' | 'configure' | 'share' | 'retire';

interface Row {
  readonly kind: StageKind;
  /** The playbook that comes with keyferry. The survey chooses the one for `move`. */
  readonly playbook: ShippedName;
  /** The earlier stages on whose results the plan of this stage depends. */
  readonly needs?: readonly string[];
  /** The input that the stage always sets itself, whatever the migration says. */
  readonly sets?: string;
  /** The input of the migration that does not reach the stage. A decision about a key still does. */
  readonly ignores?: string;
}

const KEY_STAGES = ['move', 'replace', 'replace-pairs'];

const TABLE = {
  escrow: { kind: 'copy', playbook: 'to-hsm', sets: 'extractable' },
  move: { kind: 'copy', playbook: 'to-hsm' },
  replace: { kind: 'replace', playbook: 'replace-keys', ignores: 'extractable' },
  'replace-pairs': { kind: 'replace', playbook: 'replace-signing-keys', sets: 'folder', ignores: 'extractable' },
  objects: { kind: 'copy', playbook: 'copy-objects' },
  certificates: { kind: 'certify', playbook: 'store-certificates', needs: ['replace-pairs'], sets: 'files' },
  data: { kind: 'convert', playbook: 'reencrypt-data', needs: KEY_STAGES, sets: 'manifest' },
  deks: { kind: 'convert', playbook: 'rewrap-data-keys', needs: KEY_STAGES, sets: 'manifest' },
  'cut-over': { kind: 'commit', playbook: 'commit-data', needs: ['data', 'deks'], sets: 'manifest' },
  limits: { kind: 'configure', playbook: 'vault-settings', needs: ['move'], sets: 'settings' },
  rotation: { kind: 'configure', playbook: 'vault-settings', needs: ['move'], sets: 'settings' },
  share: { kind: 'share', playbook: 'share-keys', sets: 'user' },
  'retire-1': { kind: 'retire', playbook: 'retire-keys-1-stop-encrypting' },
  'retire-2': { kind: 'retire', playbook: 'retire-keys-2-stop-decrypting' },
  'retire-3': { kind: 'retire', playbook: 'retire-keys-3-destroy' },
} as const satisfies Record<string, Row>;

export type StageName = keyof typeof TABLE;
export const STAGES: Readonly<Record<StageName, Row>> = TABLE;

/** The stages run in this order. */
export const STAGE_NAMES = Object.keys(TABLE) as readonly StageName[];

/** A migration reads these inputs itself, even if none of its playbooks declares them. */
export const OWN_INPUTS = ['allow_changed', 'without_certificates', 'elsewhere'] as const;

/** An unknown stage in a stored run counts as a retirement, because nothing shows that it keeps the keys. */
const kindOf = (stage: string): StageKind => (Object.hasOwn(TABLE, stage) ? TABLE[stage as StageName].kind : 'retire');

export const isReplacing = (stage: string): boolean => kindOf(stage) === 'replace';
export const isRetiring = (stage: string): boolean => kindOf(stage) === 'retire';

export const isConfiguring = (stage: string): boolean => kindOf(stage) === 'configure';

/** True for the stages that run only with `--cut-over`. */
export const needsCutOver = (stage: string): boolean => stage === 'cut-over' || stage === 'rotation';

/** True for the stages that write results beside the files of a manifest. */
export const isConverting = (stage: string): boolean => kindOf(stage) === 'convert';

/** True for the stages that give objects of the old device a copy or a successor. */
export const bringsObjects = (stage: string): boolean => kindOf(stage) === 'copy' || isReplacing(stage);

export const replacingStageOf = (playbook: string | undefined): StageName | undefined =>
  STAGE_NAMES.find((stage) => isReplacing(stage) && STAGES[stage].playbook === playbook);
