/** A generation is a key that an HSM keeps as one of the materials of a rotated key in a key service. */
import { createHash } from 'node:crypto';
import { type Locator, locatorName } from '../../primitives/keys/key-record.ts';

/**
 * The id depends only on the key of the service and the label of the generation. So an interrupted run finds its
 * generation again, and a later import finds the key of the service. HSMs have stored such ids, so never change this.
 */
export const generationId = (serviceKey: Locator, label: string): string =>
  createHash('sha256')
    .update(`${locatorName(serviceKey)}|${label}`)
    .digest('hex')
    .slice(0, 32);

export const mayBeGeneration = ({ type, id }: Locator): boolean => type === 'aes' && id.length === 32;

/** Begins the method of a verification if the key of the service still lacks other materials. Journals store it. */
export const NOT_USABLE_YET = 'not usable yet';
