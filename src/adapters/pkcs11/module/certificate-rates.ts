/**
 * Delays the calls for certificates, so that they stay within the rates of a device. CloudHSM fails a call above them
 * like one that may have had an effect (user guide, `pkcs11-certificate-storage-limits`). Calls for keys never wait.
 */
import { setTimeout } from 'node:timers/promises';
import { ulongOf } from './attribute-codec.ts';
import { CKA, CKO } from './constants.ts';
import type { Attribute, Cryptoki, Handle } from './cryptoki.ts';

/** A second, with a margin for calls that reach the device late. */
const SECOND_MS = 1100;
/** A long certificate takes three calls of C_GetAttributeValue: a first attempt, the lengths, and the values. */
const CALLS_PER_READING = 3;

/** Returns a function that resolves when so many further calls may begin. A rate of 0 is no limit. */
function pacer(perSecond = 0): (calls?: number) => Promise<void> {
  const burst = Math.max(1, Math.floor(perSecond));
  let startsMs: readonly number[] = [];
  return async (calls = 1) => {
    if (perSecond <= 0) return;
    const nowMs = performance.now();
    const mustBeOldMs = startsMs.at(-Math.max(1, burst - calls + 1)) ?? Number.NEGATIVE_INFINITY;
    const startMs = Math.max(nowMs, startsMs.at(-1) ?? 0, mustBeOldMs + (SECOND_MS * burst) / perSecond);
    startsMs = [...startsMs, ...Array<number>(calls).fill(startMs)].slice(-burst);
    if (startMs > nowMs) await setTimeout(startMs - nowMs);
  };
}

const namesCertificate = (template: readonly Attribute[]): boolean =>
  template.some(({ type, value }) => type === CKA.CLASS && ulongOf(value) === CKO.CERTIFICATE);

/** `rates` may have `certificate-reads` and `certificate-writes`, in calls per second. */
export function withCertificateRates(module: Cryptoki, rates: Readonly<Record<string, number>>): Cryptoki {
  const { 'certificate-reads': reads, 'certificate-writes': writes } = rates;
  if (reads === undefined && writes === undefined) return module;
  const [read, write] = [pacer(reads), pacer(writes)];
  const certificates = new Set<Handle>();
  const paced: Partial<Cryptoki> = {
    async findObjects(session, template, limit) {
      if (!namesCertificate(template)) return await module.findObjects(session, template, limit);
      await read();
      const handles = await module.findObjects(session, template, limit);
      for (const handle of handles) certificates.add(handle);
      return handles;
    },
    async C_GetAttributeValue(session, object, types) {
      if (certificates.has(object)) await read(CALLS_PER_READING);
      return await module.C_GetAttributeValue(session, object, types);
    },
    async C_CreateObject(session, template) {
      if (!namesCertificate(template)) return await module.C_CreateObject(session, template);
      await write();
      const handle = await module.C_CreateObject(session, template);
      certificates.add(handle);
      return handle;
    },
    async C_DestroyObject(session, object) {
      if (certificates.has(object)) await write();
      await module.C_DestroyObject(session, object);
      certificates.delete(object);
    },
  };
  return new Proxy(module, {
    get: (_module, name) => {
      const member: unknown = Reflect.get(Object.hasOwn(paced, name) ? paced : module, name);
      return typeof member === 'function' ? member.bind(module) : member;
    },
  });
}
