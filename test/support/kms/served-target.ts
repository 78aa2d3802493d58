/** Serves the simulated AWS KMS for one test, so that the test can call it as an administrator does. */
import { onTestFinished, vi } from 'vitest';
import { folderOfTest } from '../runner/test-folders.ts';
import { NO_QUOTAS, SETTLED_AT_ONCE } from './kms-route-files.ts';
import { CREDENTIALS, serveBuiltKms } from './kms-service-served.ts';

export interface ServedTarget {
  /** The entry `target` of a devices file. */
  readonly entry: string;
  call(operation: string, input: object): Promise<Response>;
  /** Like `call`, for an operation that must succeed. Returns its answer. */
  ask<Answer = Record<string, string>>(operation: string, input?: object): Promise<Answer>;
  /** Creates a key for an import with this alias, as Terraform does, and returns its id. */
  prepare(alias: string, properties?: object): Promise<string>;
  /** Returns the metadata of the key that keyferry has created for this label. */
  describe(label: string): Promise<{ KeyId: string; KeyUsage: string; KeyState: string; ValidTo?: number }>;
}

export async function servedTarget(servedRegion?: string): Promise<ServedTarget> {
  const place = servedRegion === undefined ? [] : ['--region', servedRegion, '--state', servedRegion];
  const served = await serveBuiltKms(['--port', '0', '--signatures', 'off', ...place], { cwd: folderOfTest() });
  for (const [name, value] of Object.entries(CREDENTIALS)) vi.stubEnv(name, value);
  onTestFinished(async () => {
    vi.unstubAllEnvs();
    await served.stop('SIGTERM');
  });
  const { url = '', region } = served.facts;
  const call: ServedTarget['call'] = (operation, input) => {
    const headers = { 'X-Amz-Target': `TrentService.${operation}`, 'Content-Type': 'application/x-amz-json-1.1' };
    return fetch(url, { method: 'POST', headers, body: JSON.stringify(input) });
  };
  const ask: ServedTarget['ask'] = async (operation, input = {}) => {
    const answer = await call(operation, input);
    const text = await answer.text();
    if (!answer.ok) throw new Error(`${operation}: ${text}`);
    return JSON.parse(text || '{}');
  };
  const target = { adapter: 'kms', driver: 'aws', region, endpoint: url, quotas: NO_QUOTAS, ...SETTLED_AT_ONCE };
  return {
    entry: `  target: ${JSON.stringify(target)}\n`,
    call,
    ask,
    async prepare(AliasName, properties = {}) {
      const input = { Origin: 'EXTERNAL', ...properties };
      const { KeyId } = (await ask<{ KeyMetadata: { KeyId: string } }>('CreateKey', input)).KeyMetadata;
      await ask('CreateAlias', { AliasName, TargetKeyId: KeyId });
      return KeyId;
    },
    async describe(label) {
      const answer = await call('DescribeKey', { KeyId: `alias/keyferry/${label}` });
      return JSON.parse(await answer.text()).KeyMetadata;
    },
  };
}
