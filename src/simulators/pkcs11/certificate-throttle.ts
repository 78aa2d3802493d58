/**
 * Refuses calls for certificates above the rates of a device, with the return values of the AWS CloudHSM User Guide,
 * `pkcs11-certificate-storage-limits`. The guide does not say how the calls are counted. The simulator counts those of
 * the last second, in each process.
 */
import { CKO, CKR } from '../../adapters/pkcs11/module/constants.ts';
import { refuse } from './direct-cryptoki.ts';

/** Calls per second. */
export interface CertificateRates {
  readonly read: number;
  readonly write: number;
}

export class CertificateThrottle {
  readonly #rates: CertificateRates | undefined;
  readonly #callsAtMs: Record<keyof CertificateRates, readonly number[]> = { read: [], write: [] };

  constructor(rates: CertificateRates | undefined) {
    this.#rates = rates;
  }

  /** Counts a call for an object of the class `cls`, or refuses it. */
  admit(cls: number | null, kind: keyof CertificateRates, refusal: number = CKR.FUNCTION_FAILED): void {
    if (this.#rates === undefined || cls !== CKO.CERTIFICATE) return;
    const nowMs = performance.now();
    const recent = this.#callsAtMs[kind].filter((atMs) => atMs > nowMs - 1000);
    if (recent.length >= this.#rates[kind]) refuse(refusal);
    this.#callsAtMs[kind] = [...recent, nowMs];
  }
}
