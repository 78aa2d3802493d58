/** find-objects: lists all objects that the session sees, keys or not, with their properties. */

import { done } from '../../../device/kit/action.ts';
import { object, optional } from '../../../primitives/schema/shape.ts';
import type { ObjectFilter } from '../commands/objects.ts';
import { type HsmObject, labelHexOf, shownLabel, whyNotExportable } from '../objects/key-model.ts';
import { refOf } from '../objects/locate.ts';
import { ALGORITHM, algorithmName, isAlgorithmName } from '../wire/algorithms.ts';
import { capabilitiesBeyond, capabilityNames } from '../wire/capabilities.ts';
import { idHex, objectIdOf } from '../wire/object-names.ts';
import {
  domainsMask,
  domainsText,
  isObjectTypeName,
  OBJECT_TYPE,
  objectTypeName,
  originName,
} from '../wire/objects.ts';
import { type YubiHsm, yubihsmAction } from '../yubihsm.ts';
import { maskOf, WANTED } from './arguments.ts';

const lineOf = (object: HsmObject) => {
  const { info } = object;
  const label = labelHexOf(info);
  return {
    type: objectTypeName(info.type),
    id: idHex(info.id),
    label: shownLabel(label) ?? label,
    algorithm: algorithmName(info.algorithm),
    domains: domainsText(info.domains),
    capabilities: capabilityNames(info.capabilities),
    delegated: capabilityNames(info.delegatedCapabilities),
    origin: originName(info.origin),
    sequence: info.sequence,
    reason: whyNotExportable(object) ?? '',
  };
};

export const findObjects = yubihsmAction({
  spec: {
    name: 'find-objects',
    summary: 'Find objects of any type and read their properties',
    effect: 'read',
    input: object({
      type: optional({
        kind: 'enum',
        values: Object.keys(OBJECT_TYPE).filter(isObjectTypeName),
        description: 'Type of object',
      }),
      id: WANTED.id,
      label: optional({ kind: 'string', description: 'Exact label' }),
      algorithm: optional({
        kind: 'enum',
        values: Object.keys(ALGORITHM).filter(isAlgorithmName),
        description: 'Algorithm of the object',
      }),
      domains: WANTED.domains,
      capabilities: WANTED.capabilities,
    }),
    outputs: {
      objects: { type: 'list', lifetime: 'run', description: 'The objects, by type and id' },
      lines: {
        type: 'list',
        lifetime: 'run',
        description: 'One line for each object: type, id, label, rights, and why it cannot be exported',
      },
      count: { type: 'int', lifetime: 'run', description: 'The number of entries or objects' },
    },
  },
  async perform(hsm, { args: { type, id = '', label, algorithm, ...required } }) {
    const requiredCapabilities = maskOf(required.capabilities) ?? 0n;
    const requiredDomains = domainsMask(required.domains ?? '') ?? 0;
    // The device would return objects with any of the domains and capabilities, but find-objects needs objects with all
    // of them.
    const filter = {
      type: type === undefined ? undefined : OBJECT_TYPE[type],
      algorithm: algorithm === undefined ? undefined : ALGORITHM[algorithm],
      id: objectIdOf(id),
    };
    const objects = (await readObjects(hsm, filter)).filter(
      ({ info }) =>
        (label === undefined || shownLabel(labelHexOf(info)) === label) &&
        (info.domains & requiredDomains) === requiredDomains &&
        capabilitiesBeyond(requiredCapabilities, info.capabilities) === 0n,
    );
    return done({
      objects: objects.map((each) => refOf(hsm, each)),
      lines: objects.map(lineOf),
      count: objects.length,
    });
  },
});

async function readObjects(hsm: YubiHsm, filter: ObjectFilter): Promise<readonly HsmObject[]> {
  const objects: HsmObject[] = [];
  for (const { type, id } of await hsm.list(filter)) {
    const info = await hsm.info({ type, id });
    if (info !== null) objects.push({ info, isHalf: false });
  }
  return objects.sort((one, other) => one.info.type - other.info.type || one.info.id - other.info.id);
}
