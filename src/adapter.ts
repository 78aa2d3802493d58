/**
 * `keyferry/adapter`: what the author of an adapter needs. docs/automate/adapters.md is its manual.
 *
 * @packageDocumentation
 */

export type { ActionSpec, PredictedEffect } from './device/action-spec.ts';
export type { Capabilities, Finding } from './device/adapter.ts';
export type { CertificateBond } from './device/certificate-owners.ts';
export { ABSENT, ambiguous, applied, block, done, note } from './device/kit/action.ts';
export { changes, creates, destroys } from './device/kit/predictions.ts';
export { STORE_CERTIFICATE } from './device/kit/successor-contract.ts';
export type { KeyCertificate } from './device/kit/successors/certificate-file.ts';
export {
  type Property,
  type PropertyRow,
  type PropertyTable,
  restrictionsBy,
  rowOf,
} from './device/properties/property-table.ts';
export type { CallLimit } from './device/store/call-limit.ts';
export type {
  AdapterDefinition,
  DefinedAdapter,
  SettingsOf,
  StoreContext,
  StoreDriver,
} from './device/store/define-adapter.ts';
export { defineAdapter, defineDriver } from './device/store/define-adapter.ts';
export type { DataKeyService } from './device/store/kek-store.ts';
export type { SignatureHash } from './device/store/key-generator.ts';
export { type KeyGenerator, returnedCertificate } from './device/store/key-generator.ts';
export type { Certificates, KeySource } from './device/store/key-source.ts';
export type {
  KeyDeclarations,
  KeyName,
  KeyState,
  KeyStore,
  ProbeMethod,
  StoredKey,
  StoredObject,
  StoreFacts,
} from './device/store/key-store.ts';
export type { KeyTarget } from './device/store/key-target.ts';
export type { OpenStore } from './device/store/open-store.ts';
export { actionsIn, creationsIn, type StoreAction } from './device/store/store-actions.ts';
export { KeyferryError } from './primitives/errors/keyferry-error.ts';
export type { EcbSample } from './primitives/keys/fingerprint.ts';
export { PROBE_BLOCKS, PROBE_MESSAGE, PROBE_SESSION_KEY } from './primitives/keys/fingerprint.ts';
export type { KeyRef, Versions } from './primitives/keys/key-record.ts';
export { HIDDEN, type RestrictionName, type Restrictions } from './primitives/keys/restrictions.ts';
export type { Secret } from './primitives/keys/secret.ts';
export type { WrappedKey } from './primitives/keys/wrapped-key.ts';
export { object, optional, path, required, withDefault } from './primitives/schema/shape.ts';
