/** docs/reference/mechanisms.md: what keyferry can do on each kind of device, by the rules that the commands follow. */
import { fileURLToPath } from 'node:url';
import type { Adapter } from '../../src/device/adapter.ts';
import {
  canCopyObjects,
  canReencryptFiles,
  canRetireKeys,
  canSwitchOffKeys,
  type DeviceKind,
} from '../../src/device/migration-abilities.ts';
import { readPlaybook } from '../../src/operations/project/named-playbook.ts';
import { packagedPlaybook } from '../../src/operations/project/package-files.ts';
import type { AdapterRegistry } from '../../src/operations/project/registry.ts';
import { ROUTES, type ShippedName } from '../../src/playbook/shipped.ts';

/** A parcel only carries keys between two devices. */
const NO_DEVICE = 'parcel';

const CERTIFICATES = { none: 'no', 'one-chain': 'one chain for each key' } as const;

/** A text answers "yes" with a limit. */
type Ability = (adapter: Adapter) => boolean | string;

const kindOf = ({ name, extends: base }: Adapter): DeviceKind => ({ adapter: name, extends: base });

/** Tests whether an adapter fits one of these adapters or contracts. */
const fits =
  (...kinds: readonly (string | undefined)[]): ((adapter: Adapter) => boolean) =>
  ({ name, extends: base, provides = [] }) =>
    [name, base, ...provides].some((kind) => kind !== undefined && kinds.includes(kind));

/** Tests whether an adapter can take the first role, which has the keys, in one of these playbooks. */
async function isSourceOf(...playbooks: readonly ShippedName[]): Promise<Ability> {
  const read = await Promise.all(
    playbooks.map((name) => readPlaybook(fileURLToPath(packagedPlaybook(`${name}.yaml`)))),
  );
  return fits(...read.map(({ devices }) => Object.values(devices)[0]));
}

async function abilities(): Promise<Readonly<Record<string, Ability>>> {
  const routes = ROUTES.filter(({ isGeneral }) => isGeneral);
  const isTarget = fits(...routes.map(({ to }) => to));
  return {
    '[Move keys from it](#routes)': fits(...routes.map(({ from }) => from)),
    '[Move keys to it](#routes)': isTarget,
    '[Generate successors](../replace/keys.md)': fits('key-generator'),
    '[Store certificates](#objects-besides-keys)': (adapter) => {
      const limit = adapter.conventions?.certificates;
      return isTarget(adapter) && (limit === undefined || CERTIFICATES[limit]);
    },
    '[Copy objects that belong to no key](#objects-besides-keys)': (adapter) =>
      canCopyObjects(kindOf(adapter), kindOf(adapter)),
    '[Re-encrypt files](../replace/files.md)': (adapter) => canReencryptFiles(kindOf(adapter), kindOf(adapter)),
    '[Rewrap data keys](../replace/data-keys.md)': fits('kek-holder'),
    '[Disable old keys](../finish/retire.md)': (adapter) => canSwitchOffKeys(kindOf(adapter)),
    '[Destroy old keys](../finish/retire.md#step-3-destroy-the-keys)': (adapter) => canRetireKeys(kindOf(adapter)),
    '[Hand keys over offline](../migrate/offline.md)': await isSourceOf('handover-2-pack'),
    '[Back keys up](../migrate/backup.md)': await isSourceOf('hsm-backup', 'yubihsm-backup'),
    '[Write BYOK packages](../devices/byok.md)': await isSourceOf('hsm-to-cloud-package', 'yubihsm-to-cloud-package'),
  };
}

function cellOf(answer: boolean | string): string {
  if (typeof answer === 'string') return answer;
  return answer ? 'yes' : 'no';
}

export async function deviceTable(registry: AdapterRegistry): Promise<string> {
  const adapters = Object.values(registry).filter(({ name }) => name !== NO_DEVICE);
  const rows = Object.entries(await abilities()).map(
    ([task, can]) => `| ${task} | ${adapters.map((adapter) => cellOf(can(adapter))).join(' | ')} |`,
  );
  return [
    `| task | ${adapters.map(({ name }) => name).join(' | ')} |`,
    `|---|${'---|'.repeat(adapters.length)}`,
    ...rows,
  ].join('\n');
}
